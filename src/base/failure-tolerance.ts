// Computes a majority, and how many voters a cluster can lose when some of them cannot reach each other.

import type { NodeId } from './env.js';

/** Two members that lack a connection in at least one direction. The smaller id is first. */
export type MissingLink = readonly [NodeId, NodeId];

/**
 * The most voters, the leader included, that can fail in any combination so that the rest still elect a leader.
 * `working` are those of the `voterCount` voters that can be relied on. Negative if they cannot elect one now.
 */
export function countToleratedFailures(
  voterCount: number,
  working: readonly NodeId[],
  missingLinks: readonly MissingLink[],
): number {
  const majority = Math.floor(voterCount / 2) + 1;
  if (missingLinks.length === 0) return working.length - majority;
  const reaches = (one: NodeId, other: NodeId): boolean =>
    one === other || !missingLinks.some((link) => link.includes(one) && link.includes(other));
  // One voter that reaches a majority is not enough, because its log may be older than theirs. An election is certain
  // within a group in which every voter reaches a majority, since one of them has the group's newest log.
  const canElect = (group: readonly NodeId[]): boolean => {
    const candidates = group.filter((one) => group.filter((other) => reaches(one, other)).length >= majority);
    return candidates.length > 0 && (candidates.length === group.length || canElect(candidates));
  };
  const survives = (group: readonly NodeId[], failures: number, firstIndex: number): boolean =>
    failures === 0
      ? canElect(group)
      : group.every((_, at) => at < firstIndex || survives(group.toSpliced(at, 1), failures - 1, at));
  let failures = 0;
  while (survives(working, failures, 0)) failures++;
  return failures - 1;
}

export function listPairs(members: readonly NodeId[]): (readonly [NodeId, NodeId])[] {
  const sorted = members.toSorted();
  return sorted.flatMap((one, at) => sorted.slice(at + 1).map((other) => [one, other] as const));
}

/** The pairs of members in which one lacks its connection to the other. */
export function findMissingLinks(
  members: readonly NodeId[],
  lacksConnection: (from: NodeId, to: NodeId) => boolean,
): MissingLink[] {
  return listPairs(members).filter(([one, other]) => lacksConnection(one, other) || lacksConnection(other, one));
}

export function describeLink([one, other]: MissingLink): string {
  return `the link between ${one} and ${other}`;
}

/** The majority of this many members. */
export function majorityOf(memberCount: number): number {
  return Math.floor(memberCount / 2) + 1;
}
