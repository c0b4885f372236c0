// Counts the coverage points defined in coverage.ts. They are derived from node events, Raft inputs and outputs,
// and outgoing frames, so the code under test needs no hooks.

import { assertNever } from '../../base/assert.js';
import type { Input, Output } from '../../raft/io.js';
import type { Raft } from '../../raft/raft.js';
import type { NodeEventByKind, NodeEvent, NodeEventKind } from '../../server/events.js';
import type { PeerFrame } from '../../wire/peers/frames.js';
import type { CoveragePointName } from './coverage.js';

/** Maps each node event to its coverage point, or to a function if that depends on the event's fields. */
const coveragePointByEvent: {
  readonly [K in NodeEventKind]?: CoveragePointName | ((event: NodeEventByKind<K>) => CoveragePointName | undefined);
} = {
  tornTailCut: 'torn tails',
  damageFound: 'corruption detected',
  repairBegins: 'member rebuilt',
  votesAgain: 'member votes again',
  termRefused: 'term refused',
  membersChanged: 'members changed',
  memberChangeRefused: 'member change refused',
  formatRaised: 'format level raised',
  formatRaiseRefused: 'format level not raised',
  snapshotArrived: 'snapshot arrived',
  snapshotInstalled: 'snapshot installed',
  stagingRemoved: ({ why }) => (why === 'unneeded' ? 'snapshot not needed' : undefined),
  snapshotOfferUnneeded: 'snapshot not needed',
  snapshotUnneeded: 'snapshot not needed',
  readsSpread: 'reads routed to a follower',
  readsReturned: ({ isLeaderBusy }) =>
    isLeaderBusy ? 'reads taken from a faulty follower' : 'reads returned to the leader',
  writesHeldBack: ({ cause }) => (cause === 'gc' ? 'writes held for deletions' : 'writes held for followers'),
  applyBacklogFull: 'follower refused entries',
  outageCounted: 'outage counted',
  renewedBeforeApply: 'renewed before it was applied',
  watchFellBehind: 'watch fell behind',
  historyTold: ({ watches }) => (watches > 1 ? 'history told to several watches' : undefined),
};

function coveragePointFor(event: NodeEvent): CoveragePointName | undefined {
  const point = coveragePointByEvent[event.kind] as
    CoveragePointName | ((event: NodeEvent) => CoveragePointName | undefined) | undefined;
  return typeof point === 'function' ? point(event) : point;
}

export class CoverageCounter {
  private readonly countCoverage: (point: CoveragePointName) => void;
  /** The last node that sent each node a snapshot. */
  private readonly lastSnapshotSenderByNode = new Map<string, string>();

  constructor(countCoverage: (point: CoveragePointName) => void) {
    this.countCoverage = countCoverage;
  }

  /** Handles a node event. `raft` is the node's Raft instance, if it has one. */
  onEvent(event: NodeEvent, raft: Raft | undefined): void {
    const point = coveragePointFor(event);
    if (point !== undefined) this.countCoverage(point);
    if (event.kind === 'handsOverForPriority') this.countCoverage('transfer for a priority');
    if (event.kind === 'historyTold' && event.caughtUp > 0) this.countCoverage('watch caught up');
    if (event.kind !== 'snapshotInstalling' || raft === undefined) return;
    if (raft.lastIndex > raft.commitIndex) this.countCoverage('snapshot over an uncommitted tail');
  }

  /** Handles a frame sent from `from` to `to`. */
  onFrameSent(from: string, to: string, frame: PeerFrame): void {
    switch (frame.kind) {
      case 'snapshotOffer':
        this.countCoverage('snapshot offered');
        return;
      case 'snapshotCursor': {
        const before = this.lastSnapshotSenderByNode.get(from);
        this.lastSnapshotSenderByNode.set(from, to);
        if (frame.revision === 0) return;
        this.countCoverage('snapshot goes on after a break');
        if (before !== undefined && before !== to) this.countCoverage('snapshot goes on from another sender');
        return;
      }
      case 'relayRequests':
      case 'relayResponses':
      case 'etcdEndpoint':
      case 'spaceReport':
      case 'writeLimit':
      case 'outage':
      case 'ping':
      case 'priority':
      case 'stateHash':
      case 'storeProbe':
      case 'condition':
      case 'hello':
      case 'refusal':
      case 'proof':
      case 'bootstrap':
      case 'raft':
      case 'snapshotChunk':
      case 'snapshotResult':
        return;
      default:
        assertNever(frame);
    }
  }

  /** Handles a Raft step. `before` has the role and commit index before it. */
  onRaftStep(raft: Raft, before: { role: Raft['role']; commitIndex: number }, input: Input, output: Output): void {
    switch (input.kind) {
      case 'timeout':
        if (before.role === 'leader' && raft.role !== 'leader') this.countCoverage('leader steps down by itself');
        break;
      case 'truncatePrefix':
        this.countCoverage('log cut');
        break;
      case 'transferLeadership':
        if (before.role === 'leader') this.countCoverage('leadership handed over');
        break;
      case 'readIndex':
        if (raft.role === 'leader' && raft.termAt(raft.commitIndex) !== raft.currentTerm) {
          this.countCoverage('read waits for a commit in its own term');
        }
        break;
      case 'message':
        this.countResponses(raft, before.role, input.message.kind, output);
        break;
      case 'propose':
      case 'persisted':
      case 'walWriteDelayed':
      case 'applied':
      case 'entriesRead':
      case 'peerApplied':
      case 'unfitSuccessors':
      case 'peerAwaitsCommits':
      case 'voterTiming':
      case 'peerDown':
      case 'peerUp':
      case 'snapshotEnded':
      case 'peerReset':
      case 'caughtUp':
        break;
      default:
        assertNever(input);
    }
    const stepsDown = before.role === 'leader' && raft.role !== 'leader';
    if (stepsDown && !raft.configuration.voters.includes(raft.nodeId)) this.countCoverage('removed while it led');
    if (output.entryReadRequests.length > 0) this.countCoverage('entries read back from the log');
    if (before.role !== 'leader' || raft.role !== 'leader' || raft.commitIndex === before.commitIndex) return;
    if ((raft.termAt(before.commitIndex + 1) ?? raft.currentTerm) < raft.currentTerm) {
      this.countCoverage('entries of earlier terms committed by a later one');
    }
  }

  private countResponses(raft: Raft, roleBefore: Raft['role'], kind: string, output: Output): void {
    if (kind === 'requestVoteResult' && roleBefore === 'candidate' && raft.role === 'follower') {
      this.countCoverage('election lost');
    }
    if (kind !== 'requestVote' && kind !== 'preVote' && kind !== 'appendEntries') return;
    for (const message of output.messages) {
      if (message.kind === 'appendEntriesResult' && !message.success) this.countCoverage('append refused by log');
      if (message.kind === 'preVoteResult' && !message.voteGranted && raft.leaderId !== undefined) {
        this.countCoverage('pre-vote refused, leader alive');
      }
      const isRejection = message.kind === 'requestVoteResult' && !message.voteGranted;
      const hasVote = raft.votedFor === undefined || raft.votedFor === message.to;
      if (isRejection && hasVote) this.countCoverage('vote refused by log');
    }
  }
}
