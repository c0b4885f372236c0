// A write is done, its answer is lost, and the client sends it again: soon, behind a compaction, or when its
// session has ended. It is never done twice, and the caller is told what can still be known.

import { expect, test } from 'vitest';
import type { IncrementResult, Kvorum } from '../../src/client/index.js';
import { kvLimits } from '../../src/kv/commands.js';
import type { TestCluster } from '../../src/sim/index.js';
import { errorOf, nodes, withCluster } from '../sim/test-cluster-bench.js';

/** Counts from 1 to 2, and sends that again after `meanwhile`. */
async function countAgain(
  kv: Kvorum,
  c: TestCluster,
  meanwhile?: () => Promise<void>,
): Promise<IncrementResult> {
  const deaf = c.client({ name: 'deaf', timeoutMs: 10 * kvLimits.sessionLifeMs });
  await deaf.put('count', '1');
  for (const node of nodes) c.cut(node, 'deaf');
  const counting = deaf.increment('count');
  counting.catch(() => undefined);
  await c.waitFor(async () => (await kv.get('count'))?.text() === '2');
  c.partition(['deaf'], nodes);
  // Until the connection is given up, with the answer in it.
  await c.advance(15_000);
  await meanwhile?.();
  c.heal();
  return counting;
}

test('it is answered as the first time (etcd#18424)', () =>
  withCluster(async (kv, c) => {
    expect(await countAgain(kv, c)).toMatchObject({ value: 2, revision: 2 });
    expect((await kv.get('count'))?.text()).toBe('2');
  }));

test('behind a compaction it is told that it was done, and that its results are gone', () =>
  withCluster(async (kv, c) => {
    const compact = async (): Promise<void> => kv.compact((await kv.increment('count', 10)).revision);
    expect(await errorOf(countAgain(kv, c, compact))).toMatchObject({
      code: 'RESULT_GONE',
      outcome: 'applied',
      details: { revision: 2, succeeded: true },
    });
    expect((await kv.get('count'))?.text()).toBe('12');
  }));

test('behind the end of its session its outcome is unknown (dissertation §6.3)', () =>
  withCluster(async (kv, c) => {
    const error = await errorOf(countAgain(kv, c, () => c.advance(2 * kvLimits.sessionLifeMs)));
    expect(error).toMatchObject({ code: 'SESSION_EXPIRED', outcome: 'unknown' });
    expect((await kv.get('count'))?.text()).toBe('2');
  }));
