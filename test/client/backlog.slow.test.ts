// What a client sends, holds back and gives up when it has more writes than the cluster takes.

import { expect, test } from 'vitest';
import { senderWindow } from '../../src/base/scheduling/write-scheduler.js';
import { sessionSequenceWindow, type ClientLimits } from '../../src/client/engine/limits.js';
import { peekCommand } from '../../src/wire/commands/command-codec.js';
import { Call, Harness, putRequest } from './harness.js';

const large = 'x'.repeat(senderWindow.costMin);

function opened(limits: Partial<ClientLimits> = {}): Harness {
  const harness = new Harness({ limits });
  harness.put('first', 'first');
  harness.world.run(100);
  return harness;
}

const putMany = (harness: Harness, count: number, value: string, timeoutMs?: number) =>
  Array.from({ length: count }, () => harness.put('k', value, timeoutMs));
const verdictsOf = (calls: Call[]) => [...new Set(calls.map(({ verdict }) => verdict))];

/** Records the writes that arrive from now on, and gives each this response. */
function recordWrites(harness: Harness, response: ReturnType<Harness['cluster']['refuse']>) {
  const writes: ReturnType<typeof peekCommand>[] = [];
  harness.cluster.refuse = (_node, frame) => {
    if (frame.kind !== 'write') return undefined;
    writes.push(peekCommand(frame.command));
    return response;
  };
  return writes;
}

test.each([
  ['requestsMax', { requestsMax: 10 }, 10],
  ['connectionRequestsMax', { connectionRequestsMax: 10 }, 10],
  ['the session window', {}, sessionSequenceWindow],
])('a renewal is sent although puts have reached %s', (_name, limits, sentCount) => {
  const harness = opened(limits);
  // These widen the window, so that it is not the limit.
  putMany(harness, 4, large);
  harness.world.run(100);
  const writes = recordWrites(harness, 'drop');
  putMany(harness, sentCount + 5, 'v');
  harness.world.run(10);
  harness.submit({ kind: 'write', operation: { kind: 'keepLeases', leaseIds: [1] } });
  harness.world.run(10);
  expect(writes.slice(sentCount)).toMatchObject([{ kind: 'keepLeases' }]);
});

test('a backlog completes what fits its timeout, and the rest fails without effect', () => {
  const harness = opened();
  harness.cluster.commitMs = () => 200;
  const calls = putMany(harness, 60, large, 1_100);
  harness.world.run(1_100);
  expect(verdictsOf(calls)).toEqual(['OK', 'OVERLOADED none']);
});

test('a leader that does not respond is not reported as overloaded', () => {
  const harness = opened();
  recordWrites(harness, 'drop');
  const calls = putMany(harness, 10, large, 1_000);
  harness.world.run(1_100);
  expect(verdictsOf(calls)).toEqual(['TIMEOUT unknown', 'TIMEOUT none']);
});

test('while the leader refuses writes, their retries take the place of new ones', () => {
  const harness = opened();
  const writes = recordWrites(harness, { code: 'OVERLOADED', outcome: 'none' });
  const calls = putMany(harness, 100, large, 1_000);
  harness.world.run(1_100);
  expect(new Set(writes.map(({ sequence }) => sequence)).size).toBe(4);
  expect(verdictsOf(calls)).toEqual(['OVERLOADED none']);
});

test("a full engine gives up its largest caller's newest write for another caller", () => {
  const harness = opened({ requestsMax: 3 });
  const [bulk, quiet] = [putMany(harness, 3, 'v'), new Call()];
  harness.engine.submitCancellable(putRequest('k', 'quiet'), 1_000, (result) => quiet.results.push(result), {});
  harness.world.run(100);
  expect([...bulk, quiet].map(({ verdict }) => verdict)).toEqual(['OK', 'OK', 'OVERLOADED none', 'OK']);
});

test('at twice the capacity, useful work resumes after a pause of the cluster', () => {
  const harness = opened();
  let freeAtMs = 0;
  // The cluster applies 50 writes a second in the order of their arrival, whether or not their callers still wait.
  harness.cluster.commitMs = () =>
    (freeAtMs = Math.max(freeAtMs, harness.engine.nowMs()) + 20) - harness.engine.nowMs();
  const value = 'x'.repeat(30_000);
  const offer = (count: number) =>
    Array.from({ length: count }, () => (harness.world.run(10), harness.put('k', value, 2_000)));
  offer(500);
  freeAtMs += 1_500;
  offer(300);
  const later = offer(300);
  offer(200);
  expect(later.filter(({ verdict }) => verdict === 'OK').length).toBeGreaterThan(135);
});
