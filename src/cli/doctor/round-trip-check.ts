// The `kvorum doctor` check of whether the election timeouts fit the round trips between the members.

import { formatDuration } from '../../base/units.js';
import { longestFittingRoundTripMs } from '../../server/config/round-trips.js';
import { listMemberLinks, type MemberLink } from '../member-links.js';
import type { ClusterObservation } from './observation.js';
import { checkEachNode, warningProblem, type CheckResult, type Problem } from './results.js';

/** The default of `raft.electionTimeoutMsMin`, for nodes whose metrics cannot be read. */
const defaultElectionTimeoutMs = 1_000;
/** The advised election timeout, in round trips. */
const advisedRoundTrips = 10;

export function checkRoundTrips(observation: ClusterObservation): CheckResult {
  const { nodes, status, voters } = observation;
  const leader = nodes.find(({ id }) => id === status.leader);
  // Skip unavailable members: for a member that has stopped responding, the leader still reports the last
  // round trip.
  const followers = nodes.filter(({ id }) => id !== status.leader && status.unavailable?.includes(id) !== true);
  const leaderLinks = followers.flatMap(({ id }): MemberLink[] => {
    const seconds = leader?.metrics?.value('kvorum_raft_follower_round_trip_seconds', id);
    return leader === undefined || seconds === undefined
      ? []
      : [{ from: leader.id, to: id, roundTripMs: 1_000 * seconds }];
  });
  // The links between the other voters carry nothing until the leader fails, and then they carry the election.
  const isMeasured = ({ from, to }: MemberLink): boolean =>
    leaderLinks.some((link) => [from, to].includes(link.from) && [from, to].includes(link.to));
  const otherLinks = listMemberLinks(nodes).filter(
    (link) => voters.includes(link.from) && voters.includes(link.to) && !isMeasured(link),
  );
  const fromLeader = checkEachNode(followers, ({ id }) => {
    const link = leaderLinks.find(({ to }) => to === id);
    return link && { measurement: formatDuration(link.roundTripMs), problems: [] };
  });
  const local = checkEachNode(nodes, ({ roundTripMs }) =>
    roundTripMs === undefined ? undefined : { measurement: formatDuration(roundTripMs), problems: [] },
  );
  const between = otherLinks.map(({ from, to, roundTripMs }) => `${from} to ${to} ${formatDuration(roundTripMs)}`);
  const parts = [
    ...(fromLeader.summary === undefined ? [] : [`from the leader: ${fromLeader.summary}`]),
    ...(between.length === 0 ? [] : [`between voters: ${between.join(', ')}`]),
    ...(local.summary === undefined ? [] : [`from this machine: ${local.summary}`]),
  ];
  const problems = findUnfitLinks([...leaderLinks, ...otherLinks], observation);
  return { summary: parts.length === 0 ? undefined : parts.join('; '), problems };
}

function findUnfitLinks(links: readonly MemberLink[], { nodes, status }: ClusterObservation): Problem[] {
  const advisedMs = Math.round(advisedRoundTrips * Math.max(...links.map(({ roundTripMs }) => roundTripMs)));
  const advice = `Check the network and the CPU of both nodes. If the latency is normal for this link, set raft.electionTimeoutMsMin to ${advisedMs} and raft.electionTimeoutMsMax to twice that on all nodes.`;
  return links.flatMap(({ from, to, roundTripMs }) => {
    // Each node has its own settings, and the shorter timeout of the two ends expires first.
    const timeoutsMs = nodes
      .filter(({ id }) => id === from || id === to)
      .flatMap(({ metrics }) => metrics?.value('kvorum_raft_election_timeout_seconds') ?? [])
      .map((seconds) => 1_000 * seconds);
    const timeoutMs = timeoutsMs.length === 0 ? defaultElectionTimeoutMs : Math.min(...timeoutsMs);
    if (roundTripMs <= longestFittingRoundTripMs(timeoutMs)) return [];
    const origin = from === status.leader ? 'the leader' : from;
    const message = `a round trip from ${origin} takes ${formatDuration(roundTripMs)}, more than a third of the election timeout (${timeoutMs} ms)`;
    return [{ ...warningProblem(message, advice), node: to }];
  });
}
