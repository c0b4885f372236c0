// Combines the round trips that the members report into one for each pair, for `status` and `doctor`.

import { findMissingLinks, type MissingLink } from '../base/failure-tolerance.js';
import type { ClusterStatus, NodeReport } from '../client/index.js';

export interface MemberLink {
  /** The member with the smaller id. */
  readonly from: string;
  readonly to: string;
  readonly roundTripMs: number;
}

/** Both ends measure the same path, and a busy process only adds to it, so the shorter measurement counts. */
export function listMemberLinks(nodes: readonly Pick<NodeReport, 'id' | 'roundTrips'>[]): MemberLink[] {
  const linkByPair = new Map<string, MemberLink>();
  for (const { id, roundTrips = [] } of nodes) {
    for (const { to: peer, durationMs } of roundTrips) {
      const [from, to] = id < peer ? [id, peer] : [peer, id];
      const pair = `${from} ${to}`;
      linkByPair.set(pair, {
        from,
        to,
        roundTripMs: Math.min(durationMs, linkByPair.get(pair)?.roundTripMs ?? Infinity),
      });
    }
  }
  return [...linkByPair].sort(([one], [other]) => (one < other ? -1 : 1)).map(([, link]) => link);
}

/** The links that are down between available voters, as far as both ends have reported their connections. */
export function listMissingLinks({ nodes, voters = [], unavailable = [] }: ClusterStatus): MissingLink[] {
  const roundTripsOf = (voter: string): NodeReport['roundTrips'] => nodes.find(({ id }) => id === voter)?.roundTrips;
  const reporting = voters.filter((id) => !unavailable.includes(id) && roundTripsOf(id) !== undefined);
  return findMissingLinks(reporting, (one, other) => roundTripsOf(one)?.some(({ to }) => to === other) !== true);
}

export function formatRoundTrip(roundTripMs: number): string {
  return `${roundTripMs.toFixed(roundTripMs < 10 ? 1 : 0)} ms`;
}
