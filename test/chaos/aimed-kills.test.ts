// The kills that come between a write and its response, in virtual time.

import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { RunClock } from '../../src/chaos/clock.js';
import { KillAimer } from '../../src/chaos/faults/aimed-kills.js';
import { AppFaults } from '../../src/chaos/faults/app-faults.js';
import type { LinkRule } from '../../src/chaos/links.js';
import { WriteKinds } from '../../src/chaos/write-kinds.js';

beforeEach(() => void vi.useFakeTimers({ now: 0 }));
afterEach(() => void vi.useRealTimers());

/** `keysAt` returns the keys that app2 creates in each step of 50 ms, each in a write of its own. */
async function createRun(keysAt: (step: number) => string[]) {
  const [kinds, clock, rules] = [new WriteKinds(), new RunClock(), new Set<LinkRule>()];
  const shapesOf = (id: string) => [...rules].flatMap((rule) => rule.trafficShape?.('n1', id) ?? []);
  let step = 0;
  const links = {
    addRule: (rule) => void rules.add(rule),
    removeRule: (rule) => void rules.delete(rule),
    findAwaitingResponse: () => (shapesOf('app2').length > 0 ? 'app2' : undefined),
    dialCount: () => Date.now(),
  };
  const stopApp = vi.fn(async (id: string) => shapesOf(id));
  const faults = new AppFaults({ appIds: ['app1', 'app2'], stopApp, startApp: vi.fn() } as never, links, clock);
  const aimer = new KillAimer({ kinds, links, clock, signal: new AbortController().signal });
  const advance = async () => {
    for (const key of keysAt(step++)) kinds.onWrite([{ key, action: 'create' }], clock.nowNs());
    await vi.advanceTimersByTimeAsync(50);
  };
  const kill = async () => {
    await advance();
    let words: string | undefined;
    void faults
      .inject('app-kill', new Prng(1), async () => undefined, aimer)
      .then((effect) => (words = effect?.words ?? ''));
    while (words === undefined) await advance();
    expect(rules.size).toBe(0);
    return words;
  };
  while (step < 30) await advance();
  return { kill, stopApp, aimer };
}

test('the author of a write is killed while its responses are held, and the record names the key', async () => {
  const { kill, stopApp } = await createRun(() => ['seats/7']);
  expect(await kill()).toBe('SIGKILL to app2 after the write of seats/7');
  expect(stopApp).toHaveResolvedWith([{ mode: 'hold' }]);
});

test.each<[string, (group: string, step: number) => string]>([
  ['numbers', (group, step) => `${group}/${step}`],
  ['names', (group, step) => `${group}/${'ghijklmnopqrstuvw'[step % 17]}`],
  ['a common prefix', (group, step) => `shop:v1:${group}:${step.toString(16)}`],
  ['the id first', (group, step) => `tenant-${step}/${group}`],
  ['no separator', (group, step) => `${group}${step}`],
])('rare writes get their turn beside a frequent one, if keys have %s', async (_, keyOf) => {
  const rare = { 3: 'orders', 13: 'stock' };
  const { kill } = await createRun((step) => [keyOf(rare[step % 20] ?? 'visits', step)]);
  const groups = [await kill(), await kill(), await kill()].map((words) => /orders|stock|visits/.exec(words)?.[0]);
  expect(groups.sort()).toEqual(['orders', 'stock', 'visits']);
});

test('once every kind has had a kill, every third kill has no aim', async () => {
  const { kill, aimer } = await createRun(() => ['seats/7']);
  expect(aimer.hasUntestedKind).toBe(true);
  await kill();
  expect(aimer.hasUntestedKind).toBe(false);
  expect([await kill(), await kill(), await kill()].map((words) => words.includes('seats'))).toEqual([
    true,
    true,
    false,
  ]);
});

test.each([
  ['has stopped writing', ['setup'], 4],
  ['never writes', [], 0],
])('a service that %s is killed after a bounded wait', async (_, firstKeys, seconds) => {
  const { kill, aimer } = await createRun((step) => (step === 0 ? firstKeys : []));
  const fromMs = Date.now();
  expect(await kill()).toMatch(/^SIGKILL to app\d$/);
  expect(Math.round((Date.now() - fromMs) / 1_000)).toBe(seconds);
  expect(aimer.hasUntestedKind).toBe(false);
});
