// A skip list over each key's history, which reaches any old version in logarithmically many reads. A key's
// versions and tombstones are numbered from 1. A version whose number is a multiple of a power of 8 (8, 64
// and so on) also links to the previous multiple of that power. The key's head, the record of its latest
// state, links to the latest multiple of each power; these links are called its head links. The list depends
// only on history, so it is the same on all replicas.

import type { Revision } from '../commands.js';

/** A link to an earlier version of the same key. */
export interface SkipLink {
  readonly revision: Revision;
  readonly sub: number;
  /** The length of that version's value, so the cost of reading it is known in advance. */
  readonly valueBytes: number;
}

const skipStride = 8;

export const noSkipLinks: readonly SkipLink[] = [];

/** Replaces a link to a compacted version. */
const compactedLink: SkipLink = { revision: 0, sub: 0, valueBytes: 0 };

/** The number of head links of a key with `historyLength` versions and tombstones. */
export function headLinkCount(historyLength: number): number {
  let count = 0;
  for (let left = historyLength; left >= skipStride; left = Math.floor(left / skipStride)) count++;
  return count;
}

/**
 * Clears links to compacted versions before they are written. Some replicas still have those links and others
 * never did, but all must write the same bytes.
 */
export function clearCompactedLinks(headLinks: readonly SkipLink[], compactedRevision: Revision): readonly SkipLink[] {
  // Head links are ordered newest first.
  const gone = headLinks.findIndex(({ revision }) => revision <= compactedRevision);
  if (gone < 0 || headLinks[gone]?.revision === 0) return headLinks;
  return headLinks.map((link, at) => (at < gone ? link : compactedLink));
}

/** Cleared head links for a key with `historyLength` versions and tombstones, none of which is available. */
export function placeholderHeadLinks(historyLength: number): readonly SkipLink[] {
  const count = headLinkCount(historyLength);
  return count === 0 ? noSkipLinks : Array.from({ length: count }, () => compactedLink);
}

/** The number of skip links in a key's version `number`. */
export function skipLinkCount(number: number): number {
  return number % skipStride === 0 ? Math.min(skipLevelCount(number), headLinkCount(number - 1)) : 0;
}

/** The skip links of version `number`, given the key's head links before it. */
export function selectSkipLinks(number: number, headLinks: readonly SkipLink[]): readonly SkipLink[] {
  return number % skipStride === 0 ? headLinks.slice(0, skipLevelCount(number)) : noSkipLinks;
}

/** The key's head links after version `number` is written at (`revision`, `sub`). */
export function headLinksAfter(
  number: number,
  headLinks: readonly SkipLink[],
  revision: Revision,
  sub: number,
  valueBytes: number,
): readonly SkipLink[] {
  if (number % skipStride !== 0) return headLinks;
  const ranks = skipLevelCount(number);
  const link = { revision, sub, valueBytes };
  const after = headLinks.slice();
  for (let rank = 0; rank < ranks; rank++) after[rank] = link;
  return after;
}

/** The oldest link that is still newer than `revision`, so following it cannot overshoot. */
export function oldestLinkAfter(headLinks: readonly SkipLink[], revision: Revision): SkipLink | undefined {
  for (let at = headLinks.length - 1; at >= 0; at--) {
    const link = headLinks[at];
    if (link !== undefined && link.revision > revision) return link;
  }
  return undefined;
}

/** The number of times that `skipStride` divides `number`. */
function skipLevelCount(number: number): number {
  let ranks = 0;
  for (let left = number; left > 0 && left % skipStride === 0; left /= skipStride) ranks++;
  return ranks;
}
