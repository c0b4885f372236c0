// The outcome of a failed write after a retry: `none` whenever the cluster's response proves it, and only then.

import { describe, expect, test } from 'vitest';
import type { ErrorCode, Outcome } from '../../src/base/errors.js';
import type { Kvorum } from '../../src/client/index.js';
import { errorOf } from '../errors.js';
import { nodes, withCluster } from '../testing/test-cluster-fixture.js';
import { Harness, putRequest } from './harness.js';

const lostGuard = { key: 'locks/gone', token: 1 };
const refusedWrites: [string, (kv: Kvorum) => Promise<unknown>][] = [
  ['GUARD_FAILED', (kv) => kv.put('k', 'new', { guard: lostGuard })],
  ['GUARD_FAILED', (kv) => kv.batch([{ delete: 'k' }], { guard: lostGuard })],
  ['LEASE_NOT_FOUND', (kv) => kv.put('k', 'new', { lease: 7 })],
  ['LEASE_NOT_FOUND', (kv) => kv.revokeLease(7)],
  ['INVALID_ARGUMENT', (kv) => kv.increment('k')],
  ['CONFLICT', (kv) => kv.increment('n', 1, { max: 0 })],
  ['FUTURE_REVISION', (kv) => kv.compact(1_000)],
];

/** How a write ends that gets no response, and whose retry gets this error. */
function verdictOfRetry(code: ErrorCode, outcome: Outcome): string {
  const harness = new Harness();
  const { world, cluster } = harness;
  let tries = 0;
  cluster.refuse = (_node, { kind }) => {
    if (kind !== 'write') return undefined;
    return ++tries === 1 ? 'drop' : { code, outcome };
  };
  const call = harness.put('k', 'v');
  world.run(100);
  for (const node of cluster.nodes) node.breakLinks();
  world.run(2_000);
  return call.verdict;
}

describe('a write whose response is lost', () => {
  test.each(refusedWrites)('fails with %s and the outcome none (%#)', (code, write) =>
    withCluster(async (_kv, cluster) => {
      const kv = cluster.client({ name: 'deaf', timeoutMs: 40_000 });
      await kv.put('k', 'old');
      for (const node of nodes) cluster.cut(node, 'deaf');
      const failure = errorOf(write(kv));
      await cluster.advance(200);
      cluster.partition(['deaf'], nodes);
      await cluster.advance(8_000);
      cluster.heal();
      expect(await failure).toMatchObject({ code, outcome: 'none' });
      expect((await kv.get('k'))?.text()).toBe('old');
    }),
  );

  test('succeeds if it was applied before its lock was lost', () =>
    withCluster(async (other, cluster) => {
      const kv = cluster.client({ name: 'deaf', timeoutMs: 40_000 });
      const { revision: token } = await kv.put('locks/a', '');
      for (const node of nodes) cluster.cut(node, 'deaf');
      const writing = kv.put('k', 'new', { guard: { key: 'locks/a', token } });
      await cluster.waitFor(() => other.get('k'));
      cluster.partition(['deaf'], nodes);
      await other.delete('locks/a');
      await cluster.advance(8_000);
      cluster.heal();
      expect(await writing).toEqual({ revision: token + 1 });
    }));

  test('stays unknown when its retry fails with a transient error', () => {
    for (const code of ['NO_SPACE', 'SESSION_LIMIT', 'UNSUPPORTED', 'DENIED'] as const) {
      expect(verdictOfRetry(code, 'none')).toBe(`${code} unknown`);
    }
  });

  test('stays unknown when the node says so, whatever the code', () => {
    expect(verdictOfRetry('TOO_LARGE', 'unknown')).toBe('TOO_LARGE unknown');
  });
});

describe('the first write of a session', () => {
  test('does not fail later writes when it is lost', () =>
    withCluster(async (_kv, cluster) => {
      const kv = cluster.client({ name: 'new' });
      await kv.get('k');
      cluster.partition(['new'], nodes);
      expect(await errorOf(kv.put('k', '1', { timeoutMs: 100 }))).toMatchObject({ outcome: 'unknown' });
      const later = Promise.all(['a', 'b'].map((key) => kv.put(key, '', { timeoutMs: 40_000 })));
      await cluster.advance(10_000);
      cluster.heal();
      expect(await later).toHaveLength(2);
    }));

  test('is not retried after its caller gave up, and later writes survive a lost connection', () => {
    const harness = new Harness();
    const { world, cluster } = harness;
    world.run(100);
    cluster.refuse = (_node, { kind }) => (kind === 'write' ? 'drop' : undefined);
    const first = harness.put('k', 'first', 50);
    world.run(100);
    const second = harness.put('k', 'second');
    world.run(100);
    cluster.refuse = () => undefined;
    for (const node of cluster.nodes) node.breakLinks();
    world.run(1_000);
    expect([first.verdict, second.verdict]).toEqual(['TIMEOUT unknown', 'OK']);
    expect(cluster.effects.get('first')).toBeUndefined();
  });

  test('holds up later writes for a bounded time when the node never responds to it', () => {
    const harness = new Harness();
    const { world, cluster } = harness;
    world.run(100);
    cluster.refuse = (_node, { kind }) => (kind === 'write' ? 'drop' : undefined);
    harness.put('k', 'first', 50);
    world.run(100);
    cluster.refuse = () => undefined;
    const second = harness.put('k', 'second');
    world.run(5_000);
    expect(second.verdict).toBe('OK');
  });

  test('releases later writes as soon as its late response arrives', () => {
    const harness = new Harness();
    const { world } = harness;
    world.run(100);
    const first = harness.submitCancellable(putRequest('k', 'first'));
    world.run(0.5);
    first.cancel();
    const second = harness.put('k', 'second');
    world.run(50);
    expect([first.verdict, second.verdict]).toEqual(['ABORTED unknown', 'OK']);
  });

  test('opens the session even when it is refused, so that refusals do not use up sessions', () =>
    withCluster(async (kv) => {
      for (let count = 0; count < 20; count++) {
        expect((await errorOf(kv.put('k', '', { guard: lostGuard }))).code).toBe('GUARD_FAILED');
      }
    }));
});
