// Many periodic callbacks share a few timers.

import { expect, onTestFinished, test, vi } from 'vitest';
import { SharedInterval } from '../../src/transport/shared-interval.js';

test('each callback runs once per interval, and the last one takes its timer along', () => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const interval = new SharedInterval(100);
  let callCount = 0;
  const stops = Array.from({ length: 1_000 }, () => interval.add(() => callCount++));
  vi.advanceTimersByTime(200);
  expect([callCount, vi.getTimerCount()]).toEqual([2_000, 8]);
  for (const stop of stops) stop();
  expect(vi.getTimerCount()).toBe(0);
});
