// A skip list over each key's history, which reaches any old version in logarithmically many reads. A key's
// versions and tombstones are numbered from 1. A version whose number is a multiple of a power of 8 (8, 64
// and so on) also links to the previous multiple of that power. The key's head, the record of its latest
// state, links to the latest multiple of each power; these links are called its milestones. The list depends
// only on history, so it is the same on all replicas.

import type { Revision } from '../commands.js';

/** A link to an earlier version of the same key. */
export interface SkipLink {
  readonly revision: Revision;
  readonly sub: number;
  /** The length of that version's value, so the cost of reading it is known in advance. */
  readonly valueBytes: number;
}

const stride = 8;

export const noSkipLinks: readonly SkipLink[] = [];

/** Replaces a link to a compacted version. */
const compactedLink: SkipLink = { revision: 0, sub: 0, valueBytes: 0 };

/** The number of milestones of a key with `historyLength` versions and tombstones. */
export function milestoneCount(historyLength: number): number {
  let count = 0;
  for (let left = historyLength; left >= stride; left = Math.floor(left / stride)) count++;
  return count;
}

/**
 * Clears links to compacted versions before they are written. Some replicas still have those links and others
 * never did, but all must write the same bytes.
 */
export function clearCompactedLinks(
  milestones: readonly SkipLink[],
  compactedRevision: Revision,
): readonly SkipLink[] {
  // Milestones are ordered newest first.
  const gone = milestones.findIndex(({ revision }) => revision <= compactedRevision);
  if (gone < 0 || milestones[gone]?.revision === 0) return milestones;
  return milestones.map((milestone, at) => (at < gone ? milestone : compactedLink));
}

/** Cleared milestones for a key with `historyLength` versions and tombstones, none of which is available. */
export function unknownMilestones(historyLength: number): readonly SkipLink[] {
  const count = milestoneCount(historyLength);
  return count === 0 ? noSkipLinks : Array.from({ length: count }, () => compactedLink);
}

/** The number of skip links in a key's version `number`. */
export function skipCount(number: number): number {
  return number % stride === 0 ? Math.min(ranksOf(number), milestoneCount(number - 1)) : 0;
}

/** The skip links of version `number`, given the key's milestones before it. */
export function skipsOf(number: number, milestones: readonly SkipLink[]): readonly SkipLink[] {
  return number % stride === 0 ? milestones.slice(0, ranksOf(number)) : noSkipLinks;
}

/** The key's milestones after version `number` is written at (`revision`, `sub`). */
export function milestonesAfter(
  number: number,
  milestones: readonly SkipLink[],
  revision: Revision,
  sub: number,
  valueBytes: number,
): readonly SkipLink[] {
  if (number % stride !== 0) return milestones;
  const ranks = ranksOf(number);
  const milestone = { revision, sub, valueBytes };
  const after = milestones.slice();
  for (let rank = 0; rank < ranks; rank++) after[rank] = milestone;
  return after;
}

/** The oldest link that is still newer than `revision`, so following it cannot overshoot. */
export function farthestAfter(milestones: readonly SkipLink[], revision: Revision): SkipLink | undefined {
  for (let at = milestones.length - 1; at >= 0; at--) {
    const milestone = milestones[at];
    if (milestone !== undefined && milestone.revision > revision) return milestone;
  }
  return undefined;
}

/** The number of times that `stride` divides `number`. */
function ranksOf(number: number): number {
  let ranks = 0;
  for (let left = number; left > 0 && left % stride === 0; left /= stride) ranks++;
  return ranks;
}
