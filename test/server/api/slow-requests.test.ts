// The phases that the slow-request log attributes to writes and reads.

import { expect, test } from 'vitest';
import { anonymousPrincipal } from '../../../src/server/api/caller.js';
import type { ProposalBatch } from '../../../src/server/api/proposals.js';
import { SlowRequests, type ReadIndexTimes, type TimedRead } from '../../../src/server/api/slow-requests.js';
import type { NodeEvent } from '../../../src/server/events.js';

const caller = { principal: anonymousPrincipal };

/** One write for each arrival time. */
function batchOf(...arrivalsMs: number[]): ProposalBatch {
  const write = { caller, command: { operation: { kind: 'put', key: 'a-key', value: 'a-value' } } };
  return {
    payload: new Uint8Array(40),
    writes: arrivalsMs.map((arrivedMs) => ({ ...write, arrivedMs })),
  } as unknown as ProposalBatch;
}

/** `at(time)` sets the clock and returns the log. */
function setUp(): { at: (timeMs: number) => SlowRequests; events: NodeEvent[]; clockReads: () => number } {
  const events: NodeEvent[] = [];
  let [timeMs, reads] = [0, 0];
  const clock = { nowMs: () => (reads++, timeMs) };
  const log = new SlowRequests({ clock, thresholdMs: 100, report: (event) => events.push(event) });
  return { at: (nowMs) => ((timeMs = nowMs), log), events, clockReads: () => reads };
}

test.each([
  [99, 0],
  [100, 1],
])('a write of %i ms is reported %i times', (totalMs, count) => {
  const { at, events } = setUp();
  at(0).onProposed([batchOf(0)], 7);
  at(totalMs).onEntryApplied(7);
  expect(events).toHaveLength(count);
});

test('the oldest write of an entry is split into phases, without its key or value', () => {
  const { at, events } = setUp();
  at(1_010).onProposed([batchOf(1_005, 1_000)], 7);
  at(1_030).onLogSynced();
  at(1_040).onCommitted(6);
  at(1_041).onEntryApplied(6);
  at(1_070).onCommitted(7);
  at(1_150).onEntryApplied(7);
  const phases = { totalMs: 150, queueMs: 10, fsyncMs: 20, replicationMs: 40, applyMs: 80, lastSyncMs: 20 };
  const what = { operation: 'put', principal: 'anonymous', outcome: 'applied', writes: 2, bytes: 40 };
  expect(events).toEqual([{ kind: 'slowWrite', ...what, ...phases }]);
});

test('a slow leader disk that followers overtake shows in the queue time and the last sync', () => {
  const { at, events } = setUp();
  at(0).onProposed([batchOf(0)], 1);
  at(2).onCommitted(1);
  at(3).onEntryApplied(1);
  at(300).onLogSynced();
  at(300).onProposed([batchOf(4)], 2);
  at(302).onCommitted(2);
  at(303).onEntryApplied(2);
  expect(events).toMatchObject([{ queueMs: 296, fsyncMs: 2, replicationMs: 0, applyMs: 1, lastSyncMs: 300 }]);
});

test('each part of a backlog has its own arrival time', () => {
  const { at, events } = setUp();
  at(400).onProposed([batchOf(50), batchOf(120)], 1);
  at(410).onCommitted(1);
  at(430).onCommitted(2);
  at(430).onEntryApplied(1);
  at(430).onEntryApplied(2);
  expect(events).toMatchObject([
    { queueMs: 350, applyMs: 20 },
    { queueMs: 280, applyMs: 0 },
  ]);
});

test('writes that fail with the leadership are reported once, and do not affect later ones', () => {
  const { at, events } = setUp();
  at(0).onProposed([batchOf(0)], 1);
  at(5).onLogSynced();
  at(2_000).onWritesDropped();
  at(9_000).onProposed([batchOf(9_000)], 1);
  at(9_001).onEntryApplied(1);
  expect(events).toMatchObject([{ outcome: 'unknown', fsyncMs: 5, replicationMs: 1_995, applyMs: 0 }]);
});

function readOf(kind: string, readIndexTimes?: ReadIndexTimes): TimedRead {
  return { caller, frame: { kind, timeoutMs: 5_000 }, deadlineMs: 5_000, readIndexTimes };
}

test.each([
  ['served', { startedMs: 10, confirmedMs: 30, appliedMs: 70 }, [10, 20, 40, 130]],
  ['never confirmed', { startedMs: 10, confirmedMs: undefined, appliedMs: undefined }, [10, 190, 0, 0]],
  ['never applied', { startedMs: 10, confirmedMs: 30, appliedMs: undefined }, [10, 20, 170, 0]],
  ['serializable', undefined, [0, 0, 0, 200]],
])('a read that was %s is split into phases', (_name, times, [queueMs, replicationMs, applyMs, executeMs]) => {
  const { at, events } = setUp();
  at(99).onReadFinished(readOf('range', times), false);
  at(200).onReadFinished(readOf('range', times), false);
  const phases = { totalMs: 200, queueMs, replicationMs, applyMs, executeMs };
  expect(events).toEqual([{ kind: 'slowRead', operation: 'range', principal: 'anonymous', ...phases }]);
});

test('the clock is read per entry and per round, not per request', () => {
  const { at, clockReads } = setUp();
  const log = at(0);
  log.onProposed([batchOf(...new Array<number>(60).fill(0))], 1);
  log.onLogSynced();
  log.onCommitted(1);
  log.onEntryApplied(1);
  expect(clockReads()).toBe(4);
  const read = readOf('get', { startedMs: 0, confirmedMs: 0, appliedMs: 0 });
  for (let count = 0; count < 60; count++) log.onReadFinished(read, true);
  expect(clockReads()).toBe(5);
});

test('the histograms count every write and every get, also those below the threshold', () => {
  const { at, events } = setUp();
  at(0).onProposed([batchOf(0, 10, 20)], 7);
  at(40).onEntryApplied(7);
  const read = (readIndexTimes: ReadIndexTimes): TimedRead => ({
    caller,
    frame: { kind: 'get', timeoutMs: 1_000 },
    deadlineMs: 1_000,
    readIndexTimes,
  });
  const round = { startedMs: 0, confirmedMs: 1, appliedMs: 1 };
  for (let get = 0; get < 150; get++) at(20).onReadFinished(read(round), true);
  at(90).onReadFinished(read({ ...round }), true);
  const { writeDurations, readDurations } = at(90);
  expect([writeDurations.sumMs, readDurations.sumMs]).toEqual([40 + 30 + 20, 150 * 20 + 90]);
  expect(readDurations.counts.filter((count) => count > 0)).toEqual([150, 1]);
  expect(events).toEqual([]);
});
