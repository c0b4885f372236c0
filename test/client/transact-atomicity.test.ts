// `transact` commits all of its function's work or none of it, whatever the function forgets to await and
// however long it takes.

import { describe, expect, test } from 'vitest';
import { KvorumError, type Kvorum, type TransactionScope } from '../../src/client/index.js';
import { ConflictQueues } from '../../src/client/transactions/conflict-queues.js';
import { transact } from '../../src/client/transactions/transact.js';
import { errorOf } from '../errors.js';
import { nodes, realTime, watchUnhandled, withCluster } from '../testing/test-cluster-fixture.js';
import { Harness } from './harness.js';

watchUnhandled();

async function add(scope: TransactionScope, key: string, amount: number): Promise<void> {
  scope.put(key, String(Number((await scope.get(key))?.text() ?? 0) + amount));
}

const hang = (): Promise<never> => new Promise(() => undefined);
const storedKeys = (kv: Kvorum): Promise<number> => kv.count();

describe('a function that does not await its work', () => {
  const expectNoCommit = (credit: (scope: TransactionScope) => unknown): Promise<void> =>
    withCluster(async (kv, cluster) => {
      // In an empty store a second read needs no request, and would not stay pending.
      const { revision } = await kv.put('a', '100');
      const error = await errorOf(
        kv.transact(async (scope) => {
          await add(scope, 'a', -30);
          void credit(scope);
        }),
      );
      expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'none' });
      expect(error.message).toContain('await every call');
      await cluster.advance(1_000);
      expect((await kv.getWithRevision('a')).revision).toBe(revision);
    });

  test('commits nothing while a read is pending', async () => {
    await expectNoCommit((scope) => add(scope, 'b', 30));
    await expectNoCommit((scope) => scope.range({ prefix: 'b' }).then(() => scope.delete('b')));
    await expectNoCommit((scope) => add(scope, 'b', 10).then(() => add(scope, 'c', 20)));
  });

  test('commits nothing while a write is a few promise callbacks away', () =>
    expectNoCommit(async (scope) => {
      for (let step = 0; step < 50; step++) await Promise.resolve();
      scope.put('b', '30');
    }));

  test('causes no unhandled rejection when it throws while its work goes on', () =>
    withCluster(async (kv, cluster) => {
      await kv.put('a', '100');
      let hasFinished = false;
      const rejection = new Error('insufficient funds');
      const call = kv.transact((scope) => {
        void add(scope, 'b', 10)
          .then(() => add(scope, 'c', 20))
          .then(() => (hasFinished = true));
        throw rejection;
      });
      await expect(call).rejects.toBe(rejection);
      await cluster.advance(1_000);
      expect([hasFinished, await storedKeys(kv)]).toEqual([true, 1]);
    }));

  test('causes no unhandled rejection when its read fails later', () =>
    withCluster(async (kv, cluster) => {
      await kv.get('a');
      cluster.partition(['c1'], nodes);
      const error = await errorOf(kv.transact((scope) => void add(scope, 'a', 1), { timeoutMs: 500 }));
      expect(error.code).toBe('INVALID_ARGUMENT');
      await cluster.advance(1_000);
    }));
});

describe('the end of the call', () => {
  test('by the deadline rejects while the function hangs, and its later writes are never sent', () =>
    withCluster(async (kv, cluster) => {
      let resume = (): void => undefined;
      const failure = errorOf(
        kv.transact(
          async (scope) => {
            await new Promise<void>((resolve) => (resume = resolve));
            scope.put('order', 'placed');
            await scope.get('stock');
          },
          { timeoutMs: 1_000 },
        ),
      );
      await cluster.advance(1_001);
      expect(await failure).toMatchObject({ code: 'TIMEOUT', outcome: 'none' });
      resume();
      await realTime();
      await cluster.advance(1_000);
      expect(cluster.trace().join('\n')).not.toContain('get "stock"');
      expect(await storedKeys(kv)).toBe(0);
    }));

  test('by the signal rejects while the function hangs', () =>
    withCluster(async (kv) => {
      const stop = new AbortController();
      const failure = errorOf(kv.transact(hang, { signal: stop.signal }));
      stop.abort('enough');
      expect(await failure).toMatchObject({ code: 'ABORTED', outcome: 'none', cause: 'enough' });
    }));

  test('by a signal that is already aborted does not run the function', () =>
    withCluster(async (kv) => {
      let runs = 0;
      expect((await errorOf(kv.transact(() => runs++, { signal: AbortSignal.abort() }))).code).toBe('ABORTED');
      expect(runs).toBe(0);
    }));

  test('by close rejects while the function hangs', () =>
    withCluster(async (kv) => {
      const failure = errorOf(kv.transact(hang));
      await kv.close();
      expect(await failure).toMatchObject({ code: 'CLOSED', outcome: 'none' });
    }));

  test('during a read says why the cluster did not respond', () =>
    withCluster(async (kv, cluster) => {
      cluster.partition(['c1'], nodes);
      const error = await errorOf(kv.transact((scope) => scope.get('a'), { timeoutMs: 500 }));
      expect(error).toMatchObject({ code: 'UNAVAILABLE', outcome: 'none' });
    }));

  test('during the commit has the outcome unknown', () =>
    withCluster(async (other, cluster) => {
      const kv = cluster.client({ name: 'deaf' });
      await kv.put('warm', '');
      for (const node of nodes) cluster.cut(node, 'deaf');
      const stop = new AbortController();
      const late = errorOf(kv.transact((scope) => scope.put('a', '1'), { timeoutMs: 500 }));
      const aborted = errorOf(kv.transact((scope) => scope.put('b', '1'), { signal: stop.signal }));
      await cluster.waitFor(async () => (await other.count()) === 3);
      stop.abort();
      expect([(await late).outcome, (await aborted).outcome]).toEqual(['unknown', 'unknown']);
    }));
});

test('transactWithRevision returns the revision of the commit, or the one that was read', () =>
  withCluster(async (kv) => {
    await kv.put('other', '');
    const written = await kv.transactWithRevision((scope) => add(scope, 'a', 1).then(() => 'done'));
    expect(written).toEqual({ result: 'done', revision: (await kv.get('a'))?.modRevision });
    const { revision } = await kv.put('other', '');
    expect(await kv.transactWithRevision((scope) => scope.get('none'))).toEqual({
      result: undefined,
      revision,
    });
  }));

test('the last attempt may use all ranges of a transaction', () =>
  withCluster(async (kv) => {
    const fill = async (scope: TransactionScope): Promise<void> => {
      await add(scope, 'a', 1);
      await Promise.all(Array.from({ length: 256 }, (_, at) => scope.range({ prefix: `r${at}/` })));
    };
    await kv.put('a', '1');
    expect((await kv.transactWithRevision(fill, { attemptsMax: 1 })).revision).toBe(2);
  }));

test('a function that blocks the event loop beyond the deadline commits nothing', async () => {
  const { engine, world } = new Harness();
  let commits = 0;
  const unused = (): Promise<never> => Promise.reject(new Error('nothing is read'));
  const calls = {
    get: unused,
    range: unused,
    isWithinLimits: () => true,
    commitIgnoringAbort: unused,
    commit: () => (commits++, unused()),
  };
  // The clock moves, and no timer gets to fire.
  engine.defer = (callback) => void setImmediate(callback);
  const block = (scope: TransactionScope): void => {
    scope.put('a', '1');
    world.nowMs += 2_000;
  };
  const error = await errorOf(
    transact(block, engine, new ConflictQueues(engine), calls, { timeoutMs: 1_000, attemptsMax: 1, signal: undefined }),
  );
  expect([error.code, error.outcome, commits]).toEqual(['TIMEOUT', 'none', 0]);
});

test('a commit whose outcome is unknown is not retried', async () => {
  const { engine } = new Harness();
  engine.defer = (callback) => void setImmediate(callback);
  let commits = 0;
  const unused = (): Promise<never> => Promise.reject(new Error('nothing is read'));
  const commit = (): Promise<never> => {
    commits++;
    return Promise.reject(new KvorumError('TIMEOUT', 'no response', { outcome: 'unknown' }));
  };
  const calls = { get: unused, range: unused, isWithinLimits: () => true, commit, commitIgnoringAbort: unused };
  const bounds = { timeoutMs: 1_000, attemptsMax: 16, signal: undefined };
  const error = await errorOf(
    transact((scope) => scope.put('a', '1'), engine, new ConflictQueues(engine), calls, bounds),
  );
  expect([error.code, error.outcome, commits]).toEqual(['TIMEOUT', 'unknown', 1]);
});
