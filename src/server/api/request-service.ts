// Serves requests on one replica: wires together validation, proposals, reads, status requests and format
// upgrades, and proposes the gathered writes at the end of each event-loop tick.

import { KvorumError } from '../../base/errors.js';
import type { DurationHistogram } from '../../base/histogram.js';
import type { ClientCommand, CommandResult } from '../../kv/commands.js';
import type { LogIndex, Term } from '../../raft/types.js';
import type { NodeHealth, NodePlacement } from '../../wire/clients/status.js';
import { entryLimits } from '../../wire/limits.js';
import { checkLockout } from './lockout.js';
import type { ReplicaHandle } from '../replica/services.js';
import { isStorageFailure, type Caller } from './caller.js';
import { EarlyRenewals } from './early-renewals.js';
import { FormatUpgrade } from './format-upgrade.js';
import { KeyWindow } from './key-window.js';
import { checkCommandLevel, checkPrincipalLevel } from './level-check.js';
import { Proposals } from './proposals.js';
import { Reads } from './reads.js';
import { Requests, type RequestsOptions } from './requests.js';
import { RestoreQuorum } from './restore-quorum.js';
import { SessionLimiter } from './session-limiter.js';
import { SlowRequests } from './slow-requests.js';
import { StatusRequests } from './status-requests.js';
import { WriteWaits } from './write-waits.js';

export interface RequestServiceOptions extends Pick<RequestsOptions, 'handleMemberRequest' | 'login' | 'access'> {
  health(): NodeHealth;
  placement(): NodePlacement;
}

/** What the metrics report about requests. The durations are `undefined` if requests are not timed. */
export interface RequestStats {
  readonly writeDurations: DurationHistogram | undefined;
  readonly readDurations: DurationHistogram | undefined;
  readonly writeWaits: DurationHistogram;
  readonly failedWriteCounts: Readonly<Record<string, number>>;
}

export class RequestService {
  readonly requests: Requests;
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly restoreQuorum: RestoreQuorum;
  private readonly replica: ReplicaHandle;
  private readonly statusRequests: StatusRequests;
  private readonly formatUpgrade: FormatUpgrade;
  private readonly earlyRenewals: EarlyRenewals;
  private readonly writeWaits: WriteWaits;
  private readonly slowRequests: SlowRequests | undefined;

  constructor(
    replica: ReplicaHandle,
    { handleMemberRequest, login, access, health, placement }: RequestServiceOptions,
  ) {
    this.replica = replica;
    const { context } = replica;
    const { env, config, formatSupport, stateMachine, status, scheduleFlush } = context;
    const { clock, timers } = env;
    const { requestClock, report } = env;
    const thresholdMs = config.limits.slowRequestMs === 0 ? Infinity : config.limits.slowRequestMs;
    if (requestClock !== undefined) this.slowRequests = new SlowRequests({ clock: requestClock, thresholdMs, report });
    this.restoreQuorum = new RestoreQuorum(context);
    this.writeWaits = new WriteWaits('leader', report);
    this.proposals = new Proposals({
      limits: config.limits,
      uncommittedBytesMax: config.raft.uncommittedBytesMax,
      principalFormatLevel: formatSupport.commandLevels.principal,
      clock,
      waits: this.writeWaits,
      keyWindow: createKeyWindow(context),
      gate: replica.writeGate,
      refuse: (write, message) => this.requests.failRejected(write, { code: 'OVERLOADED', message, outcome: 'none' }),
      onCommitted: (index) => this.onCommitted(index),
    });
    this.earlyRenewals = new EarlyRenewals(context, this.proposals, () => this.reads.leaseState.clusterTimeMs);
    this.reads = new Reads({
      access,
      stateMachine,
      clock,
      timers,
      freshness: replica.readBarrier.freshness,
      pendingReadsMax: config.limits.pendingReadsMax,
      sliceMs: config.sliceMs,
      slowRequests: this.slowRequests,
      firstRequestId: replica.firstReadIndexRequestId,
      requestReadIndex: (requestId, mayUseLease) => context.loop.step({ kind: 'readIndex', requestId, mayUseLease }),
      holdsLeaderLease: replica.holdsLeaderLease,
      leaderTimeMs: () =>
        context.raft.role === 'leader' ? replica.clusterClock.nextEntryTimes().clusterTimeMs : undefined,
      scheduleFlush,
    });
    this.statusRequests = new StatusRequests({ status, health, placement, scheduleFlush });
    this.formatUpgrade = new FormatUpgrade(context, replica.clusterClock);
    this.requests = new Requests({
      proposals: this.proposals,
      reads: this.reads,
      checkWrite: (command, caller) => this.checkWrite(command, caller),
      growthBytesMax: (command) => replica.quota.growthBytesMax(command),
      clock,
      statusRequests: this.statusRequests,
      sessionLimiter: new SessionLimiter({ clock, sessionsPerAddressPercent: config.limits.addressClientsPercent }),
      findSessionSlot: (sessionId) => stateMachine.findSessionSlot(sessionId),
      upgradeFormat: (caller, frame) => this.formatUpgrade.handleRequest(caller, frame),
      handleMemberRequest,
      login,
      access,
      onCorruption: context.fail,
      scheduleFlush,
    });
  }

  get stats(): RequestStats {
    const { writeDurations, readDurations } = this.slowRequests ?? {};
    return {
      writeDurations,
      readDurations,
      writeWaits: this.writeWaits.durations,
      failedWriteCounts: this.requests.writeFailures.countsByReason,
    };
  }

  /** Called once per heartbeat interval. */
  onHeartbeat(): void {
    const nowMs = this.replica.context.env.clock.nowMs();
    this.requests.writeFailures.countStalled(nowMs, this.proposals);
    this.restoreQuorum.releaseResponses();
    this.earlyRenewals.checkBacklog();
  }

  /**
   * Called at the end of a tick: proposes the queued writes and starts one ReadIndex round for the queued
   * reads.
   */
  flush(): void {
    if (!this.restoreQuorum.holdsResponses) this.earlyRenewals.flush();
    // Group commit: writes that arrive while the log syncs become the next entry, which costs one sync, one
    // message per peer and one acknowledgement however many writes it holds. Keeping to one bounded WAL write
    // at a time also stops a busy disk from looking hung.
    if (this.proposals.hasQueuedWrites && !this.replica.isLogBusy()) this.propose();
    this.reads.flush();
    this.statusRequests.flush();
  }

  onEntryApplied(index: LogIndex, term: Term, results: readonly CommandResult[]): void {
    if (this.restoreQuorum.holdsResponses && this.proposals.isInFlight(index))
      this.restoreQuorum.hold(index, () => this.respondToWrites(index, term, results));
    else this.respondToWrites(index, term, results);
    this.formatUpgrade.onEntryApplied(index, term);
    this.slowRequests?.onEntryApplied(index);
  }

  onLogIdle(): void {
    this.slowRequests?.onLogSynced();
    if (this.proposals.hasQueuedWrites) this.replica.context.scheduleFlush();
  }

  onLeadershipEnded(): void {
    this.formatUpgrade.onLeadershipEnded();
  }

  /** Fails all pending writes. Only the next leader will know their outcome. */
  dropWrites(): void {
    this.slowRequests?.onWritesDropped();
    this.restoreQuorum.dropResponses();
    this.proposals.dropAll((write, sent) => this.requests.failLostLeadership(write, sent));
  }

  private respondToWrites(index: LogIndex, term: Term, results: readonly CommandResult[]): void {
    this.proposals.onEntryApplied(index, term, results, (write, result, hasResponse) =>
      this.requests.respondToWrite(write, result, hasResponse),
    );
    if (this.proposals.hasQueuedWrites) this.replica.context.scheduleFlush();
  }

  private onCommitted(index: LogIndex): void {
    this.slowRequests?.onCommitted(index);
    this.earlyRenewals.checkBacklog();
  }

  private propose(): void {
    const { formatLevel, loop } = this.replica.context;
    const batches = this.proposals.takeBatches(formatLevel, () => this.replica.clusterClock.nextEntryTimes());
    if (batches.length === 0) return;
    const proposals = batches.map(({ payload }) => ({ kind: 'command' as const, payload }));
    const result = loop.step({ kind: 'propose', proposals })?.proposalResult;
    if (result?.accepted === true) {
      this.slowRequests?.onProposed(batches, result.firstIndex);
      this.proposals.onAppended(batches, result.term, result.firstIndex);
      return;
    }
    const error =
      result?.reason === 'uncommittedLimit'
        ? new KvorumError('OVERLOADED', 'uncommitted writes exceed raft.uncommittedBytesMax; send fewer at a time')
        : this.replica.notLeaderError();
    this.proposals.drop(batches, (write) => this.requests.failRejected(write, error));
    // No sync will follow and trigger the next proposal.
    if (this.proposals.hasQueuedWrites) this.replica.context.scheduleFlush();
  }

  private checkWrite(command: ClientCommand, caller: Caller): KvorumError | undefined {
    if (!this.replica.acceptsWrites()) return this.replica.notLeaderError();
    const { stateMachine, formatSupport, formatLevel, raft } = this.replica.context;
    // Once a leader has applied an entry of its own term, it has applied everything committed in earlier
    // terms.
    const isNewest = stateMachine.appliedTerm === raft.currentTerm;
    return (
      this.restoreQuorum.checkWrite() ??
      checkCommandLevel(command, formatLevel, isNewest, formatSupport) ??
      checkPrincipalLevel(caller, formatLevel, isNewest, formatSupport) ??
      this.checkLockout(command, caller, isNewest) ??
      this.checkSpace(command, isNewest)
    );
  }

  /** A retry of an applied change passes, because its client must learn that it took effect. */
  private checkLockout(
    { operation, session }: ClientCommand,
    { principal }: Caller,
    isNewest: boolean,
  ): KvorumError | undefined {
    const { stateMachine, env } = this.replica.context;
    if (operation.kind !== 'changeAccess' || stateMachine.hasResult(session)) return undefined;
    const error = checkLockout(stateMachine.access, operation, principal, env.clock.wallMs());
    if (error === undefined || isNewest) return error;
    return new KvorumError('UNAVAILABLE', 'the new leader has not applied the latest access changes yet; retry');
  }

  /**
   * Checks free disk space and the store quota. A retry of an applied write passes: it adds no data, and its
   * client must learn that the write took effect.
   */
  private checkSpace(command: ClientCommand, isNewest: boolean): KvorumError | undefined {
    const { space, context } = this.replica;
    const diskError = space.checkWrite(command);
    const error = diskError ?? this.checkQuota(command, isNewest);
    if (error === undefined) return undefined;
    if (context.stateMachine.hasResult(command.session) && space.hasLogSpaceForDeletes()) return undefined;
    if (isNewest || diskError !== undefined) return error;
    // A new leader cannot enforce the quota yet: the entries still to be applied may contain this write, or
    // deletes that free space.
    return new KvorumError('UNAVAILABLE', 'the new leader has not confirmed the size of the store yet; retry');
  }

  private checkQuota(command: ClientCommand, isNewest: boolean): KvorumError | undefined {
    const { quota, context } = this.replica;
    const { raft, stateMachine } = context;
    // A new leader has not decoded the entries before its own first one, so each counts as the largest write.
    const unappliedEntries = isNewest ? 0 : Math.max(0, raft.lastIndex - stateMachine.appliedIndex - 1);
    const pendingBytes = this.proposals.pendingGrowthBytes + unappliedEntries * entryLimits.payloadBytesMax;
    try {
      return quota.checkWrite(command, pendingBytes);
    } catch (error) {
      if (!KvorumError.is(error) || !isStorageFailure(error)) throw error;
      context.fail(error);
      return new KvorumError('UNAVAILABLE', 'the leader cannot read its store; retry');
    }
  }
}

function createKeyWindow({ stateMachine, scheduleFlush }: ReplicaHandle['context']): KeyWindow {
  return new KeyWindow({
    countLeaseKeys: (id) => stateMachine.countLeaseKeys(id),
    measureRange: (range, done) => stateMachine.measureRange(range, done),
    scheduleFlush,
  });
}
