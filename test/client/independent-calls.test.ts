// Calls are independent: the abort, outcome, deadline and back-off of one do not affect the next.

import { expect, test } from 'vitest';
import { getRequest, Harness, putRequest } from './harness.js';

/** A client with a session. */
function connected(): Harness {
  const harness = new Harness();
  harness.put('first', 'first');
  harness.world.run(50);
  return harness;
}

test('an abort after the response does not reach the next call', () => {
  const harness = connected();
  const answered = harness.submitCancellable(putRequest('a', 'a'));
  harness.world.run(50);
  const next = [harness.put('b', 'b'), harness.submitCancellable(getRequest('a'))];
  answered.cancel();
  harness.world.run(50);
  expect([answered, ...next].map(({ verdict }) => verdict)).toEqual(['OK', 'OK', 'getResponse']);
});

test('a write that never left has the outcome none, although the one before it was sent', () => {
  const harness = connected();
  harness.world.takesMessages = false;
  const call = harness.put('a', 'a', 100);
  harness.world.run(200);
  expect(call.error.outcome).toBe('none');
});

test('neither the deadline nor the back-off of a call reaches the next one', () => {
  const harness = connected();
  const { cluster, world } = harness;
  let rejections = 0;
  cluster.refuse = () => (rejections++ < 2 ? { code: 'OVERLOADED', outcome: 'none' } : undefined);
  harness.put('a', 'a', 200);
  world.run(100);
  expect(cluster.effects.get('a')).toBe(1);
  cluster.refuse = () => 'drop';
  const call = harness.get('a', 1_000);
  world.run(999);
  expect(call.results).toEqual([]);
  expect(cluster.leader?.received.filter(({ kind }) => kind === 'get')).toHaveLength(1);
});
