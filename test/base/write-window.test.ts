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

const mebibyte = 1_048_576;

/** A sender that has one batch in flight at a time, and has measured the round trip with light writes. */
function createSender(roundTripMs: number) {
  const window = new WriteWindow(senderWindow);
  const lightCost = senderWindow.costMin;
  let nowMs = 0;
  const send = (cost = lightCost) => ({
    sentAtMs: nowMs,
    cost,
    isLight: cost === lightCost,
    lightCost,
    isCautious: false,
  });
  const complete = (afterMs: number, sample = send()) => window.onCompleted(sample, (nowMs += afterMs));
  const timeOut = (afterMs: number) => window.onTimeout(send(), (nowMs += afterMs));
  /** Fills the window, and returns the factor by which it grows if that takes `latencyMs`. */
  const growthAt = (latencyMs: number) => {
    const { limit } = window;
    complete(latencyMs, send(limit));
    return window.limit / limit;
  };
  for (let round = 0; round < 12; round++) complete(roundTripMs);
  return { window, send, complete, timeOut, growthAt };
}

test('one pause does not shrink an open window, whenever it comes', () => {
  for (let fastRounds = 20; fastRounds < 32; fastRounds++) {
    const { window, growthAt } = createSender(10);
    for (let round = 0; round < fastRounds; round++) growthAt(10);
    expect(window.limit).toBe(senderWindow.costMax);
    expect(growthAt(1_000)).toBe(1);
  }
});

test('after a timeout, a write needs twice that time left until another one completes', () => {
  const { window, complete, timeOut } = createSender(10);
  timeOut(1_000);
  expect(window.highLatencyMs).toBeGreaterThan(2_000);
  complete(10);
  expect(window.highLatencyMs).toBeLessThan(100);
});

test('writes that waited behind abandoned ones do not justify a longer queue', () => {
  const { window, send, complete, timeOut } = createSender(10);
  for (let round = 0; round < 2; round++) {
    const waiting = send();
    timeOut(1_000);
    complete(1_000, waiting);
  }
  complete(1_000, send(mebibyte));
  expect(window.limit).toBe(senderWindow.costMin);
});

test('a round trip that becomes long in small steps starts a probe', () => {
  const { complete, growthAt } = createSender(120);
  complete(150);
  expect(growthAt(550)).toBeGreaterThan(1.25);
});

test('a short round trip ends the probe that a pause started', () => {
  const { complete, growthAt } = createSender(40);
  complete(300);
  complete(40);
  expect(growthAt(200)).toBeLessThanOrEqual(1);
});
