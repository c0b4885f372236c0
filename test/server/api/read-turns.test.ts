// Heavy reads take turns by user, and then by connection.

import { expect, test } from 'vitest';
import { HeavyReads } from '../../../src/server/api/heavy-reads.js';
import { ReadTurns, runningReadsMax } from '../../../src/server/api/read-turns.js';
import { VirtualTime } from '../../fake-time.js';
import { FakeCaller } from './websocket-world.js';

function setUp() {
  const time = new VirtualTime();
  const reads = new HeavyReads({ clock: time.clock, timers: time.timers, sliceMs: 2 });
  /** Opens connections that each repeat a read of this many pieces of 1 ms. Returns the durations of their reads. */
  const connect = (user: string, connections: number, pieces: number): number[] => {
    const durationsMs: number[] = [];
    const repeat = (caller: FakeCaller, startMs = time.clock.nowMs()): void =>
      reads.add({
        caller,
        requestId: 1,
        deadlineMs: Infinity,
        reject: () => expect.unreachable(),
        begin: (throttle, onEnded) => {
          const step = (left: number): void => {
            if (left > 0) return throttle(() => void time.timers.set(1, () => step(left - 1)), 0);
            durationsMs.push(time.clock.nowMs() - startMs);
            onEnded();
            repeat(caller);
          };
          step(pieces);
        },
      });
    for (let i = 0; i < connections; i++) repeat(Object.assign(new FakeCaller(), { principal: { name: user } }));
    return durationsMs;
  };
  return { time, connect };
}

test('a user gains nothing by opening more connections', () => {
  const { time, connect } = setUp();
  const [many, few] = [connect('many', 300, 10), connect('few', 20, 10)];
  time.run(1_000);
  expect(many.length / few.length).toBeLessThan(1.2);
});

test.each([
  ['another user', 'other', 300, 20],
  ['another user beside the first scans of new connections', 'other', 2 * runningReadsMax, 5_000],
  ['the same user', 'busy', 300, 20],
  ['the same user beside long scans', 'busy', 2 * runningReadsMax, 300],
])('a small read of %s does not wait for a round of large ones', (_name, user, connections, pieces) => {
  const { time, connect } = setUp();
  connect('busy', connections, pieces);
  time.run(1_000);
  const quiet = connect(user, 1, 2);
  time.run(500);
  expect(quiet.length).toBeGreaterThan(200);
});

test.each([100, 1_000])('the next turn among %i callers is found without a look at each', (callerCount) => {
  const turns = new ReadTurns<number>();
  let lookCount = 0;
  for (let read = 0; read < callerCount; read++) {
    const queue = turns.getOrCreateQueue(new FakeCaller());
    const { user } = queue;
    Object.defineProperty(queue, 'user', { get: () => (lookCount++, user) }).waitingReads.push(read);
  }
  expect(turns.peek()?.waitingReads).toEqual([0]);
  expect(lookCount).toBeLessThan(5);
});
