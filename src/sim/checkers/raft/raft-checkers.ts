// Runs all of the simulator's Raft checkers with one call per event. Most events change nothing relevant, so
// a fast path detects that with a few comparisons and no allocation.

import type { NodeId } from '../../../base/env.js';
import type { Input, Output } from '../../../raft/io.js';
import type { Message } from '../../../raft/messages.js';
import type { LogIndex, Term } from '../../../raft/types.js';
import { InFlightLimitChecker, type InFlightLimits } from '../clients/in-flight-limits.js';
import { CommittedChecker } from './committed.js';
import { DurableLogChecker } from './durable-log.js';
import { DurableVoteChecker } from './durable-votes.js';
import { ElectionChecker } from './election.js';
import { FormatLevelChecker } from './format-levels.js';
import { LogChecker } from './log.js';
import { MembersChecker } from './members.js';
import { MonotonicChecker } from '../clients/monotonic.js';
import {
  ShadowLog,
  type RaftObservation,
  type RaftChecker,
  type RaftView,
  type StateMachineView,
} from './node-view.js';
import { DurableAckChecker } from './durable-acks.js';
import { QuorumContactChecker } from './quorum-contact.js';
import { ReadIndexChecker } from './read-index.js';
import type { Violations } from '../violations.js';
import { VoteCountChecker } from './vote-count.js';

interface TrackedNode {
  readonly incarnation: number;
  readonly log: ShadowLog;
  lastObservation: RaftObservation | undefined;
  lastLogTerm: number | undefined;
  stateAppliedIndex: number;
  /** The last observation of the incarnation before. */
  readonly preRestartObservation: RaftObservation | undefined;
}

/** The configured limits that Raft must respect. */
export interface CheckedLimits {
  readonly inFlight: InFlightLimits;
  readonly electionTimeoutMsMax: number;
}

export class RaftCheckers {
  readonly electionChecker: ElectionChecker;
  readonly logChecker: LogChecker;
  readonly committedChecker: CommittedChecker;
  readonly formatLevelChecker: FormatLevelChecker;
  readonly membersChecker: MembersChecker;
  private readonly durableAckChecker: DurableAckChecker;
  private readonly durableVoteChecker: DurableVoteChecker;
  private readonly durableLogChecker: DurableLogChecker;
  private readonly voteCountChecker: VoteCountChecker;
  private readonly readIndexChecker: ReadIndexChecker;
  private readonly quorumContactChecker: QuorumContactChecker;
  private readonly checkers: readonly RaftChecker[];
  private readonly trackedNodeById = new Map<NodeId, TrackedNode>();
  private readonly repairCountByNode = new Map<NodeId, number>();

  constructor(violations: Violations, limits: CheckedLimits) {
    this.durableVoteChecker = new DurableVoteChecker(violations);
    this.durableLogChecker = new DurableLogChecker(violations);
    this.voteCountChecker = new VoteCountChecker(violations);
    this.electionChecker = new ElectionChecker(violations);
    this.logChecker = new LogChecker(violations);
    this.durableAckChecker = new DurableAckChecker(violations);
    this.committedChecker = new CommittedChecker(violations, (nodeId) =>
      this.durableAckChecker.acknowledgedIndexFor(nodeId),
    );
    this.formatLevelChecker = new FormatLevelChecker(violations);
    this.membersChecker = new MembersChecker(violations);
    this.quorumContactChecker = new QuorumContactChecker(violations, limits.electionTimeoutMsMax);
    this.readIndexChecker = new ReadIndexChecker(violations, () => this.committedChecker.highestCommitIndex);
    this.checkers = [
      new MonotonicChecker(violations),
      this.electionChecker,
      this.voteCountChecker,
      this.logChecker,
      this.committedChecker,
      this.durableAckChecker,
      this.formatLevelChecker,
      this.membersChecker,
      new InFlightLimitChecker(violations, limits.inFlight),
    ];
  }

  /** Starts a restored cluster's log after an entry that no node has. */
  startRestoredLogAfter(index: LogIndex, term: Term): void {
    this.logChecker.startRestoredLogAfter(index, term);
    this.committedChecker.startRestoredLogAfter(index, term);
  }

  /**
   * Checks a node after one of its events. See `RaftObservation` for `incarnation`. Returns the new and previous
   * observations, or `undefined` if nothing changed.
   */
  observe(
    nodeId: NodeId,
    incarnation: number,
    raft: RaftView,
    stateMachine: StateMachineView | undefined,
  ): { readonly now: RaftObservation; readonly before: RaftObservation | undefined } | undefined {
    const watched = this.trackNode(nodeId, incarnation, raft);
    if (watched.lastObservation !== undefined && isUnchanged(watched, raft, stateMachine)) return undefined;
    const { truncatedFrom, appendedFrom } = watched.log.update(raft, (index, term) =>
      this.logChecker.hashAt(index, term),
    );
    // Built field by field: this runs several times per entry, and spreading costs five times as much.
    const now: RaftObservation = {
      nodeId,
      incarnation,
      role: raft.role,
      currentTerm: raft.currentTerm,
      votedFor: raft.votedFor,
      commitIndex: raft.commitIndex,
      appliedIndex: raft.appliedIndex,
      durableAppliedIndex: stateMachine?.durableAppliedIndex ?? 0,
      formatLevel: stateMachine?.formatLevel ?? 0,
      baseIndex: raft.baseIndex,
      lastIndex: raft.lastIndex,
      durableIndex: raft.durableIndex,
      isCatchingUp: raft.isCatchingUp,
      startedRepairCount: this.repairCountByNode.get(nodeId) ?? 0,
      log: watched.log,
      truncatedFrom,
      appendedFrom,
      stateMachine,
      raft,
    };
    const before = watched.lastObservation;
    watched.lastObservation = now;
    watched.lastLogTerm = raft.termAt(raft.lastIndex);
    watched.stateAppliedIndex = stateMachine?.appliedIndex ?? 0;
    for (const checker of this.checkers)
      checker.observe(now, before, before === undefined ? watched.preRestartObservation : undefined);
    return { now, before };
  }

  /**
   * Checks an outgoing message against the sender's last observed state. `isCutShort` means that the sender
   * crashed during the event that produced the message, so that state is from before the event.
   */
  onMessageSent(message: Message, isCutShort = false): void {
    const node = this.trackedNodeById.get(message.from)?.lastObservation;
    if (node !== undefined) this.durableAckChecker.onMessageSent(message, node, isCutShort);
    if (!isCutShort) this.durableVoteChecker.onMessageSent(message);
  }

  /** Records that a node is about to repair its corrupt disk. It does not run Raft at that time. */
  onRepairStarted(nodeId: NodeId): void {
    this.repairCountByNode.set(nodeId, (this.repairCountByNode.get(nodeId) ?? 0) + 1);
  }

  /** Records the initial state of a new replica. Its steps are then reported through `onRaftStep`. */
  onReplicaStarted(nodeId: NodeId, raft: RaftView): void {
    this.durableVoteChecker.onReplicaStarted(nodeId, raft.currentTerm, raft.votedFor);
    this.durableLogChecker.onReplicaStarted(nodeId, raft);
    this.voteCountChecker.onReplicaStarted(nodeId);
    this.committedChecker.onReplicaStarted(nodeId, raft);
    this.quorumContactChecker.onReplicaStarted(nodeId);
    this.readIndexChecker.onReplicaStarted(nodeId);
  }

  /** Checks one Raft step; `raft` is the state after it. */
  onRaftStep(nodeId: NodeId, input: Input, output: Output, raft: RaftView): void {
    this.durableVoteChecker.onRaftStep(nodeId, input, output);
    this.durableLogChecker.onRaftStep(nodeId, input, output);
    this.voteCountChecker.onRaftStep(nodeId, input);
    this.committedChecker.onRaftStep(nodeId, raft);
    this.quorumContactChecker.onRaftStep(nodeId, input, raft);
    this.readIndexChecker.onRaftStep(nodeId, input, output);
  }

  /**
   * Discards the node's votes and acknowledgements after an injected disk rollback, which it cannot detect.
   */
  forgetNode(nodeId: NodeId): void {
    this.trackedNodeById.delete(nodeId);
    this.durableAckChecker.forgetNode(nodeId);
    this.committedChecker.forgetNode(nodeId);
  }

  private trackNode(nodeId: NodeId, incarnation: number, { baseIndex, baseTerm }: RaftView): TrackedNode {
    const known = this.trackedNodeById.get(nodeId);
    if (known?.incarnation === incarnation) return known;
    const baseHash = baseIndex === 0 ? 0 : this.logChecker.hashAt(baseIndex, baseTerm);
    const fresh: TrackedNode = {
      incarnation,
      log: new ShadowLog(baseIndex, baseTerm, baseHash),
      lastObservation: undefined,
      lastLogTerm: 0,
      stateAppliedIndex: 0,
      preRestartObservation: known?.lastObservation ?? known?.preRestartObservation,
    };
    this.trackedNodeById.set(nodeId, fresh);
    return fresh;
  }
}

function isUnchanged(watched: TrackedNode, raft: RaftView, stateMachine: StateMachineView | undefined): boolean {
  const last = watched.lastObservation as RaftObservation;
  return (
    last.role === raft.role &&
    last.currentTerm === raft.currentTerm &&
    last.votedFor === raft.votedFor &&
    last.commitIndex === raft.commitIndex &&
    last.appliedIndex === raft.appliedIndex &&
    last.baseIndex === raft.baseIndex &&
    last.isCatchingUp === raft.isCatchingUp &&
    last.lastIndex === raft.lastIndex &&
    last.durableIndex === raft.durableIndex &&
    watched.lastLogTerm === raft.termAt(raft.lastIndex) &&
    watched.stateAppliedIndex === (stateMachine?.appliedIndex ?? 0)
  );
}
