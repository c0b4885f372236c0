// How long renewals wait for each other.

import { expect, test } from 'vitest';
import { RenewalPacer } from '../../src/base/scheduling/renewal-pacer.js';
import { VirtualTime } from '../fake-time.js';

/** Returns the wait of each of 400 renewals. */
function measureWaits(gapMs: number, timeLeftMs: (number: number) => number, share = 1): number[] {
  const time = new VirtualTime();
  const [waitsMs, arrivalsMs]: [number[], number[]] = [[], []];
  const send = (): void => void waitsMs.push(...arrivalsMs.splice(0).map((atMs) => time.clock.nowMs() - atMs));
  const pacer = new RenewalPacer(time, send);
  for (let number = 0; number < 400; number++, time.run(gapMs)) {
    arrivalsMs.push(time.clock.nowMs());
    pacer.add(timeLeftMs(number), share);
    if (!pacer.isWaiting) send();
  }
  time.run(100);
  expect(waitsMs).toHaveLength(400);
  return waitsMs;
}

test.each([
  { gapMs: 5, timeLeftMs: 60_000, share: 1, longestMs: 100 },
  { gapMs: 5, timeLeftMs: 60_000, share: 0.5, longestMs: 50 },
  { gapMs: 5, timeLeftMs: 1_000, share: 1, longestMs: 20 },
  { gapMs: 5, timeLeftMs: 0, share: 1, longestMs: 0 },
  { gapMs: 200, timeLeftMs: 60_000, share: 1, longestMs: 0 },
])('the longest wait is %o', ({ gapMs, timeLeftMs, share, longestMs }) => {
  expect(Math.max(...measureWaits(gapMs, () => timeLeftMs, share))).toBe(longestMs);
});

test('a lease with little time left shortens a wait that has begun', () => {
  expect(measureWaits(5, (number) => (number === 10 ? 500 : 60_000))[10]).toBe(10);
});

test.each([1, 16])('%i callers that renew in a loop lose little of their rate', (callerCount) => {
  const time = new VirtualTime();
  const pacer = new RenewalPacer(time, () => undefined);
  let waitedMs = 0;
  for (let ms = 0; ms < 20_000; ms++, time.run(1)) {
    if (pacer.isWaiting) waitedMs++;
    else for (let caller = 0; caller < callerCount; caller++) pacer.add(60_000, 1);
  }
  expect(waitedMs).toBeLessThan(2_000);
});
