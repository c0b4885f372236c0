// A regular history for the tests of the space core.

import { RevisionTimeTable } from '../../../src/kv/tables/revision-times.js';

/** Revision `r` is written at `(r - 1) * intervalMs`, and supersedes `bytes`. */
export function historyOf(revision: number, { intervalMs = 1_000, compactedRevision = 0, bytes = 10 } = {}) {
  const times = new RevisionTimeTable();
  for (let at = 0; at < revision; at++) times.record(at, at * intervalMs, at * intervalMs, at * bytes);
  times.compact(compactedRevision);
  return {
    revision,
    compactedRevision,
    supersededBeforeNewestBytes: (revision - 1) * bytes,
    supersededBytes: revision * bytes,
    sizeEstimate: { growthBytes: 0 },
    latestRevisionTime: (timeMs: number, through: number) => times.latestAtOrBefore(timeMs, through),
    firstRevisionTimeSuperseding: (total: number) => times.firstSuperseding(total),
    writtenAtMs: (at: number) => times.writtenAtMs(at),
  };
}
