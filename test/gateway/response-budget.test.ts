// The turns of large responses.

import { setImmediate as settle } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { mebibyte } from '../../src/base/settings.js';
import { ResponseBudget, ResponseReservation, type ResponseOwner } from '../../src/gateway/response-budget.js';
import { ManualTimers } from '../fake-time.js';

/** A budget with two turns. */
function world() {
  const timers = new ManualTimers();
  const budget = new ResponseBudget({ clock: { nowMs: () => 0, wallMs: () => 0 }, timers }, 32 * mebibyte);
  const built: string[] = [];
  const start = (name: string, bytes: number, owner: Partial<ResponseOwner> = {}): ResponseReservation => {
    const { signal } = new AbortController();
    const reservation = new ResponseReservation(budget, {
      principal: { name: 'u' },
      deadlineMs: Infinity,
      signal,
      ...owner,
    });
    const build = async (): Promise<void> => {
      for (let size = 0; size < bytes; size += mebibyte) {
        await reservation.waitForCapacity();
        reservation.resize(Math.min(bytes, size + mebibyte));
      }
    };
    reservation.run(build).then(
      () => built.push(name),
      ({ code }: { code: string }) => built.push(`${name} ${code}`),
    );
    return reservation;
  };
  const takeBuilt = (): Promise<string[]> => settle().then(() => built.splice(0).sort());
  return { budget, timers, start, takeBuilt };
}

test('connections take turns, and small responses pass', async () => {
  const { start, takeBuilt } = world();
  const connection = {};
  const reservations = [...'abcdef'].map((name) => start(name, 4 * mebibyte, { connection }));
  start('other', 4 * mebibyte);
  start('small', 100_000, { connection });
  expect(await takeBuilt()).toEqual(['a', 'b', 'small']);
  for (const sent of reservations.slice(0, 2)) sent.release();
  expect(await takeBuilt()).toEqual(['c', 'other']);
});

test('a user gains no turns by opening more connections', async () => {
  const { start, takeBuilt } = world();
  const reservations = [...'abcdef'].map((name) => start(name, 4 * mebibyte));
  start('other', 4 * mebibyte, { principal: { name: 'other' } });
  expect(await takeBuilt()).toEqual(['a', 'b']);
  for (const sent of reservations.slice(0, 2)) sent.release();
  expect(await takeBuilt()).toEqual(['c', 'other']);
});

test('a connection that does not read soon delays only itself', async () => {
  const { start, takeBuilt, timers } = world();
  const connection = {};
  const reservations = [...'abc'].map((name) => start(name, 4 * mebibyte, { connection }));
  start('other', 4 * mebibyte);
  expect(await takeBuilt()).toEqual(['a', 'b']);
  for (const { callback } of timers.pending.splice(0)) callback();
  start('d', mebibyte, { connection });
  expect(await takeBuilt()).toEqual(['other']);
  for (const sent of reservations.slice(0, 2)) sent.release();
  expect(await takeBuilt()).toEqual(['c']);
});

test('responses that each exceed the budget are built one after another', async () => {
  const { budget, start, takeBuilt, timers } = world();
  const reservations = [...'abc'].map((name) => [name, start(name, 20 * mebibyte)] as const);
  for (const [name, reservation] of reservations) {
    expect(await takeBuilt()).toEqual([name]);
    expect(budget.usedBytes.large).toBeLessThanOrEqual(27 * mebibyte);
    reservation.release();
  }
  expect([budget.usedBytes, budget.buildCount, timers.pending.length]).toEqual([{ large: 0, small: 0 }, 0, 0]);
});

test('small responses need a turn once their share is used up', async () => {
  const { start, takeBuilt } = world();
  start('large', 8 * mebibyte);
  await takeBuilt();
  for (let count = 0; count < 100; count++) start('small', mebibyte / 8);
  expect(await takeBuilt()).toHaveLength(32);
});

test('a call that is cancelled or overdue leaves the queue', async () => {
  const { start, takeBuilt, timers } = world();
  const first = start('first', 8 * mebibyte);
  await takeBuilt();
  const controller = new AbortController();
  start('cancelled', mebibyte, { signal: controller.signal });
  start('late', mebibyte, { deadlineMs: 10 });
  start('patient', mebibyte);
  expect(await takeBuilt()).toEqual([]);
  controller.abort();
  timers.fireNewest();
  expect(await takeBuilt()).toEqual(['cancelled ABORTED', 'late TIMEOUT']);
  first.release();
  expect(await takeBuilt()).toEqual(['patient']);
});
