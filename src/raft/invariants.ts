// Checks the invariants of a single member after each step, in tests and the simulator but not in production.
// It never modifies the member. Cluster-wide properties (Election Safety, Log Matching) are checked by the
// callers that see all members. Source: Figure 3.2; modeled on LogCabin's RaftConsensusInvariants.

import { assert } from '../base/assert.js';
import { isMember } from './quorum.js';
import type { PeerProgress, Raft } from './raft.js';
import type { LogIndex, NodeId, Term } from './types.js';

/** A member's scalar state at one point in time. The log is not copied; it is read from the live member. */
export interface CapturedRaftState {
  readonly raft: Raft;
  readonly role: Raft['role'];
  readonly currentTerm: Term;
  readonly votedFor: NodeId | undefined;
  readonly leaderId: NodeId | undefined;
  readonly isCatchingUp: boolean;
  readonly baseIndex: LogIndex;
  readonly baseTerm: Term;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  readonly durableIndex: LogIndex;
  readonly commitIndex: LogIndex;
  readonly commitTerm: Term | undefined;
  readonly applyingIndex: LogIndex;
  readonly appliedIndex: LogIndex;
  readonly appliedTerm: Term | undefined;
  readonly progress: readonly PeerProgress[];
}

/** Captures the state that `checkInvariants` compares. */
export function captureState(raft: Raft): CapturedRaftState {
  return {
    raft,
    role: raft.role,
    currentTerm: raft.currentTerm,
    votedFor: raft.votedFor,
    leaderId: raft.leaderId,
    isCatchingUp: raft.isCatchingUp,
    baseIndex: raft.baseIndex,
    baseTerm: raft.baseTerm,
    lastIndex: raft.lastIndex,
    lastTerm: raft.lastTerm,
    durableIndex: raft.durableIndex,
    commitIndex: raft.commitIndex,
    commitTerm: raft.termAt(raft.commitIndex),
    applyingIndex: raft.applyingIndex,
    appliedIndex: raft.appliedIndex,
    appliedTerm: raft.termAt(raft.appliedIndex),
    progress: raft.progress(),
  };
}

/**
 * Throws `AssertionError` if no legal step leads from `before` to `after`, which must be the member's current
 * state.
 */
export function checkInvariants(before: CapturedRaftState, after: CapturedRaftState): void {
  checkState(after);
  checkLogEnds(after);
  if (after.role === 'leader') checkLeader(after);
  checkStateTransition(before, after);
  checkLogBaseChange(before, after);
  if (before.role === 'leader' && before.currentTerm === after.currentTerm) checkLeaderChange(before, after);
}

function checkState(now: CapturedRaftState): void {
  assertInvariant(now, now.appliedIndex <= now.applyingIndex, 'appliedIndex must not exceed applyingIndex');
  assertInvariant(now, now.applyingIndex <= now.commitIndex, 'entries handed to the state machine must be committed');
  assertInvariant(
    now,
    now.applyingIndex <= now.durableIndex,
    'entries handed to the state machine must be durable on this node',
  );
  assertInvariant(now, now.commitIndex <= now.lastIndex, 'commitIndex must not exceed the last log index');
  assertInvariant(now, now.durableIndex <= now.lastIndex, 'durableIndex must not exceed the last log index');
  assertInvariant(now, now.lastTerm <= now.currentTerm, 'no log entry may have a term above currentTerm');
  assertInvariant(now, Number.isFinite(now.raft.deadlineMs), 'a next timeout must always be scheduled');
  const follows = now.role === 'follower';
  assertInvariant(now, !now.isCatchingUp || follows, 'a member that is recovering from corruption must not campaign');
  const campaigns = now.role === 'candidate' || now.role === 'leader';
  assertInvariant(
    now,
    !campaigns || now.votedFor === now.raft.nodeId,
    'a candidate or leader must have voted for itself',
  );
}

/** Checks the log only at its ends and at the applied and commit indexes. A full scan would be too slow. */
function checkLogEnds(now: CapturedRaftState): void {
  const { raft, baseIndex, baseTerm, lastIndex } = now;
  assertInvariant(now, baseIndex <= now.appliedIndex, 'the log must not be compacted beyond appliedIndex');
  assertInvariant(now, baseIndex <= now.durableIndex, 'the log must not be compacted beyond durableIndex');
  assertInvariant(now, raft.termAt(baseIndex) === baseTerm, 'the term at baseIndex must be known');
  assertInvariant(now, raft.termAt(lastIndex) === now.lastTerm, 'lastTerm must be the term of the last entry');
  assertInvariant(
    now,
    raft.termAt(baseIndex - 1) === undefined,
    'the log must have no terms for indexes below baseIndex',
  );
  let previous = baseTerm;
  for (const index of [baseIndex + 1, now.appliedIndex, now.commitIndex, lastIndex]) {
    if (index > lastIndex || index <= baseIndex) continue;
    const term = raft.termAt(index);
    assertInvariant(
      now,
      term !== undefined && term >= previous,
      `entry ${index} must have a term at least as high as earlier entries`,
    );
    previous = term ?? previous;
  }
}

function checkLeader(now: CapturedRaftState): void {
  assertInvariant(now, now.leaderId === now.raft.nodeId, "a leader's leaderId must be its own ID");
  for (const { peer, mode, matchIndex, nextIndex, inFlightMessages } of now.progress) {
    checkPeer(now, matchIndex >= 0 && matchIndex < nextIndex, '0 <= matchIndex < nextIndex', peer);
    checkPeer(now, nextIndex <= now.lastIndex + 1, 'nextIndex must not exceed the last log index plus one', peer);
    const sendsAhead = mode === 'replicate';
    checkPeer(now, sendsAhead || inFlightMessages === 0, 'entries may be pipelined only in replicate mode', peer);
    const isInLog = nextIndex > now.baseIndex;
    checkPeer(
      now,
      isInLog === (mode !== 'snapshot'),
      'a follower must be in snapshot mode if and only if its nextIndex was compacted',
      peer,
    );
  }
}

function checkStateTransition(before: CapturedRaftState, after: CapturedRaftState): void {
  assertInvariant(after, before.raft === after.raft, 'both state snapshots must belong to the same member');
  // "latest term server has seen (…increases monotonically)"; "index of highest log entry known to be
  // committed (…increases monotonically)"; "…applied to state machine (…increases monotonically)" (Figure 2).
  assertInvariant(after, after.currentTerm >= before.currentTerm, 'currentTerm must not decrease');
  assertInvariant(after, after.commitIndex >= before.commitIndex, 'commitIndex must not decrease');
  assertInvariant(
    after,
    after.applyingIndex >= before.applyingIndex,
    'no entry may be handed to the state machine twice',
  );
  assertInvariant(after, after.appliedIndex >= before.appliedIndex, 'appliedIndex must not decrease');
  const committedTerm = after.raft.termAt(before.commitIndex);
  assertInvariant(after, committedTerm === before.commitTerm, 'a committed entry must not be replaced');
  if (after.currentTerm === before.currentTerm) {
    const isVoteFree = !after.isCatchingUp || after.votedFor === before.votedFor;
    assertInvariant(after, isVoteFree, 'a member that is recovering from corruption must not vote');
    const keepsVote = before.votedFor === undefined || after.votedFor === before.votedFor;
    assertInvariant(after, keepsVote, 'votedFor may change only when the term changes');
    const keepsLeader =
      before.leaderId === undefined || after.leaderId === undefined || after.leaderId === before.leaderId;
    assertInvariant(after, keepsLeader, 'the leader of a term must not change');
    assertInvariant(
      after,
      before.role === 'leader' || after.role !== 'leader' || before.role === 'candidate',
      'only a candidate may become leader',
    );
  } else {
    const isVoteFree = !after.isCatchingUp || after.votedFor === undefined;
    assertInvariant(after, isVoteFree, 'a member that is recovering from corruption must not vote in a new term');
    assertInvariant(after, after.role !== 'leader', 'a leader must have been a candidate in the same term');
  }
}

function checkLogBaseChange(before: CapturedRaftState, after: CapturedRaftState): void {
  assertInvariant(after, before.isCatchingUp || !after.isCatchingUp, 'a running member must not lose its log');
  assertInvariant(after, after.baseIndex >= before.baseIndex, 'baseIndex must not decrease');
  const known = [
    [before.baseIndex, before.baseTerm],
    [before.appliedIndex, before.appliedTerm],
  ] as const;
  for (const [index, term] of known) {
    if (after.baseIndex === index)
      assertInvariant(after, after.baseTerm === term, 'compaction must preserve the term at baseIndex');
  }
}

function checkLeaderChange(before: CapturedRaftState, after: CapturedRaftState): void {
  // "Leader Append-Only: a leader never overwrites or deletes entries in its log; it only appends new
  // entries".
  assertInvariant(after, after.lastIndex >= before.lastIndex, 'a leader must not truncate its log');
  assertInvariant(
    after,
    after.raft.termAt(before.lastIndex) === before.lastTerm,
    'a leader must not overwrite its log',
  );
  assertInvariant(
    after,
    after.role === 'leader' || after.role === 'follower',
    'a leader that steps down must become a follower',
  );
  if (after.role !== 'leader') return;
  for (const [position, { peer, matchIndex, resetCount }] of before.progress.entries()) {
    // Peers keep their order unless the configuration changes.
    const same = after.progress[position];
    const now = same?.peer === peer ? same : after.progress.find((candidate) => candidate.peer === peer);
    if (now === undefined) {
      checkPeer(
        after,
        !isMember(after.raft.configuration, peer),
        'a leader must track the progress of every member',
        peer,
      );
      continue;
    }
    checkPeer(after, now.resetCount >= resetCount, 'resetCount must not decrease', peer);
    if (now.resetCount !== resetCount)
      checkPeer(after, now.matchIndex === 0, 'matchIndex must be 0 after a reset', peer);
    else checkPeer(after, now.matchIndex >= matchIndex, 'matchIndex must not decrease', peer);
  }
  if (after.commitIndex === before.commitIndex) return;
  assertInvariant(
    after,
    after.commitTerm === after.currentTerm,
    'a leader may commit by counting replicas only for entries of its own term (§3.6.2)',
  );
}

/** Like `assertInvariant`, but formats the message only on failure. */
function checkPeer(now: CapturedRaftState, condition: boolean, rule: string, peer: NodeId): void {
  if (!condition) assertInvariant(now, false, `${rule}, for peer ${peer}`);
}

function assertInvariant(now: CapturedRaftState, condition: boolean, rule: string): void {
  if (condition) return;
  const { nodeId, role, currentTerm, lastIndex, commitIndex } = now.raft;
  const where = `${nodeId}, ${role} in term ${currentTerm}, log to ${lastIndex}, committed to ${commitIndex}`;
  assert(false, `invariant broken: ${rule} (${where})`);
}
