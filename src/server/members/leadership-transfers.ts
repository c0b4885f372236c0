// Serves leadership transfer requests, responding once the new leader is known. Writes stop during a transfer
// and until the new leader has applied its log, so the transfer starts only after the target has shown that
// it keeps up.

import type { Millis, NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { LogIndex } from '../../raft/types.js';
import type { ChangeMemberRequest } from '../../wire/clients/requests.js';
import { errorResponse, type Caller } from '../api/caller.js';
import { probeAppliedIndex } from './applied-probe.js';
import { recentlyActivePredicate, isLeading, type MemberChangesContext } from './context.js';

/** Requests that wait for their target to catch up. */
const pendingTransfersMax = 16;
/** How long a target may take to catch up, as a multiple of `electionTimeoutMsMax`. */
const catchUpTimeoutFactor = 5;

export interface Transfer {
  readonly targetId: NodeId;
  /** How long the target may take to catch up, if that is less than the usual limit. */
  readonly timeoutMs: Millis;
  /** Checked until the transfer starts. */
  isAbandoned(): boolean;
  /** The target has caught up, and writes are about to stop. */
  onStart(): void;
  /** Called once, without an error if the target leads. */
  onEnd(error?: { readonly code: 'TIMEOUT' | 'NOT_LEADER'; readonly message: string }): void;
}

interface PendingTransfer extends Transfer {
  readonly deadlineMs: Millis;
  /**
   * The current catch-up round: the target must apply the log through `index` within one election timeout
   * after `sinceMs`.
   */
  catchUpRound: { readonly index: LogIndex; readonly sinceMs: Millis };
}

export class LeadershipTransfers {
  private readonly context: MemberChangesContext;
  private readonly onManualTransfer: () => void;
  private readonly transfersAwaitingCatchUp = new Set<PendingTransfer>();
  /** This list stays short, because a leader accepts no new requests during a transfer. */
  private readonly startedTransfers: Transfer[] = [];

  constructor(context: MemberChangesContext, onManualTransfer: () => void) {
    this.context = context;
    this.onManualTransfer = onManualTransfer;
  }

  /** Throws `INVALID_ARGUMENT` if the target is not a voter, and `CONFLICT` if it is being repaired. */
  begin(caller: Caller, { requestId, nodeId, timeoutMs }: ChangeMemberRequest): void {
    const { raft, peers } = this.context;
    if (nodeId === this.context.nodeId) {
      this.onManualTransfer();
      caller.respond({ kind: 'memberChanged', requestId });
      return;
    }
    if (!raft.configuration.voters.includes(nodeId)) {
      const voters = raft.configuration.voters.join(', ');
      throw new KvorumError(
        'INVALID_ARGUMENT',
        `node ${nodeId} is not a voter and cannot lead; the voters are ${voters}`,
      );
    }
    if (peers.isCatchingUp(nodeId)) {
      throw new KvorumError(
        'CONFLICT',
        `node ${nodeId} is recovering from disk corruption and cannot lead yet: wait for it, or choose another member`,
      );
    }
    if (this.transfersAwaitingCatchUp.size >= pendingTransfersMax) {
      throw new KvorumError(
        'OVERLOADED',
        `${pendingTransfersMax} leadership transfers are already pending: try again later`,
      );
    }
    this.submit({
      targetId: nodeId,
      timeoutMs,
      isAbandoned: () => caller.isGone || caller.isCancelled(requestId),
      onStart: this.onManualTransfer,
      onEnd: (error) =>
        caller.respond(
          error ? errorResponse(requestId, error.code, error.message) : { kind: 'memberChanged', requestId },
        ),
    });
  }

  /** Starts the transfer once its target, which must be another voter, has caught up. */
  submit(transfer: Transfer): void {
    const { env, config } = this.context;
    const waitMs = Math.min(transfer.timeoutMs, catchUpTimeoutFactor * config.raft.electionTimeoutMsMax);
    const deadlineMs = env.clock.nowMs() + waitMs;
    this.transfersAwaitingCatchUp.add({
      ...transfer,
      deadlineMs,
      catchUpRound: this.beginCatchUpRound(transfer.targetId),
    });
  }

  /** The peer has applied the log through `index`. */
  onPeerApplied(peer: NodeId, index: LogIndex): void {
    const { env, config, loop } = this.context;
    for (const transfer of this.transfersAwaitingCatchUp) {
      if (transfer.targetId !== peer || index < transfer.catchUpRound.index) continue;
      if (!isLeading(this.context) || transfer.isAbandoned()) continue;
      if (env.clock.nowMs() - transfer.catchUpRound.sinceMs > config.raft.electionTimeoutMsMin) {
        transfer.catchUpRound = this.beginCatchUpRound(peer);
        continue;
      }
      this.transfersAwaitingCatchUp.delete(transfer);
      this.startedTransfers.push(transfer);
      transfer.onStart();
      loop.step({ kind: 'transferLeadership', to: peer });
    }
  }

  /** Called periodically. */
  tick(): void {
    for (const transfer of this.transfersAwaitingCatchUp) this.checkPending(transfer);
    const { leaderId, isTransferring } = this.context.raft;
    if (isTransferring || leaderId === undefined) return;
    for (const { targetId, onEnd } of this.startedTransfers.splice(0)) {
      const message = `node ${targetId} did not take over in time; the leader is node ${leaderId}: see kvorum member list`;
      onEnd(leaderId === targetId ? undefined : { code: 'TIMEOUT', message });
    }
  }

  private checkPending(transfer: PendingTransfer): void {
    const { targetId, deadlineMs, onEnd } = transfer;
    const { env, raft } = this.context;
    if (raft.role !== 'leader') {
      this.transfersAwaitingCatchUp.delete(transfer);
      onEnd({ code: 'NOT_LEADER', message: 'this node lost leadership before the transfer began' });
      return;
    }
    const isReachable = recentlyActivePredicate(this.context)(targetId);
    if (isReachable && env.clock.nowMs() < deadlineMs && !transfer.isAbandoned()) {
      // Probe again, because the previous probe or its response may have been lost.
      probeAppliedIndex(this.context, targetId);
      return;
    }
    this.transfersAwaitingCatchUp.delete(transfer);
    const why = isReachable ? 'it is behind in applying the log' : 'it is not responding';
    const message = `node ${targetId} did not take over because ${why}: wait for it, or choose another member`;
    onEnd({ code: 'TIMEOUT', message });
  }

  private beginCatchUpRound(peer: NodeId): PendingTransfer['catchUpRound'] {
    return { index: probeAppliedIndex(this.context, peer), sinceMs: this.context.env.clock.nowMs() };
  }
}
