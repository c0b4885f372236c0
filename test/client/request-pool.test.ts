// Records that serve one call after the other: nothing of the call before reaches the next one, and a record
// that waits holds on to nothing.

import { expect, test, vi } from 'vitest';
import { pooledRequestsMax } from '../../src/client/engine/limits.js';
import { RequestPool, type PendingRequest } from '../../src/client/engine/pending-request.js';
import { getRequest, Harness, putRequest } from './harness.js';

/** A client with a session. */
function connected(): Harness {
  const harness = new Harness();
  harness.put('first', 'first');
  harness.world.run(50);
  return harness;
}

/** The records that calls get during `action`. */
function recordsOf(action: () => void): PendingRequest[] {
  const take = vi.spyOn(RequestPool.prototype, 'take');
  try {
    action();
    return take.mock.results.map(({ value }) => value as PendingRequest);
  } finally {
    take.mockRestore();
  }
}

test('records of answered calls are used again, up to a bound', () => {
  const harness = connected();
  const burst = (): void => {
    for (let i = 0; i < pooledRequestsMax + 10; i++) harness.get('k');
    harness.world.run(50);
  };
  const before = new Set(recordsOf(burst));
  expect(recordsOf(burst).filter((record) => before.has(record))).toHaveLength(pooledRequestsMax);
});

test('an abort after the answer does not reach the next call', () => {
  const harness = connected();
  const answered = harness.submitCancellable(putRequest('a', 'a'));
  harness.world.run(50);
  const next = [harness.put('b', 'b'), harness.submitCancellable(getRequest('a'))];
  answered.cancel();
  harness.world.run(50);
  expect([answered, ...next].map(({ verdict }) => verdict)).toEqual(['OK', 'OK', 'got']);
});

test('the record of a call that failed is not used again', () => {
  const harness = connected();
  harness.cluster.refuse = () => 'drop';
  const [failed] = recordsOf(() => harness.get('k', 10));
  harness.world.run(50);
  expect(failed?.state).toBe('done');
  expect(recordsOf(() => harness.get('k'))[0]).not.toBe(failed);
});

test('a write that never left is not in doubt because the one before it in its record did', () => {
  const harness = connected();
  harness.world.takesMessages = false;
  const call = harness.put('a', 'a', 100);
  harness.world.run(200);
  expect(call.error.outcome).toBe('none');
});

test('neither the deadline nor the back-off of a call reaches the next one', () => {
  const harness = connected();
  const { cluster, world } = harness;
  let refusals = 0;
  cluster.refuse = () => (refusals++ < 2 ? { code: 'OVERLOADED', outcome: 'none' } : undefined);
  const [record] = recordsOf(() => harness.put('a', 'a', 200));
  world.run(100);
  expect(cluster.effects.get('a')).toBe(1);
  cluster.refuse = () => 'drop';
  expect(recordsOf(() => harness.get('a', 1_000))[0]).toBe(record);
  world.run(999);
  expect(record).toMatchObject({ state: 'sent', refusals: 0, cause: undefined, avoid: undefined });
  expect(cluster.leader?.received.filter(({ kind }) => kind === 'get')).toHaveLength(1);
});

test('a record that waits holds neither key, value nor callback', () => {
  const { engine, world } = connected();
  const request = putRequest('a', 'a');
  const done = vi.fn();
  const [record] = recordsOf(() => engine.submit(request, 1_000, done));
  const held = (): unknown[] =>
    Object.values(record ?? {}).filter((field) => field === request || field === done);
  expect(held()).toHaveLength(2);
  world.run(50);
  expect(done).toHaveBeenCalledOnce();
  expect(held()).toEqual([]);
});
