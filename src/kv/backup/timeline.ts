// Works out from a backup's revision timestamps when its revisions were written, for a restore to a past moment.
//
// A timestamp gives the exact time of one revision. The revisions between it and the next timestamp followed within
// a second, unless the table was thinned there. `RevisionTimeTable.revisionAt` counts them all as written at once, and so
// errs late. This file counts a revision as written only once that is certain.
//
// For example, a backup ends at revision 20 and at 9,200 ms. It has two timestamps, each of which names the revision
// before the one that it times: revision 10 at 5,000 ms, and revision 14 at 9,000 ms. The spans are then:
//
//   revisions   written at
//   0 to 10     5,000 or earlier
//   11          5,000
//   12 to 14    5,000 to 5,999, because a later write would have its own timestamp
//   15          9,000
//   16 to 20    9,000 to 9,200
//
// A restore to 5,500 ms takes revision 11, and reports 12 to 14 as uncertain. A restore to 7,000 ms takes revision 14. If
// a timestamp between the two could have been thinned out, 12 to 14 would reach to 9,000, and both would take 11.

import type { Revision } from '../commands.js';
import { revisionMarginMin } from '../revision-gaps.js';
import {
  downsamplingResolution,
  revisionTimeIntervalMs,
  revisionTimesMax,
  type RevisionTime,
} from '../tables/revision-times.js';
import type { SavedState } from './state.js';

/** Consecutive revisions, and the bounds of the leaders' wall-clock time at which they were written. */
export interface RevisionSpan {
  readonly first: Revision;
  readonly last: Revision;
  /** `undefined` for revisions that precede all timestamps. */
  readonly earliestMs: number | undefined;
  /** Inclusive. */
  readonly latestMs: number;
}

type TimelineState = Pick<
  SavedState,
  'revision' | 'compactedRevision' | 'clusterTimeMs' | 'wallTimeMs' | 'supersededBytes' | 'unthinnedSinceMs'
>;

export class RevisionTimeline {
  private readonly state: TimelineState;
  private readonly times: readonly RevisionTime[];
  /** Ascending, and without gaps from revision 0 to that of the backup. */
  private readonly spans: RevisionSpan[];

  constructor(state: TimelineState, times: readonly RevisionTime[]) {
    this.state = state;
    this.times = times;
    const { revision, wallTimeMs } = times[0] ?? state;
    this.spans = [{ first: 0, last: revision, earliestMs: undefined, latestMs: wallTimeMs }];
    const thinnedAtMs = latestPossibleThinningMs(state, times);
    for (const [at, time] of times.entries()) {
      const next = times[at + 1];
      const end = next ?? state;
      const first = time.revision + 1;
      const earliestMs = time.wallTimeMs;
      if (first <= end.revision) this.spans.push({ first, last: first, earliestMs, latestMs: earliestMs });
      if (first >= end.revision) continue;
      const latestMs =
        next !== undefined && mayBeThinnedBetween(time, next, thinnedAtMs)
          ? next.wallTimeMs
          : Math.min(end.wallTimeMs, earliestMs + revisionTimeIntervalMs - 1);
      this.spans.push({ first: first + 1, last: end.revision, earliestMs, latestMs });
    }
  }

  /** The earliest time for which `revisionBefore` has a result. */
  get startMs(): number {
    return this.spanOf(this.state.compactedRevision).latestMs + 1;
  }

  /**
   * The newest revision that was certainly written before a time, or `undefined` if the backup's history has none.
   * Timestamps are whole milliseconds, so a write in the millisecond of `wallTimeMs` may have come after it.
   */
  revisionBefore(wallTimeMs: number): Revision | undefined {
    const revision = this.spans.findLast(({ latestMs }) => latestMs < wallTimeMs)?.last;
    return revision === undefined || revision < this.state.compactedRevision ? undefined : revision;
  }

  /** The revisions after `revisionBefore` that may have been written before the time too. */
  uncertainBefore(wallTimeMs: number): RevisionSpan | undefined {
    return this.spans.find(({ earliestMs = Infinity, latestMs }) => earliestMs < wallTimeMs && wallTimeMs <= latestMs);
  }

  /** The span that holds a revision of the backup. */
  spanOf(revision: Revision): RevisionSpan {
    const { revision: last, wallTimeMs: latestMs } = this.state;
    return this.spans.find((span) => span.last >= revision) ?? { first: 0, last, earliestMs: undefined, latestMs };
  }

  /** The timestamps and the garbage estimate of a store whose history ends at a revision. */
  truncateAt(revision: Revision): { revisionTimes: RevisionTime[]; supersededBytes: number } {
    const revisionTimes = this.times.filter((time) => time.revision < revision);
    const next = this.times[revisionTimes.length];
    const { earliestMs = Infinity, latestMs } = this.spanOf(revision);
    // Without a timestamp at their end, the revisions of a thinned span would seem to be written within one second.
    if (next !== undefined && latestMs - earliestMs >= revisionTimeIntervalMs) {
      revisionTimes.push({ ...next, revision: revision - 1 });
    }
    return { revisionTimes, supersededBytes: (next ?? this.state).supersededBytes };
  }
}

/**
 * An upper bound of the cluster time at which the table was last thinned. A node knows that only since its start, but
 * thinning leaves neighbours at least 1/500 of their age apart, so a closer pair was younger then, or did not exist.
 * The first timestamp is kept at any distance.
 */
function latestPossibleThinningMs(state: TimelineState, times: readonly RevisionTime[]): number {
  // Each timestamp has a revision of its own, so the table has never been full.
  if (state.revision <= revisionTimesMax) return -Infinity;
  if (timestampCountMax(state, times) <= revisionTimesMax) return -Infinity;
  let latestMs = Math.min(state.clusterTimeMs, state.unthinnedSinceMs ?? Infinity);
  for (const [at, { clusterTimeMs }] of times.entries()) {
    const distanceMs = (times[at + 1]?.clusterTimeMs ?? Infinity) - clusterTimeMs;
    if (at > 0) latestMs = Math.min(latestMs, clusterTimeMs + downsamplingResolution * distanceMs);
  }
  return latestMs;
}

/** An upper bound of the timestamps that the cluster has ever recorded. Each takes a revision and a second. */
function timestampCountMax(state: TimelineState, times: readonly RevisionTime[]): number {
  const [first] = times;
  if (first === undefined) return 0;
  // The wall time of compacted history is unknown, so its cluster time counts twice.
  let count =
    state.compactedRevision === 0 ? 0 : Math.min(first.revision, (2 * first.clusterTimeMs) / revisionTimeIntervalMs);
  for (const [at, time] of times.entries()) {
    const end = times[at + 1] ?? state;
    const durationMs = Math.max(end.clusterTimeMs - time.clusterTimeMs, end.wallTimeMs - time.wallTimeMs);
    // A restore to a past moment has dropped the later revisions, which may have filled the table.
    const revisions = first.revision < revisionMarginMin ? end.revision - time.revision : Infinity;
    count += Math.min(revisions, 1 + durationMs / revisionTimeIntervalMs);
  }
  return count;
}

/**
 * Thinning removes a timestamp only when its age exceeds 500 times the distance to the next. That distance is at least
 * a second of cluster time, less any time in which only the wall clock advanced.
 */
function mayBeThinnedBetween(time: RevisionTime, next: RevisionTime, thinnedAtMs: number): boolean {
  const driftMs = Math.abs(next.wallTimeMs - time.wallTimeMs - (next.clusterTimeMs - time.clusterTimeMs));
  const distanceMsMin = Math.max(0, revisionTimeIntervalMs - driftMs);
  return thinnedAtMs >= next.clusterTimeMs + (downsamplingResolution - 1) * distanceMsMin;
}
