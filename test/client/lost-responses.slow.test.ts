// A write is applied, its response is lost, and the client retries: promptly, after a compaction, or after
// its session has expired. It is never applied twice, and the caller learns what can still be known.

import { expect, test } from 'vitest';
import type { IncrementResult, Kvorum } from '../../src/client/index.js';
import { kvLimits } from '../../src/kv/commands.js';
import type { TestCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { nodes, withCluster } from '../testing/test-cluster-fixture.js';

/** Increments from 1 to 2, and retries that write after `meanwhile`. */
async function countAgain(kv: Kvorum, c: TestCluster, meanwhile?: () => Promise<void>): Promise<IncrementResult> {
  const deaf = c.client({ name: 'deaf', timeoutMs: 10 * kvLimits.sessionTtlMs });
  await deaf.put('count', '1');
  for (const node of nodes) c.cut(node, 'deaf');
  const counting = deaf.increment('count');
  counting.catch(() => undefined);
  await c.waitFor(async () => (await kv.get('count'))?.text() === '2');
  c.partition(['deaf'], nodes);
  // Until the connection is given up, with the response in it.
  await c.advance(15_000);
  await meanwhile?.();
  c.heal();
  return counting;
}

test('a retry gets the same response as the first attempt (etcd#18424)', () =>
  withCluster(async (kv, c) => {
    expect(await countAgain(kv, c)).toMatchObject({ value: 2, revision: 2 });
    expect((await kv.get('count'))?.text()).toBe('2');
  }));

test('a retry after a compaction reports that the write was applied and its results are gone', () =>
  withCluster(async (kv, c) => {
    const compact = async (): Promise<void> => kv.compact((await kv.increment('count', 10)).revision);
    expect(await errorOf(countAgain(kv, c, compact))).toMatchObject({
      code: 'RESULT_GONE',
      outcome: 'applied',
      details: { revision: 2, succeeded: true },
    });
    expect((await kv.get('count'))?.text()).toBe('12');
  }));

test('a retry after the session has expired has an unknown outcome (dissertation §6.3)', () =>
  withCluster(async (kv, c) => {
    const error = await errorOf(countAgain(kv, c, () => c.advance(2 * kvLimits.sessionTtlMs)));
    expect(error).toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' });
    expect((await kv.get('count'))?.text()).toBe('2');
  }));
