// The way from the newest version of a key to an old one, in few steps however many versions are between: a
// skip list along the key's history. Versions and tombstones of a key are numbered from 1. One whose number
// is a multiple of 8, of 64 and so on also names the last such multiple before it; the newest state of the
// key names the newest of each, its milestones. Follows from history alone: it is the same on all replicas.

import type { Revision } from '../commands.js';

/** An earlier version of the same key. */
export interface Milestone {
  readonly revision: Revision;
  readonly sub: number;
  /** Length of its value: what reading it costs is known before it is read. */
  readonly valueBytes: number;
}

const stride = 8;

export const noMilestones: readonly Milestone[] = [];

/** Stands where one was that compaction has put out of reach: no way leads there any more. */
const outOfReach: Milestone = { revision: 0, sub: 0, valueBytes: 0 };

/** Milestones of a key with a history of so many versions and tombstones. */
export function milestoneCount(historyLength: number): number {
  let count = 0;
  for (let left = historyLength; left >= stride; left = Math.floor(left / stride)) count++;
  return count;
}

/**
 * As they are written from now on: what compaction has put out of reach some replicas still know, and others
 * never did.
 */
export function milestonesInReach(
  milestones: readonly Milestone[],
  compactedRevision: Revision,
): readonly Milestone[] {
  // The oldest one is the last.
  const gone = milestones.findIndex(({ revision }) => revision <= compactedRevision);
  if (gone < 0 || milestones[gone]?.revision === 0) return milestones;
  return milestones.map((milestone, at) => (at < gone ? milestone : outOfReach));
}

/** Of a key with a history of so many versions and tombstones, of which none is known. */
export function unknownMilestones(historyLength: number): readonly Milestone[] {
  const count = milestoneCount(historyLength);
  return count === 0 ? noMilestones : Array.from({ length: count }, () => outOfReach);
}

/** How many milestones before it version `number` of a key names. */
export function skipCount(number: number): number {
  return number % stride === 0 ? Math.min(ranksOf(number), milestoneCount(number - 1)) : 0;
}

/** Which ones, where `milestones` are those before it. */
export function skipsOf(number: number, milestones: readonly Milestone[]): readonly Milestone[] {
  return number % stride === 0 ? milestones.slice(0, ranksOf(number)) : noMilestones;
}

/** The milestones once it is there: the version with this number, at this place in history. */
export function milestonesAfter(
  number: number,
  milestones: readonly Milestone[],
  revision: Revision,
  sub: number,
  valueBytes: number,
): readonly Milestone[] {
  if (number % stride !== 0) return milestones;
  const ranks = ranksOf(number);
  const milestone = { revision, sub, valueBytes };
  const after = milestones.slice();
  for (let rank = 0; rank < ranks; rank++) after[rank] = milestone;
  return after;
}

/** The oldest of them that is newer than `revision`: none that is looked for is passed. */
export function farthestAfter(milestones: readonly Milestone[], revision: Revision): Milestone | undefined {
  for (let at = milestones.length - 1; at >= 0; at--) {
    const milestone = milestones[at];
    if (milestone !== undefined && milestone.revision > revision) return milestone;
  }
  return undefined;
}

/** Of how many powers of `stride` the number is a multiple. */
function ranksOf(number: number): number {
  let ranks = 0;
  for (let left = number; left > 0 && left % stride === 0; left /= stride) ranks++;
  return ranks;
}
