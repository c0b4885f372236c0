// How much history the leader keeps: by age, by revision count, and less if the store is mostly history.

import { expect, it } from 'vitest';
import { revisionToCompact } from '../../src/server/replica/history-retention.js';
import { RevisionTimeTable } from '../../src/kv/tables/revision-times.js';

const hour = 3_600_000;
const mebibyte = 1_048_576;

/** One revision per second, each of which supersedes `bytes` bytes. */
function stateOf(revision: number, bytes: number, compactedRevision = 0) {
  const revisionTimes = new RevisionTimeTable();
  for (let at = 0; at < revision; at++) revisionTimes.record(at, at * 1_000, at * 1_000, at * bytes);
  revisionTimes.compact(compactedRevision);
  return {
    revision,
    compactedRevision,
    supersededBytes: revision * bytes,
    latestRevisionTime: (timeMs: number, through: number) => revisionTimes.latestAtOrBefore(timeMs, through),
  };
}

const small = (): number => 0;

it('keeps an hour, and does not compact for less than a minute of history', () => {
  const settings = { keepMs: hour, revisionsMin: 0 };
  const at = (seconds: number, compacted = 0): number | undefined =>
    revisionToCompact(stateOf(seconds, 1, compacted), settings, seconds * 1_000, small);
  expect(at(3_600)).toBeUndefined();
  expect(at(3_659)).toBeUndefined();
  expect(at(3_700)).toBe(100);
  expect(at(3_720, 100)).toBeUndefined();
  expect(at(3_770, 100)).toBe(170);
});

it('keeps the newest revisions however old they are', () => {
  const settings = { keepMs: 60_000, revisionsMin: 1_000 };
  expect(revisionToCompact(stateOf(900, 1), settings, hour, small)).toBeUndefined();
  expect(revisionToCompact(stateOf(1_500, 1), settings, hour, small)).toBe(500);
  expect(revisionToCompact(stateOf(1_500, 1, 500), settings, hour, small)).toBeUndefined();
});

it('keeps a minute of a large store that is mostly history', () => {
  const settings = { keepMs: hour, revisionsMin: 10_000 };
  const state = stateOf(400, mebibyte);
  expect(revisionToCompact(state, settings, 400_000, () => 900 * mebibyte)).toBeUndefined();
  expect(revisionToCompact(state, settings, 400_000, () => 600 * mebibyte)).toBe(340);
  // Little history remains.
  expect(revisionToCompact(stateOf(420, mebibyte, 340), settings, 420_000, small)).toBeUndefined();
});
