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
import { LogMirror, type Observation, type RaftChecker, type RaftView, type StateMachineView } from './node-view.js';
import { DurableAckChecker } from './durable-acks.js';
import { QuorumContactChecker } from './quorum-contact.js';
import { ReadIndexChecker } from './read-index.js';
import type { Violations } from '../violations.js';
import { VoteCountChecker } from './vote-count.js';

interface WatchedNode {
  readonly incarnation: number;
  readonly log: LogMirror;
  lastObservation: Observation | undefined;
  lastTerm: number | undefined;
  stateAppliedIndex: number;
  /** The last observation of the incarnation before. */
  readonly preRestartObservation: Observation | undefined;
}

/** The configured limits that Raft must respect. */
export interface CheckedLimits {
  readonly inFlight: InFlightLimits;
  readonly electionTimeoutMsMax: number;
}

export class RaftCheckers {
  readonly elections: ElectionChecker;
  readonly logs: LogChecker;
  readonly committed: CommittedChecker;
  readonly formatLevels: FormatLevelChecker;
  readonly members: MembersChecker;
  private readonly durableAcks: DurableAckChecker;
  private readonly durableVotes: DurableVoteChecker;
  private readonly durableLogs: DurableLogChecker;
  private readonly voteCounts: VoteCountChecker;
  private readonly readIndexes: ReadIndexChecker;
  private readonly quorumContacts: QuorumContactChecker;
  private readonly checkers: readonly RaftChecker[];
  private readonly watchedNodes = new Map<NodeId, WatchedNode>();
  private readonly repairsBegun = new Map<NodeId, number>();

  constructor(violations: Violations, limits: CheckedLimits) {
    this.durableVotes = new DurableVoteChecker(violations);
    this.durableLogs = new DurableLogChecker(violations);
    this.voteCounts = new VoteCountChecker(violations);
    this.elections = new ElectionChecker(violations);
    this.logs = new LogChecker(violations);
    this.durableAcks = new DurableAckChecker(violations);
    this.committed = new CommittedChecker(violations, (nodeId) => this.durableAcks.acknowledgedIndexFor(nodeId));
    this.formatLevels = new FormatLevelChecker(violations);
    this.members = new MembersChecker(violations);
    this.quorumContacts = new QuorumContactChecker(violations, limits.electionTimeoutMsMax);
    this.readIndexes = new ReadIndexChecker(violations, () => this.committed.lastIndex);
    this.checkers = [
      new MonotonicChecker(violations),
      this.elections,
      this.voteCounts,
      this.logs,
      this.committed,
      this.durableAcks,
      this.formatLevels,
      this.members,
      new InFlightLimitChecker(violations, limits.inFlight),
    ];
  }

  /** Starts a restored cluster's log after an entry that no node has. */
  startRestoredLogAfter(index: LogIndex, term: Term): void {
    this.logs.startRestoredLogAfter(index, term);
    this.committed.startRestoredLogAfter(index, term);
  }

  /**
   * Checks a node after one of its events. See `Observation` for `incarnation`. Returns the new and previous
   * observations, or `undefined` if nothing changed.
   */
  observe(
    nodeId: NodeId,
    incarnation: number,
    raft: RaftView,
    stateMachine: StateMachineView | undefined,
  ): { readonly now: Observation; readonly before: Observation | undefined } | undefined {
    const watched = this.watch(nodeId, incarnation, raft);
    if (watched.lastObservation !== undefined && isUnchanged(watched, raft, stateMachine)) return undefined;
    const { truncatedFrom, appendedFrom } = watched.log.update(raft, (index, term) => this.logs.hashAt(index, term));
    // Built field by field: this runs several times per entry, and spreading costs five times as much.
    const now: Observation = {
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
      repairsBegun: this.repairsBegun.get(nodeId) ?? 0,
      log: watched.log,
      truncatedFrom,
      appendedFrom,
      stateMachine,
      raft,
    };
    const before = watched.lastObservation;
    watched.lastObservation = now;
    watched.lastTerm = raft.termAt(raft.lastIndex);
    watched.stateAppliedIndex = stateMachine?.appliedIndex ?? 0;
    for (const checker of this.checkers)
      checker.observe(now, before, before === undefined ? watched.preRestartObservation : undefined);
    return { now, before };
  }

  /**
   * Checks an outgoing message against the sender's last observed state. `isCutShort` means that the sender
   * crashed during the event that produced the message, so that state is from before the event.
   */
  sent(message: Message, isCutShort = false): void {
    const node = this.watchedNodes.get(message.from)?.lastObservation;
    if (node !== undefined) this.durableAcks.sent(message, node, isCutShort);
    if (!isCutShort) this.durableVotes.sent(message);
  }

  /** Records that a node is about to repair its corrupt disk. It does not run Raft at that time. */
  repairBegins(nodeId: NodeId): void {
    this.repairsBegun.set(nodeId, (this.repairsBegun.get(nodeId) ?? 0) + 1);
  }

  /** Records the initial state of a new replica. Its steps are then reported through `onRaftStep`. */
  replicaStarted(nodeId: NodeId, raft: RaftView): void {
    this.durableVotes.replicaStarted(nodeId, raft.currentTerm, raft.votedFor);
    this.durableLogs.replicaStarted(nodeId, raft);
    this.voteCounts.replicaStarted(nodeId);
    this.committed.replicaStarted(nodeId, raft);
    this.quorumContacts.replicaStarted(nodeId);
    this.readIndexes.replicaStarted(nodeId);
  }

  /** Checks one Raft step; `raft` is the state after it. */
  onRaftStep(nodeId: NodeId, input: Input, output: Output, raft: RaftView): void {
    this.durableVotes.onRaftStep(nodeId, input, output);
    this.durableLogs.onRaftStep(nodeId, input, output);
    this.voteCounts.onRaftStep(nodeId, input);
    this.committed.onRaftStep(nodeId, raft);
    this.quorumContacts.onRaftStep(nodeId, input, raft);
    this.readIndexes.onRaftStep(nodeId, input, output);
  }

  /**
   * Discards the node's votes and acknowledgements after an injected disk rollback, which it cannot detect.
   */
  forget(nodeId: NodeId): void {
    this.watchedNodes.delete(nodeId);
    this.durableAcks.forget(nodeId);
    this.committed.forget(nodeId);
  }

  private watch(nodeId: NodeId, incarnation: number, { baseIndex, baseTerm }: RaftView): WatchedNode {
    const known = this.watchedNodes.get(nodeId);
    if (known?.incarnation === incarnation) return known;
    const baseHash = baseIndex === 0 ? 0 : this.logs.hashAt(baseIndex, baseTerm);
    const fresh: WatchedNode = {
      incarnation,
      log: new LogMirror(baseIndex, baseTerm, baseHash),
      lastObservation: undefined,
      lastTerm: 0,
      stateAppliedIndex: 0,
      preRestartObservation: known?.lastObservation ?? known?.preRestartObservation,
    };
    this.watchedNodes.set(nodeId, fresh);
    return fresh;
  }
}

function isUnchanged(watched: WatchedNode, raft: RaftView, stateMachine: StateMachineView | undefined): boolean {
  const last = watched.lastObservation as Observation;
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
    watched.lastTerm === raft.termAt(raft.lastIndex) &&
    watched.stateAppliedIndex === (stateMachine?.appliedIndex ?? 0)
  );
}
