// The window does not aim at a latency that its writes have no time for.

import { expect, test } from 'vitest';
import { senderWindow } from '../../src/base/scheduling/write-scheduler.js';
import { WriteWindow } from '../../src/base/scheduling/write-window.js';

test('a window whose writes have timed out does not grow back to that size', () => {
  const window = new WriteWindow(senderWindow);
  const [roundTripMs, costPerMs, timeLeftMs] = [300, 10_000, 900];
  let [nowMs, timeoutCount] = [0, 0];
  while (nowMs < 25_000) {
    const cost = nowMs === 0 ? 1_000 : window.limit;
    const sample = { sentAtMs: nowMs, cost, isLight: nowMs === 0, lightCost: senderWindow.costMin, isCautious: false };
    const latencyMs = roundTripMs + cost / costPerMs;
    nowMs += Math.min(latencyMs, timeLeftMs);
    if (latencyMs <= timeLeftMs) window.onCompleted(sample, nowMs);
    else {
      window.onTimeout(sample, nowMs);
      timeoutCount++;
    }
  }
  expect(timeoutCount).toBeLessThanOrEqual(2);
  expect(window.limit).toBeGreaterThan(roundTripMs * costPerMs);
});

test('a pause soon after a timeout does not open the window', () => {
  const window = new WriteWindow(senderWindow);
  const { costMin } = senderWindow;
  let nowMs = 0;
  const sample = (cost: number) => ({
    sentAtMs: nowMs,
    cost,
    isLight: cost === costMin,
    lightCost: costMin,
    isCautious: false,
  });
  for (let round = 0; round < 20; round++) window.onCompleted(sample(costMin), (nowMs += 100));
  window.onTimeout(sample(window.limit), (nowMs += 1_000));
  window.onCompleted(sample(costMin), (nowMs += 100));
  const { limit } = window;
  window.onCompleted(sample(costMin), (nowMs += 1_000));
  for (let round = 0; round < 2; round++) window.onCompleted(sample(window.limit), (nowMs += 500));
  expect(window.limit).toBeLessThanOrEqual(limit);

  for (let round = 0; round < 20; round++) window.onCompleted(sample(window.limit), (nowMs += 100));
  expect(window.limit, 'once writes are fast again').toBeGreaterThan(2 * limit);
});
