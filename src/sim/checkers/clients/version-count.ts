// Uses version numbers to count writes, including those whose values were never read. Each put increments a
// key's version, and a deletion resets it. Any difference between two reported versions and the known writes
// between them must be explained by writes with an unknown revision. Each such write explains one difference,
// and needs a free revision.

import type { Findings } from '../findings.js';
import { type KeyEvidence, type KnownVersion, valueWritten } from './known-versions.js';
import type { ReportedRevisionIndex } from './revision-space.js';

/** Finds duplicated or lost writes that values alone do not reveal. */
export function checkVersionCount(
  { versions, unorderedWrites }: KeyEvidence,
  space: ReportedRevisionIndex,
  findings: Findings,
): void {
  let spareDeletions = unorderedWrites.filter((write) => valueWritten(write) === null).length;
  let sparePuts = unorderedWrites.length - spareDeletions;
  /** The last numbered version or deletion; `undefined` before the key first exists. */
  let last: KnownVersion | undefined;
  let puts: KnownVersion[] = [];
  for (const known of versions) {
    const { revision, value, version } = known;
    if (value !== null) {
      puts.push(known);
      if (version === undefined) continue;
      const expected = (last?.version ?? 0) + puts.length;
      const deletions = version < expected ? 1 : 0;
      const missing = deletions === 0 ? version - expected : Math.max(0, version - puts.length);
      const freeRevisions = space.countUnreportedBetween(last?.revision ?? 0, revision);
      if (missing > sparePuts || deletions > spareDeletions || missing + deletions > freeRevisions) {
        reportVersionMismatch(known, last, puts, findings);
      } else {
        sparePuts -= missing;
        spareDeletions -= deletions;
      }
    }
    last = known;
    puts = [];
  }
}

function reportVersionMismatch(
  known: KnownVersion,
  last: KnownVersion | undefined,
  puts: readonly KnownVersion[],
  findings: Findings,
): void {
  const { version = 0, versionReportedBy } = known;
  const before = last?.version ?? 0;
  const isLost = version < before + puts.length;
  const count = puts.length === 1 ? '1 write is' : `${puts.length} writes are`;
  const writes = `${count} recorded since version ${before}`;
  const reason = isLost
    ? `the key's version is ${version}, which is too low: ${writes}, and the key was not deleted`
    : `the key's version is ${version}, which is too high: only ${writes}, and no other write can explain the difference`;
  const others = [...(last === undefined ? [] : [last]), ...puts].map((one) => one.revisionReportedBy);
  const evidence = new Set(others.filter((one) => one !== versionReportedBy));
  findings.add(isLost ? 'acknowledgedWriteLost' : 'appliedTwice', reason, versionReportedBy, ...evidence);
}
