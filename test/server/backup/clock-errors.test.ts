// The periods that a wrong clock makes uncertain cover every misdated write, and end with the error.

import { expect, test } from 'vitest';
import { clusterTimeJumpMs } from '../../../src/kv/backup/writer.js';
import { findUncertainPeriods } from '../../../src/server/backup/clock-errors.js';

const minuteMs = 60_000;

/** One write every `step` minutes up to `end`, by a leader whose clock is wrong by `errorAt` minutes. */
function saveAt(end: number, errorAt: (minute: number) => number, start = 0, step = 1) {
  const times = [];
  let wallTimeMs = 0;
  for (let minute = 0; minute <= end; minute += step) {
    wallTimeMs = Math.max(wallTimeMs, (minute + errorAt(minute)) * minuteMs);
    if (minute >= start) times.push({ clusterTimeMs: minute * minuteMs, wallTimeMs });
  }
  return { times, clusterTimeMs: end * minuteMs, wallTimeMs, savedMs: end * minuteMs, earlierIds: [] as string[] };
}

type Saved = ReturnType<typeof saveAt>;

function uncertainMinutes(backup: Saved, ...later: Saved[]): number[][] {
  const periods = findUncertainPeriods(backup, backup.times, later);
  return periods.map(({ startMs, endMs }) => [startMs, endMs].map((ms) => Math.round(ms / minuteMs)));
}

const wrongBy =
  (error: number, from: number, to = from) =>
  (minute: number) =>
    minute >= from && minute <= to ? error : 0;

test.each<[string, Saved, number[][]]>([
  ['correct clocks', saveAt(100, () => 0), []],
  ['a skew of a second', saveAt(100, (minute) => (minute % 2) / 60), []],
  ['a slow drift', saveAt(10_000, (minute) => -minute / 10_000, 0, 100), []],
  ['a clock that was ahead for the last write', saveAt(10, wrongBy(30, 10)), [[10, 40]]],
  ['a logged time that is still ahead', saveAt(20, wrongBy(30, 10)), [[10, 40]]],
  ['a logged time that was ahead', saveAt(100, wrongBy(30, 10)), [[10, 40]]],
  ['a clock that was ahead for long', saveAt(100, wrongBy(5, 10, 50)), [[10, 55]]],
  ['a history that begins while the time stands still', saveAt(100, wrongBy(30, 10), 20), [[-Infinity, 40]]],
  ['no write while the time stood still', saveAt(100, wrongBy(30, 50), 0, 50), [[50, 80]]],
  ['a clock that was behind', saveAt(100, wrongBy(-5, 10, 50)), [[9, 50]]],
  [
    'a clock that is still behind',
    saveAt(50, wrongBy(-5, 10, 50)),
    [
      [-Infinity, 9],
      [9, 50],
    ],
  ],
])('the uncertain minutes with %s', (_name, backup, expected) => {
  expect(uncertainMinutes(backup)).toEqual(expected);
});

test('a later backup reveals the wrong clock of an earlier one, and leaves those before it alone', () => {
  const errorAt = wrongBy(30, 10, 15);
  const during = { ...saveAt(15, errorAt), savedMs: 45 * minuteMs };
  // By itself, it looks like a cluster that was down for half an hour.
  expect(uncertainMinutes(during)).toEqual([]);
  expect(uncertainMinutes(during, saveAt(100, errorAt))).toEqual([[10, 45]]);
  expect(uncertainMinutes(saveAt(5, errorAt), during, saveAt(100, errorAt))).toEqual([]);
  expect(uncertainMinutes({ ...saveAt(5, errorAt), savedMs: 40 * minuteMs }, saveAt(20, errorAt))).toEqual([
    [5, Infinity],
  ]);
});

test('the jump of cluster time in a restore is not a wrong clock', () => {
  const old = saveAt(10, () => 0);
  const wallTimeMs = 11 * minuteMs;
  const restored = { ...old, clusterTimeMs: old.clusterTimeMs + clusterTimeJumpMs, wallTimeMs, savedMs: wallTimeMs };
  expect(uncertainMinutes(restored)).toHaveLength(1);
  expect(uncertainMinutes({ ...restored, earlierIds: ['c'] })).toEqual([]);
});
