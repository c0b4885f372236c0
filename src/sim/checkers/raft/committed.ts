// Keeps one global record of the committed log and checks every node against it.
//
// Leader Completeness: "if a log entry is committed in a given term, then that entry will be present in the
// logs of the leaders for all higher-numbered terms." State Machine Safety: "if a server has applied a log
// entry at a given index to its state machine, no other server will ever apply a different log entry for the
// same index." (Figure 3.2)
//
// Commit rule: "only log entries from the leader's current term are committed by counting replicas" (§5.4.2),
// and a replica counts only once it is durable.

import type { NodeId } from '../../../base/env.js';
import type { Configuration, LogIndex, Term } from '../../../raft/types.js';
import { isMajority, wasRepairedSince, type RaftObservation, type RaftChecker, type RaftView } from './node-view.js';
import type { Violations } from '../violations.js';

interface CommittedEntry {
  /** Hash of the log up to and including the entry. */
  readonly logHash: number | undefined;
  readonly term: Term;
  /** The term of the node that first showed the entry as committed. */
  readonly committedInTerm: Term;
}

interface CommitProgress {
  commitIndex: LogIndex;
  configuration: Configuration;
  /** Each advance of a leader's commit index, with the configuration in effect at that step. */
  readonly commitAdvances: { readonly index: LogIndex; readonly configuration: Configuration }[];
}

export class CommittedChecker implements RaftChecker {
  private readonly violations: Violations;
  private readonly acknowledgedIndexFor: (nodeId: NodeId) => LogIndex;
  /** Each member's last observation. For a member that is down, it shows what its disk holds. */
  private readonly lastObservationByNode = new Map<NodeId, RaftObservation>();
  /** Position 0 stands for "before the first entry". */
  private readonly committedEntries: CommittedEntry[] = [{ logHash: 0, term: 0, committedInTerm: 0 }];
  /** The state hash after each entry, from the first node that applied it. */
  private readonly stateHashByIndex = new Map<LogIndex, string>();
  /**
   * For each member that was repaired after disk corruption and is still catching up, the commit index at the
   * time of the repair.
   */
  private readonly catchUpIndexByNode = new Map<NodeId, LogIndex>();
  /** Nodes whose state was altered by an injected fault and has not been rebuilt yet. */
  private readonly nodesWithAlteredState = new Set<NodeId>();
  /** What each node's Raft steps have committed since its last observation. */
  private readonly commitProgressByNode = new Map<NodeId, CommitProgress>();
  /** The last index at which each node's current state machine was compared. */
  private readonly lastCheckedIndexByNode = new Map<NodeId, LogIndex>();

  /** `acknowledgedIndexFor` returns the last index that a member acknowledged and has not replaced since. */
  constructor(violations: Violations, acknowledgedIndexFor: (nodeId: NodeId) => LogIndex) {
    this.violations = violations;
    this.acknowledgedIndexFor = acknowledgedIndexFor;
  }

  /** The last index that any node ever showed as committed. */
  get highestCommitIndex(): LogIndex {
    return this.committedEntries.length - 1;
  }

  /**
   * Starts a restored cluster's log after this entry of the original cluster. No node has the earlier
   * entries, except entry 1, which starts every log.
   */
  startRestoredLogAfter(index: LogIndex, term: Term): void {
    this.committedEntries[index] = { logHash: 0, term, committedInTerm: term };
  }

  /**
   * Whether reports of differing state hashes are expected. The flag is never reset, because such reports may
   * arrive late.
   */
  hasAlteredState = false;

  /** Records that an injected fault altered the node's state. */
  markStateAltered(nodeId: NodeId): void {
    this.nodesWithAlteredState.add(nodeId);
    this.hasAlteredState = true;
  }

  /** Records the initial state of a new replica. */
  onReplicaStarted(nodeId: NodeId, { commitIndex, configuration }: RaftView): void {
    this.commitProgressByNode.set(nodeId, { commitIndex, configuration, commitAdvances: [] });
  }

  /** Records the state after a Raft step. */
  onRaftStep(nodeId: NodeId, { role, commitIndex, configuration }: RaftView): void {
    const before = this.commitProgressByNode.get(nodeId);
    if (before === undefined) return;
    if (role === 'leader' && commitIndex > before.commitIndex)
      before.commitAdvances.push({ index: commitIndex, configuration: before.configuration });
    before.commitIndex = commitIndex;
    before.configuration = configuration;
  }

  /** Records that the node's disk was rolled back without its knowledge. */
  forgetNode(nodeId: NodeId): void {
    this.catchUpIndexByNode.delete(nodeId);
  }

  observe(now: RaftObservation, before: RaftObservation | undefined, earlier: RaftObservation | undefined): void {
    this.lastObservationByNode.set(now.nodeId, now);
    if (before === undefined && wasRepairedSince(now, earlier)) {
      this.catchUpIndexByNode.set(now.nodeId, this.highestCommitIndex);
      this.nodesWithAlteredState.delete(now.nodeId);
    }
    if (!now.isCatchingUp && this.catchUpIndexByNode.size > 0) this.checkCaughtUp(now);
    this.checkCommitRule(now, before);
    const seenThrough = Math.min(before?.commitIndex ?? 0, now.commitIndex);
    // "All entries that the snapshot covers are committed" (§5.1): a log begins after a committed entry.
    const from = Math.max(seenThrough + 1, now.log.baseIndex, 1);
    for (let index = from; index <= now.commitIndex; index++) this.checkCommitted(now, index);
    const tookOver = before?.role !== 'leader' || before.currentTerm !== now.currentTerm;
    if (now.role === 'leader' && tookOver) this.checkLeaderCompleteness(now);
    if (now.truncatedFrom !== undefined && before !== undefined && now.truncatedFrom <= before.commitIndex) {
      const message = `entries from ${now.truncatedFrom} on were removed, but the log was committed through ${before.commitIndex}`;
      this.violations.add('stateMachineSafety', now.nodeId, message);
    }
    this.checkApplied(now, before);
  }

  /**
   * A member that lost its disk may have helped to commit any entry committed by then, so it may vote again
   * only when all of those entries are durable on its disk.
   */
  private checkCaughtUp({ nodeId, durableIndex }: RaftObservation): void {
    const catchUpTargets = this.catchUpIndexByNode.get(nodeId);
    if (catchUpTargets === undefined) return;
    this.catchUpIndexByNode.delete(nodeId);
    if (durableIndex >= catchUpTargets) return;
    const message = `the node resumed voting after a repair, but its log is durable only up to ${durableIndex}, although entries up to ${catchUpTargets} were committed before the repair`;
    this.violations.add('durableAcknowledgement', nodeId, message);
  }

  private checkCommitRule(now: RaftObservation, before: RaftObservation | undefined): void {
    const decisions = this.commitProgressByNode.get(now.nodeId)?.commitAdvances.splice(0) ?? [
      { index: now.commitIndex, configuration: now.raft.configuration },
    ];
    if (before === undefined || now.role !== 'leader' || before.role !== 'leader') return;
    if (now.currentTerm !== before.currentTerm || now.commitIndex <= before.commitIndex) return;
    const term = now.log.termAt(now.commitIndex);
    if (term !== now.currentTerm) {
      const message = `the leader of term ${now.currentTerm} advanced its commit index to an entry of the earlier term ${term}`;
      this.violations.add('commitRule', now.nodeId, message);
    }
    for (const { index, configuration } of decisions) {
      const isHeld = (nodeId: NodeId): boolean => this.hasDurableEntry(nodeId, now, index);
      if (isMajority(configuration, isHeld)) continue;
      const { voters, outgoingVoters = [] } = configuration;
      const holders = [...new Set([...voters, ...outgoingVoters])].filter(isHeld);
      this.violations.add(
        'durableCommit',
        now.nodeId,
        `entry ${index} was committed, but is durable only on ${holders.join(', ')}, which is not a majority`,
      );
    }
  }

  /** Whether the leader's entry at the index is on the disk of that member. */
  private hasDurableEntry(nodeId: NodeId, leader: RaftObservation, index: LogIndex): boolean {
    const seen = this.lastObservationByNode.get(nodeId);
    // A member that crashed right after acknowledging was not observed again. The acknowledgement is verified
    // when it restarts.
    const durableIndex = Math.max(seen?.durableIndex ?? 0, this.acknowledgedIndexFor(nodeId));
    if (seen === undefined || durableIndex < index) return false;
    // The entry was compacted before it was observed, so it was committed; `checkCommitted` compares it.
    if (index < seen.log.baseIndex) return true;
    return seen.log.hashAt(index) === leader.log.hashAt(index);
  }

  private checkCommitted(now: RaftObservation, index: LogIndex): void {
    const logHash = now.log.hashAt(index);
    const term = now.log.termAt(index) ?? 0;
    const known = this.committedEntries[index];
    if (index > this.committedEntries.length || (known === undefined && index === now.log.baseIndex)) {
      const message = `the log is compacted through entry ${index}, but only ${this.highestCommitIndex} entries are committed`;
      this.violations.add('stateMachineSafety', now.nodeId, message);
    } else if (known === undefined) {
      this.committedEntries[index] = { logHash, term, committedInTerm: now.currentTerm };
    } else if (known.logHash !== logHash || known.term !== term) {
      const message = `entry ${index} is committed with term ${term} on this node, but with term ${known.term} on another`;
      this.violations.add('stateMachineSafety', now.nodeId, message);
    }
  }

  private checkLeaderCompleteness(now: RaftObservation): void {
    let index = this.highestCommitIndex;
    // A leader may learn of its election late, so entries that were committed in its own term or a later one
    // may be missing from its log. Skip those entries.
    while (index > 0 && (this.committedEntries[index]?.committedInTerm ?? 0) >= now.currentTerm) index--;
    // The log's base entry was already compared when the replica started.
    if (index < now.log.baseIndex) return;
    if (now.log.hashAt(index) === this.committedEntries[index]?.logHash) return;
    const message = `the new leader of term ${now.currentTerm} lacks committed entries up to ${index}`;
    this.violations.add('leaderCompleteness', now.nodeId, message);
  }

  private checkApplied(now: RaftObservation, before: RaftObservation | undefined): void {
    const { stateMachine } = now;
    if (stateMachine === undefined || this.nodesWithAlteredState.has(now.nodeId)) return;
    const last = stateMachine.appliedIndex;
    const first = before?.stateMachine === stateMachine ? (this.lastCheckedIndexByNode.get(now.nodeId) ?? 0) + 1 : 1;
    for (let index = Math.max(first, last - 1_000, 1); index <= last; index++) {
      const hash = stateMachine.stateHashAt(index);
      if (hash === undefined) continue;
      const known = this.stateHashByIndex.get(index);
      if (known === undefined) this.stateHashByIndex.set(index, hash);
      else if (known !== hash) {
        const message = `the state hash after entry ${index} is ${hash} on this node, but ${known} on another`;
        this.violations.add('stateMachineSafety', now.nodeId, message);
      }
    }
    this.lastCheckedIndexByNode.set(now.nodeId, last);
  }
}
