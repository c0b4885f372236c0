// When a reconnect storm begins and ends.

import { afterEach, expect, test, vi } from 'vitest';
import { ReconnectStorm, stormCheckIntervalMs } from '../../src/transport/reconnect-storm.js';

afterEach(() => vi.useRealTimers());

/** The function plays some intervals, and returns whether the storm was active after each. */
function createPlayer() {
  vi.useFakeTimers();
  let pressure = 0;
  const storm = new ReconnectStorm({ report: vi.fn(), onChange: vi.fn(), readAcceptPressure: () => pressure });
  return (length: number, { abandoned = 0, served = 0, addresses = 1_000, isQueueFull = false }): boolean[] =>
    Array.from({ length }, () => {
      for (let count = 0; count < abandoned; count++) storm.onAbandoned(`host${count % addresses}`);
      for (let count = 0; count < served; count++) storm.onServed();
      pressure += isQueueFull ? 1 : -1;
      vi.advanceTimersByTime(stormCheckIntervalMs);
      return storm.isActive;
    });
}

test('a storm lasts while clients give up or the accept queue is full, and leaves no timer', () => {
  const play = createPlayer();
  expect(play(5, { abandoned: 100, served: 5_000, isQueueFull: true })).not.toContain(true);
  expect(play(5, { abandoned: 200 })).not.toContain(false);
  expect(play(5, { served: 500, isQueueFull: true })).not.toContain(false);
  expect(play(2, { served: 500 })).toEqual([true, false]);
  expect(vi.getTimerCount()).toBe(0);
});

test('a fleet behind one address is a storm, but a flood that completes nothing is not', () => {
  const play = createPlayer();
  expect(play(5, { abandoned: 200, served: 50, addresses: 1 })).not.toContain(false);
  expect(play(18, { abandoned: 200, addresses: 1 }).lastIndexOf(true)).toBe(1);
  expect(play(1, { abandoned: 200 })).toEqual([true]);
});
