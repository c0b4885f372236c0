// The client's timer queue against a list of due times.

import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { Timer, TimerQueue } from '../../src/client/engine/timer-queue.js';
import { VirtualTime } from '../fake-time.js';

test.each([1, 2, 3])('timers that stay set fire on time and in order, and others never (seed %i)', (seed) => {
  const prng = new Prng(seed);
  const time = new VirtualTime();
  const queue = new TimerQueue(time.clock, time.timers);
  const dueMsByTimer = new Map<Timer, number>();
  const firedDueMs: number[] = [];
  const timers = Array.from({ length: 200 }, () => {
    const timer: Timer = new Timer(queue, (nowMs, dueMs) => {
      expect([nowMs, dueMs]).toEqual([dueMsByTimer.get(timer), dueMsByTimer.get(timer)]);
      dueMsByTimer.delete(timer);
      firedDueMs.push(dueMs);
    });
    return timer;
  });
  for (let step = 0; step < 100; step++) {
    // Some steps clear most timers, which makes the queue rebuild its heap.
    const clearedShare = prng.pick([0.1, 0.9]);
    for (let change = 0; change < 100; change++) {
      const timer = prng.pick(timers);
      if (prng.chance(clearedShare)) {
        timer.clear();
        dueMsByTimer.delete(timer);
      } else {
        timer.set(time.clock.nowMs() + prng.integer(1, 100));
        dueMsByTimer.set(timer, timer.atMs);
      }
    }
    time.run(5);
    expect(Math.min(...dueMsByTimer.values())).toBeGreaterThan(time.clock.nowMs());
    expect([queue.size, queue.items().length]).toEqual([dueMsByTimer.size, dueMsByTimer.size]);
  }
  expect(firedDueMs.length).toBeGreaterThan(100);
  expect(firedDueMs).toEqual(firedDueMs.toSorted((a, b) => a - b));
  queue.close();
  expect([queue.size, timers.some(({ isSet }) => isSet)]).toEqual([0, false]);
});
