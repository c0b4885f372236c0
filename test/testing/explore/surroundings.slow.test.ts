// What cannot be virtual is named, and is not reported as a bug of the service.

import { scrypt, scryptSync } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { promisify } from 'node:util';
import { gzip } from 'node:zlib';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import type { Scenario } from '../../../src/testing/index.js';
import { failureOf, only, replayOf, search } from './searches.js';

const storedSleep = promisify(setTimeout);

/** The work must take no virtual time. It is repeated, because a single job might be done before time moves on. */
const signUp =
  (work: () => Promise<unknown>, isOnlyInRetry = false): Scenario =>
  async (world) => {
    let attempts = 0;
    const call = world.service('users', (kv) => async () => {
      const startMs = Date.now();
      if (++attempts > 1 || !isOnlyInRetry) for (let count = 0; count < 20; count++) await work();
      expect(Date.now()).toBe(startMs);
      await kv.put('users/ada', '');
    });
    await call((create) => create());
  };

test.each<[string, () => Promise<unknown>]>([
  ["Node's thread pool", () => promisify(scrypt)('secret', 'salt', 1).then(() => undefined)],
  ["Node's thread pool", () => crypto.subtle.digest('SHA-256', new Uint8Array(1))],
  ["Node's thread pool", () => promisify(gzip)('text')],
  ['the file system or import()', () => stat('.')],
  ['a real timer', () => storedSleep(1)],
])('%s is named, with its line', async (name, work) => {
  const { message } = await failureOf(signUp(work));
  expect(message).toMatch(/^The scenario uses .* \(surroundings.slow.test.ts:\d+\), which virtual time does not wait/);
  expect(message).toContain(name);
});

test('real work that occurs only after a fault is named too', async () => {
  const { message } = await failureOf(
    signUp(() => stat('.'), true),
    only('crashAfter'),
  );
  expect(message).toMatch(/^The scenario uses the file system/);
});

test('Jest is named beside a timer that has stayed real', async () => {
  vi.stubEnv('JEST_WORKER_ID', '1');
  onTestFinished(() => void vi.unstubAllEnvs());
  const { message } = await failureOf(async () => {
    const startMs = Date.now();
    await storedSleep(5);
    expect(Date.now() - startMs).toBe(5);
  });
  expect(message).toMatch(/^The scenario uses a real timer under Jest[^]*With Jest's ES modules/);
});

test('a bug is still reported beside harmless real work', async () => {
  const { message } = await failureOf(async (world) => {
    const call = world.service('shop', (kv) => (void stat('.'), kv));
    await call((kv) => (scryptSync('secret', 'salt', 1, { N: 2 }), kv.increment('sold')));
    expect((await world.kv.get('sold'))?.text()).toBe('1');
  });
  expect(message).toMatch(/^Run 2 fails with 1 fault/);
  expect(message).not.toContain('virtual time');
});

test('a queue that a crashed instance leaves locked for later runs is named as a leak', async () => {
  let last: Promise<unknown> = Promise.resolve();
  const { message } = await failureOf((world) =>
    world.service('stock', (kv) => kv)((kv) => (last = last.then(() => kv.put('tea', '5')))),
  );
  expect(message).toMatch(/^The scenario differs between two runs, because an earlier run has left state behind/);
});

describe('a library that has stored the class Date before the search', () => {
  const copyByClass = new Map<unknown, (date: Date) => Date>([[Date, (date) => new Date(date)]]);
  const copy = (date: Date): unknown => copyByClass.get(date.constructor)?.(date) ?? {};
  const booking =
    (isOnlyInRetry: boolean, write: (kv: Kvorum) => Promise<unknown>): Scenario =>
    async (world) => {
      let attempts = 0;
      await world.service(
        'hotel',
        (kv) => kv,
      )(async (kv) => {
        if (++attempts > 1 || !isOnlyInRetry) expect(copy(new Date())).toBeInstanceOf(Date);
        await write(kv);
      });
      expect((await world.kv.get('booked'))?.text()).toBe('1');
    };

  test.each([false, true])('still recognizes dates (only in a retry: %s)', async (isOnlyInRetry) => {
    const scenario = booking(isOnlyInRetry, (kv) => kv.put('booked', '1'));
    expect((await search(scenario, only('crashAfter'))).runs).toBeGreaterThan(1);
    expect(new Date().constructor).toBe(Date);
  });

  test('hides no bug, in a search or in its replay', async () => {
    const scenario = booking(false, (kv) => kv.increment('booked'));
    const error = await failureOf(scenario, only('crashAfter'));
    expect(error.message).toContain("expected '2' to be '1'");
    expect((await failureOf(scenario, { replay: replayOf(error) })).message).toContain("expected '2' to be '1'");
  });

  test('is not suspected of a failure that needs the global class', async () => {
    const { message } = await failureOf(() => expect(new Date().constructor === Date, 'a bug').toBe(false));
    expect(message).toContain('a bug');
  });
});
