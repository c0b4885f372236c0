// Checks membership changes:
// - "A server always uses the latest configuration in its log" (§4.1), and all nodes agree on the members at
//   each index.
// - Voters change one step at a time through a joint configuration (§4.3), so consecutive quorums intersect.
// - A node id belongs to one data directory forever, and a join token admits one node.
// - A node votes only after catching up (§4.2.1), unless an operator promotes it.

import type { NodeId } from '../../../base/env.js';
import type { LogIndex, Term } from '../../../raft/types.js';
import { decodeMembers, type ClusterMembers, type MemberRole } from '../../../wire/commands/members.js';
import type { Violations } from '../violations.js';
import type { RaftObservation, RaftChecker } from './node-view.js';

interface ConfigurationEntry {
  readonly index: LogIndex;
  readonly payload: Uint8Array;
}

export class MembersChecker implements RaftChecker {
  private readonly violations: Violations;
  /** Every configuration entry seen in any log, by index and term. */
  private readonly configurationByEntryId = new Map<string, Uint8Array>();
  /** The committed configuration entries, ascending. */
  private readonly committedConfigurations: ConfigurationEntry[] = [];
  private lastCommittedIndex: LogIndex = 0;
  /** The latest committed membership; `undefined` if it has not changed since bootstrap. */
  latestMembers: ClusterMembers | undefined;
  private readonly instanceIdByNode = new Map<NodeId, string>();
  private readonly nodeByJoinTokenId = new Map<string, NodeId>();
  /** The index of the entry that added each node. */
  private readonly joinIndexByNode = new Map<NodeId, LogIndex>();
  /** Each node's durable index. */
  private readonly durableIndexByNode = new Map<NodeId, LogIndex>();
  private readonly manuallyPromotedNodes = new Set<NodeId>();

  constructor(violations: Violations) {
    this.violations = violations;
  }

  /** Whether the node's removal is committed. */
  isRemoved(nodeId: NodeId): boolean {
    return this.latestMembers?.removedIds.includes(nodeId) ?? false;
  }

  /** Records that an operator asked to promote the node immediately. */
  allowPromotion(nodeId: NodeId): void {
    this.manuallyPromotedNodes.add(nodeId);
  }

  observe(now: RaftObservation): void {
    this.durableIndexByNode.set(now.nodeId, now.durableIndex);
    for (let index = Math.max(2, now.appendedFrom); index <= now.lastIndex; index++) {
      const entry = now.raft.entry(index);
      if (entry?.kind !== 'configuration') continue;
      this.configurationByEntryId.set(formatEntryId(index, entry.term), entry.payload);
      if (now.role !== 'leader' || entry.term !== now.currentTerm) continue;
      this.checkPromotions(now.nodeId, index, decodeMembers(entry.payload));
      // A leader must commit an entry of its own term before it changes the membership. Otherwise two leaders
      // could commit disjoint configurations (raft-dev, July 2015).
      if (now.log.termAt(now.commitIndex) !== now.currentTerm)
        this.addViolation(
          now.nodeId,
          `changes the membership in entry ${index} before committing an entry of its own term`,
        );
    }
    this.checkActiveConfiguration(now);
    for (let index = this.lastCommittedIndex + 1; index <= now.commitIndex; index++) this.onFirstCommit(now, index);
    this.checkApplied(now);
  }

  private checkPromotions(leader: NodeId, index: LogIndex, { members }: ClusterMembers): void {
    for (const { nodeId, role } of members) {
      const joined = this.joinIndexByNode.get(nodeId);
      if (joined === undefined) this.joinIndexByNode.set(nodeId, index);
      else if (
        role === 'joining' &&
        !this.manuallyPromotedNodes.has(nodeId) &&
        (this.durableIndexByNode.get(nodeId) ?? 0) < joined
      ) {
        this.addViolation(
          leader,
          `promotes ${nodeId}, which has entries only up to ${this.durableIndexByNode.get(nodeId) ?? 0} but joined at entry ${joined}`,
        );
      }
    }
  }

  /** A node's configuration must be the latest configuration entry in its log. */
  private checkActiveConfiguration({ nodeId, raft, lastIndex, baseIndex, appendedFrom, log }: RaftObservation): void {
    const { configurationIndex } = raft;
    for (let index = Math.max(configurationIndex + 1, appendedFrom, 2); index <= lastIndex; index++) {
      if (raft.entry(index)?.kind !== 'configuration') continue;
      this.addViolation(
        nodeId,
        `uses the configuration of entry ${configurationIndex}, but entry ${index} has a newer one`,
      );
    }
    if (configurationIndex <= Math.max(1, baseIndex)) return;
    if (this.configurationByEntryId.has(formatEntryId(configurationIndex, log.termAt(configurationIndex) ?? 0))) return;
    this.addViolation(nodeId, `uses the configuration of entry ${configurationIndex}, which its log does not have`);
  }

  /** Called when the first node shows the entry as committed. */
  private onFirstCommit({ nodeId, log }: RaftObservation, index: LogIndex): void {
    this.lastCommittedIndex = index;
    const payload = this.configurationByEntryId.get(formatEntryId(index, log.termAt(index) ?? 0));
    if (payload === undefined) return;
    const next = decodeMembers(payload);
    if (this.latestMembers !== undefined && !isLegalSuccessor(this.latestMembers, next)) {
      this.addViolation(nodeId, `entry ${index} changes the voters without a valid joint configuration`);
    }
    this.checkIdentities(nodeId, next);
    this.committedConfigurations.push({ index, payload });
    this.latestMembers = next;
  }

  private checkIdentities(where: NodeId, { members, usedTokens }: ClusterMembers): void {
    for (const { nodeId, instanceId } of members) {
      const known = this.instanceIdByNode.get(nodeId);
      if (known === undefined) this.instanceIdByNode.set(nodeId, instanceId);
      else if (known !== instanceId) {
        this.violations.add('identity', where, `the id ${nodeId} is used by a second node`);
      }
    }
    for (const { tokenId, nodeId } of usedTokens) {
      const known = this.nodeByJoinTokenId.get(tokenId);
      if (known === undefined) this.nodeByJoinTokenId.set(tokenId, nodeId);
      else if (known !== nodeId) {
        this.violations.add('identity', where, `one join token admitted both ${known} and ${nodeId}`);
      }
    }
  }

  private checkApplied({ nodeId, stateMachine, raft }: RaftObservation): void {
    if (stateMachine === undefined || stateMachine.appliedIndex > this.lastCommittedIndex) return;
    const { appliedIndex, configuration } = stateMachine;
    // Search from the end, because most nodes have applied the latest configuration.
    let position = this.committedConfigurations.length - 1;
    while (position >= 0 && (this.committedConfigurations[position] as ConfigurationEntry).index > appliedIndex)
      position--;
    const expected = this.committedConfigurations[position];
    const isSame =
      configuration?.index === expected?.index &&
      (expected === undefined || Buffer.compare(expected.payload, configuration?.payload ?? emptyBytes) === 0);
    if (isSame || raft.appliedIndex < (expected?.index ?? 0)) return;
    const [here, there] = [configuration?.index ?? 1, expected?.index ?? 1];
    this.addViolation(
      nodeId,
      `as of entry ${appliedIndex} the applied configuration is from entry ${here}, expected entry ${there}`,
    );
  }

  private addViolation(where: NodeId, message: string): void {
    this.violations.add('members', where, message);
  }
}

const emptyBytes = new Uint8Array(0);

function formatEntryId(index: LogIndex, term: Term): string {
  return `${index}/${term}`;
}

/** Whether `next` is a legal successor: voters are added or removed only through a joint configuration. */
function isLegalSuccessor(before: ClusterMembers, next: ClusterMembers): boolean {
  const deciding = formatMemberIds(before, 'voter', 'joining');
  const isJoint = formatMemberIds(before, 'joining', 'leaving') !== '';
  // The entry that leaves a joint configuration must not start another change.
  if (isJoint && formatMemberIds(next, 'joining', 'leaving') !== '') return false;
  return formatMemberIds(next, 'voter', 'leaving') === deciding;
}

function formatMemberIds({ members }: ClusterMembers, ...roles: readonly MemberRole[]): string {
  const ids = members.filter(({ role }) => roles.includes(role)).map(({ nodeId }) => nodeId);
  return ids.sort().join();
}
