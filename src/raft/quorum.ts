// Pure quorum functions for simple and joint configurations. During joint consensus "agreement (for elections
// and entry commitment) requires separate majorities from both the old and new configurations" (dissertation
// §4.3). A majority of their union could elect two leaders.

import { assert } from '../base/assert.js';
import type { Configuration, NodeId } from './types.js';

/** The votes received: true if granted, false if rejected, absent if unknown. Only voters are counted. */
export type Votes = ReadonlyMap<NodeId, boolean>;

export type VoteResult = 'won' | 'lost' | 'pending';

/** Whether `node` is a voter, in either half of a joint configuration. */
export function isVoter(configuration: Configuration, node: NodeId): boolean {
  return configuration.voters.includes(node) || (configuration.outgoingVoters?.includes(node) ?? false);
}

/** Whether `node` is a voter or a learner. */
export function isMember(configuration: Configuration, node: NodeId): boolean {
  return isVoter(configuration, node) || configuration.learners.includes(node);
}

/** All members but `node`, each once, in the order of the configuration. */
export function listPeers(configuration: Configuration, node: NodeId): NodeId[] {
  const members = new Set<NodeId>(configuration.voters);
  for (const voter of configuration.outgoingVoters ?? []) members.add(voter);
  for (const learner of configuration.learners) members.add(learner);
  members.delete(node);
  return [...members];
}

/** Won when every majority needed has granted; lost when one of them cannot be reached any more. */
export function voteResult(configuration: Configuration, votes: Votes): VoteResult {
  const incoming = majorityResult(configuration.voters, votes);
  if (configuration.outgoingVoters === undefined) return incoming;
  const outgoing = majorityResult(configuration.outgoingVoters, votes);
  if (incoming === 'lost' || outgoing === 'lost') return 'lost';
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending';
}

/**
 * The largest value that a quorum has reached, given each voter's value. It derives the commit index from
 * match indexes, the confirmed round from acknowledged rounds, and the time of the last contact with a
 * quorum.
 */
export function quorumValue(configuration: Configuration, valueOf: (node: NodeId) => number): number {
  const incoming = majorityValue(configuration.voters, valueOf);
  if (configuration.outgoingVoters === undefined) return incoming;
  return Math.min(incoming, majorityValue(configuration.outgoingVoters, valueOf));
}

function majorityResult(voters: readonly NodeId[], votes: Votes): VoteResult {
  let granted = 0;
  let rejected = 0;
  for (const voter of voters) {
    const vote = votes.get(voter);
    if (vote === true) granted++;
    else if (vote === false) rejected++;
  }
  const majority = majoritySize(voters);
  if (granted >= majority) return 'won';
  return voters.length - rejected < majority ? 'lost' : 'pending';
}

function majorityValue(voters: readonly NodeId[], valueOf: (node: NodeId) => number): number {
  assert(voters.length > 0, 'a configuration without voters has no majority');
  // Descending insertion sort. For so few values it beats the setup cost of `sort`.
  const values = voters.map(valueOf);
  for (let next = 1; next < values.length; next++) {
    const value = values[next] as number;
    let at = next;
    for (; at > 0 && (values[at - 1] as number) < value; at--) values[at] = values[at - 1] as number;
    values[at] = value;
  }
  return values[majoritySize(voters) - 1] as number;
}

function majoritySize(voters: readonly NodeId[]): number {
  return Math.floor(voters.length / 2) + 1;
}
