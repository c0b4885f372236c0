// How much history the leader keeps: by age, by revision count, and less if the store is mostly history.

import { expect, it } from 'vitest';
import type { NodeEvent } from '../../../src/server/events.js';
import { HistoryRetention } from '../../../src/server/space/core/history-retention.js';
import { RevisionTimeTable } from '../../../src/kv/tables/revision-times.js';

const hour = 3_600_000;
const mebibyte = 1_048_576;

/** A leader that writes one revision per second. */
function createLeader(history = { keepMs: hour, revisionsMin: 10_000 }, fixedDbBytes?: number) {
  const times = new RevisionTimeTable();
  const events: NodeEvent[] = [];
  const state = {
    revision: 0,
    compactedRevision: 0,
    supersededBytes: 0,
    dataBytes: 0,
    sizeEstimate: { growthBytes: 0, staleSavedSizeBytes: 0 },
    latestRevisionTime: (timeMs: number, through: number) => times.latestAtOrBefore(timeMs, through),
  };
  /** Without compression and garbage. */
  const storeBytes = () =>
    state.dataBytes +
    state.supersededBytes -
    (times.latestAtOrBefore(Infinity, state.compactedRevision)?.supersededBytes ?? 0);
  const sample = { history: state, storeBytes: () => fixedDbBytes ?? storeBytes() };
  let retention = new HistoryRetention(history, state);
  const applyAt = (nowMs: number) => events.push(...[retention.onEntryApplied(state, nowMs) ?? []].flat());
  const leader = {
    events,
    storeBytes,
    /** Each write supersedes `bytes`, and adds `growthBytes` to the live data. */
    write(count: number, bytes = 1, growthBytes = 0) {
      for (let i = 0; i < count; i++) {
        const nowMs = state.revision * 1_000;
        times.record(state.revision++, nowMs, nowMs, state.supersededBytes);
        state.supersededBytes += bytes;
        state.sizeEstimate.growthBytes += growthBytes;
        state.dataBytes += growthBytes;
        applyAt(nowMs);
      }
      return leader;
    },
    /** Applies the compaction that is due, or the given one, and returns its revision. */
    compact(nowMs = state.revision * 1_000, revision = retention.takeRevisionToCompact(sample, nowMs)) {
      if (revision !== undefined) times.compact((state.compactedRevision = revision));
      applyAt(nowMs);
      return revision;
    },
    restart() {
      state.sizeEstimate.growthBytes = 0;
      retention = new HistoryRetention(history, state);
    },
  };
  return leader;
}

it('keeps an hour, and does not compact for less than a minute of history', () => {
  const leader = createLeader({ keepMs: hour, revisionsMin: 0 });
  const revisions = [3_600, 59, 41, 20, 50].map((seconds) => leader.write(seconds).compact());
  expect(revisions).toEqual([undefined, undefined, 100, undefined, 170]);
  expect(leader.events).toEqual([]);
});

it('keeps the newest revisions however old they are', () => {
  const leader = createLeader({ keepMs: 60_000, revisionsMin: 1_000 });
  expect([900, 600, 0].map((count) => leader.write(count).compact(hour))).toEqual([undefined, 500, undefined]);
});

it('keeps a minute of a large store that is mostly history', () => {
  expect(
    createLeader(undefined, 900 * mebibyte)
      .write(400, mebibyte)
      .compact(),
  ).toBeUndefined();
  const leader = createLeader(undefined, 600 * mebibyte);
  expect(leader.write(400, mebibyte).compact()).toBe(340);
  expect(leader.events).toEqual([
    { kind: 'historyTooLarge', revision: 340, throughMs: 340_000, historyBytes: 400 * mebibyte },
  ]);
  // Little history remains.
  expect(leader.write(20, mebibyte).compact()).toBeUndefined();
});

it('logs an early compaction that it has not proposed', () => {
  const leader = createLeader().write(100);
  leader.compact(100_000, 50);
  expect(leader.events).toEqual([{ kind: 'historyCompactedEarly', revision: 50, throughMs: 50_000 }]);
});

it.each([
  ['one delete', 1, false],
  ['many small deletes', 800, false],
  ['a delete before a restart', 1, true],
])('keeps the history of %s for the whole period, and then drops nothing younger', (_name, count, restarts) => {
  const bytes = (400 * mebibyte) / count;
  const leader = createLeader()
    .write(1, 0, 400 * mebibyte)
    .write(count, bytes, -bytes);
  if (restarts) leader.restart();
  expect(leader.write(3_599 - count).compact()).toBeUndefined();
  expect(leader.write(900).compact()).toBe(900);
});

it.each([false, true])('bounds the history of a queue, also after a large delete and a restart: %s', (restarts) => {
  const leader = createLeader(undefined, 0).write(1, 400 * mebibyte, -400 * mebibyte);
  if (restarts) leader.restart();
  const cycle = () => leader.write(100, 0, mebibyte).write(100, mebibyte, -mebibyte).compact();
  expect(Array.from({ length: 9 }, cycle).filter(Boolean)).toEqual([541, 1_141, 1_741]);
});

it.each([
  ['a small store', 100, 245, false],
  ['a small store after a restart', 100, 245, true],
  ['a large store', 4_000, 3_900, false],
])('keeps the history while the data of %s is restored in steps', (_name, dataMiB, otherMiB, restarts) => {
  const [dataBytes, stepBytes] = [dataMiB * mebibyte, (dataMiB * mebibyte) / 10];
  const leader = createLeader().write(1, 0, dataBytes).write(10, stepBytes, -stepBytes);
  leader.write(100, (otherMiB * mebibyte) / 100);
  if (restarts) leader.restart();
  for (let step = 0; step < 10; step++) expect(leader.write(1, 0, stepBytes).write(100).compact()).toBeUndefined();
});

it('keeps the history while data that compresses well is restored', () => {
  const leader = createLeader(undefined, 4_000 * mebibyte).write(1, 0, 3_000 * mebibyte);
  leader.write(1, 1_000 * mebibyte, -1_000 * mebibyte).write(100, 19 * mebibyte);
  expect(
    leader
      .write(1, 0, 1_000 * mebibyte)
      .write(100)
      .compact(),
  ).toBeUndefined();
});

it.each([0, 5])('keeps a store that is filled and emptied below 3.3 times its data (overwrites: %i MiB/s)', (rate) => {
  const leader = createLeader();
  let largestBytes = 0;
  for (let second = 0; second < 8_000; second++) {
    const growthBytes = (second % 800 < 400 ? 10 : -10) * mebibyte;
    leader.write(1, rate * mebibyte + Math.max(0, -growthBytes), growthBytes).compact();
    largestBytes = Math.max(largestBytes, leader.storeBytes());
  }
  expect(largestBytes / (4_000 * mebibyte)).toSatisfy((ratio: number) => ratio > 2 && ratio < 3.3);
});
