// A chain of windows opens quickly behind slow syncs, and keeps its queue short behind a busy CPU.

import { describe, expect, test } from 'vitest';
import { WritePathModel, type Conditions } from './write-path-model.js';

/** Connects a writer whose windows have seen only syncs of `earlierSyncMs`, and then changes the conditions. */
function setUp(senderCount: number, conditions: Conditions, earlierSyncMs = 2) {
  const model = new WritePathModel();
  model.conditions.syncMs = () => earlierSyncMs;
  const write = model.connect('bulk', senderCount);
  for (let i = 0; i < 12; i++) {
    write(600, () => undefined);
    model.run();
  }
  model.conditions = conditions;
  return { model, write };
}

describe.each([
  ["the leader's log", 1, true, 23],
  ["the leader's log through a relay", 2, true, 28],
  ["a follower's log", 1, false, 16],
  ["a follower's log through a relay", 2, false, 23],
])('a burst of 15 full proposals to %s', (_name, senderCount, isLeaderLog, syncsMax) => {
  test.each([[[300]], [[500]], [[100, 500]], [[2, 100, 100]], [[2, 300, 300]], [[300, 2, 2]]])(
    'needs few slow syncs when they turn to %j ms',
    (cycle) => {
      let [slowSyncCount, doneCount] = [0, 0];
      const syncMs = (count: number): number => {
        const durationMs = cycle[count % cycle.length] ?? 0;
        if (durationMs >= 100) slowSyncCount++;
        return durationMs;
      };
      const { model, write } = setUp(senderCount, { costPerMs: () => 50_000, syncMs, isLeaderLog });
      for (let i = 0; i < 300; i++) write(100_000, () => doneCount++);
      model.run();
      expect(doneCount).toBe(300);
      expect(slowSyncCount).toBeLessThanOrEqual(syncsMax);
    },
  );
});

test('a burst needs few syncs when their time only doubles', () => {
  let syncCount = 0;
  const syncMs = (): number => (syncCount++, 300);
  const { model, write } = setUp(1, { costPerMs: () => 20_000, syncMs, isLeaderLog: true }, 150);
  for (let i = 0; i < 300; i++) write(100_000, () => undefined);
  model.run();
  expect(syncCount).toBeLessThanOrEqual(23);
});

/** A repeatable number from 0 to 1 for each integer. */
const noise = (index: number): number => Math.abs(Math.sin(13 * index + 1) * 10_000) % 1;

test.each<[string, Conditions]>([
  [
    'a rate that varies eightfold',
    { costPerMs: (nowMs) => 3_000 * 8 ** noise(Math.floor(nowMs / 150)), syncMs: (count) => 4 + 12 * noise(count) },
  ],
  ['occasional pauses', { costPerMs: () => 11_000, syncMs: (count) => (noise(count) < 0.04 ? 150 : 10) }],
])('the median write of a quiet caller stays fast beside a backlog and %s', (_name, conditions) => {
  const { model, write } = setUp(1, conditions);
  const endMs = 30_000;
  const repeat = (): void => {
    if (model.nowMs < endMs) write(32_000, repeat);
  };
  for (let i = 0; i < 500; i++) repeat();
  const writeQuietly = model.connect('quiet', 1);
  const latenciesMs: number[] = [];
  for (let atMs = model.nowMs; atMs < endMs; atMs += 100)
    model.at(atMs, () => writeQuietly(600, () => latenciesMs.push(model.nowMs - atMs)));
  model.run();
  expect(latenciesMs.toSorted((a, b) => a - b)[latenciesMs.length >> 1]).toBeLessThan(110);
});

test.each([
  ['one pause at its start', 2_000, [0], 1_000],
  ['one long pause', 2_000, [5_000], 3_000],
  ['two close pauses', 11_000, [5_000, 6_200], 1_000],
])('a quiet caller beside a backlog is fast again after %s', (_name, rate, pausesAtMs, pauseMs) => {
  const due = [...pausesAtMs];
  const syncMs = (): number => (model.nowMs >= (due[0] ?? Infinity) ? (due.shift(), pauseMs) : 5);
  const { model, write } = setUp(1, { costPerMs: () => rate, syncMs });
  const endMs = 30_000;
  const repeat = (): void => {
    if (model.nowMs < endMs) write(100_000, repeat);
  };
  for (let i = 0; i < 300; i++) repeat();
  const writeQuietly = model.connect('quiet', 1);
  const latenciesMs: number[] = [];
  for (let atMs = 12_000; atMs < endMs; atMs += 250)
    model.at(atMs, () => writeQuietly(600, () => latenciesMs.push(model.nowMs - atMs)));
  model.run();
  expect(Math.max(...latenciesMs)).toBeLessThan(500);
});
