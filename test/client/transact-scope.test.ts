// The blind operations of a `transact` scope, its internal savepoints and detached commit, and the client's
// clock.

import { describe, expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { requireScopeControl } from '../../src/client/transactions/control.js';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

async function stored(kv: Kvorum, prefix = ''): Promise<string[]> {
  const found: string[] = [];
  for await (const entry of kv.range({ prefix })) found.push(`${entry.keyText}=${entry.text()}`);
  return found;
}

describe('the scope of transact', () => {
  test('putStamped reports the keys that it created, whatever steps precede it', () =>
    withCluster(async (kv) => {
      await kv.batch(['a', 'r/1', 'r/2'].map((put) => ({ put, value: '1' })));
      const stamp = { putStamped: 's/', value: 'x' };
      const { results } = await kv.txn({
        success: [
          stamp,
          { delete: 'missing' },
          { delete: 'a' },
          { delete: 'a' },
          stamp,
          { delete: 'r/1' },
          { delete: { prefix: 'r/' } },
          { get: 'a' },
          { increment: 'n' },
          { transaction: { success: [{ put: 'b', value: '' }] } },
          stamp,
        ],
      });
      const entries = [];
      for await (const entry of kv.range({ prefix: 's/' })) entries.push(entry);
      expect([0, 4, 10].map((at) => results[at]?.entry)).toEqual(entries);
      expect(entries.map(({ keyText }) => keyText.slice(-4))).toEqual(['0000', '0002', '0007']);

      await kv.transact((tx) => ['1', '2'].forEach((value) => tx.putStamped('t/', value)));
      expect((await stored(kv, 't/')).map((line) => line.at(-1))).toEqual(['1', '2']);
    }));

  test('increments do not conflict, and merge with other writes and reads of the key', () =>
    withCluster(async (kv) => {
      const once = { attemptsMax: 1 };
      await Promise.all([1, 2, 3].map((by) => kv.transact((tx) => tx.increment('n', by), once)));
      await kv.transact(async (tx) => {
        tx.increment('n');
        tx.increment('n', 3n);
        expect((await tx.get('n'))?.text()).toBe('10');
        expect((await tx.range({ prefix: 'n' })).map((entry) => entry.text())).toEqual(['10']);
        tx.put('p', '5');
        tx.increment('p', -7);
        tx.delete('q');
        tx.increment('q');
        tx.put('text', 'five');
        expect(() => tx.increment('text')).toThrow('its value is not an integer');
      });
      expect(await stored(kv)).toEqual(['n=10', 'p=-2', 'q=1', 'text=five']);
      expect((await errorOf(kv.transact((tx) => tx.increment('text')))).code).toBe('INVALID_ARGUMENT');
    }));

  test('an unmet expect fails at once, but a stale read runs the function again', () =>
    withCluster(async (kv) => {
      await kv.put('a', '1');
      let runs = 0;
      const claim = (): Promise<void> =>
        kv.transact(async (tx) => {
          await tx.get('a');
          if (++runs === 1) await kv.put('a', '2');
          tx.expect({ key: 'seat', exists: false });
          tx.put('seat', String(runs));
        });
      await claim();
      expect(await errorOf(claim())).toMatchObject({ code: 'CONFLICT', details: { unmet: true } });
      expect([runs, await stored(kv, 'seat')]).toEqual([3, ['seat=2']]);
      const onlyExpects = kv.transact((tx) => tx.expect({ key: 'a', value: '1' }));
      expect((await errorOf(onlyExpects)).code).toBe('CONFLICT');
    }));

  test('a savepoint drops later writes and expectations', () =>
    withCluster(async (kv) => {
      await kv.transact((tx) => {
        tx.increment('n');
        const before = requireScopeControl(tx).size();
        const rollBack = requireScopeControl(tx).savepoint();
        tx.increment('n');
        tx.put('n', '7');
        tx.put('a', '1');
        tx.putStamped('s/', '');
        tx.expect({ key: 'missing', exists: true });
        rollBack();
        expect(requireScopeControl(tx).size()).toEqual(before);
      });
      expect(await stored(kv)).toEqual(['n=1']);
    }));

  test('a detached commit can be repeated, and compares the reads each time', () =>
    withCluster(async (kv) => {
      const commit = await kv.transact(async (tx) => {
        await tx.get('a');
        tx.put('a', '1');
        tx.delete('b');
        tx.expect({ key: 'go', exists: true });
        return requireScopeControl(tx).detach();
      });
      const extra = { success: [{ increment: 'n' }], failure: [{ get: 'a' }] };
      expect(await commit(extra)).toMatchObject({ succeeded: false, unmet: true, results: [] });
      await kv.put('go', '');
      const done = await commit(extra);
      expect([done.succeeded, done.results.map(({ entry }) => entry?.keyText)]).toEqual([true, ['n']]);
      const again = await commit(extra);
      expect([again.succeeded, again.unmet, again.results[0]?.entry?.text()]).toEqual([false, false, '1']);
    }));
});

describe('the clock of a client', () => {
  test('sleeps and sets timers in virtual time', () =>
    withCluster(async ({ clock }) => {
      const [start, wall] = [clock.nowMs(), clock.wallMs()];
      const fired: string[] = [];
      clock.setTimer(1_000, () => fired.push('kept'));
      clock.setTimer(1_000, () => fired.push('cancelled'))();
      await clock.sleep(2_000);
      expect(fired).toEqual(['kept']);
      expect([clock.nowMs() - start, clock.wallMs() - wall].map((ms) => Math.round(ms / 100))).toEqual([20, 20]);
      expect(clock.randomBytes(16)).not.toEqual(clock.randomBytes(16));
      expect(Math.floor(clock.random())).toBe(0);
    }));

  test('ends waits on abort and on close, and rejects bad arguments', () =>
    withCluster(async (kv) => {
      const { clock } = kv;
      expect((await errorOf(clock.sleep(1, { signal: AbortSignal.abort() }))).code).toBe('ABORTED');
      expect((await errorOf(clock.sleep(NaN))).code).toBe('INVALID_ARGUMENT');
      expect(() => clock.randomBytes(-1)).toThrow('0 .. 65536');
      const sleeping = errorOf(clock.sleep(60_000));
      const timer = new Promise((resolve) => clock.setTimer(60_000, resolve));
      await kv.close();
      expect([(await sleeping).code, await timer]).toEqual(['CLOSED', true]);
    }));
});
