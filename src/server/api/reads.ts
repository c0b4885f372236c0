// Serves reads. A linearizable read first waits for this node's next ReadIndex round (read-index-rounds.ts), on
// the leader or a follower, and is then executed against the local state. No read sees state older than its
// consistency level allows.

import { assert, assertNever } from '../../base/assert.js';
import type { Millis, TimerHandle, NodeTimers } from '../../base/env.js';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { ScheduledCall } from '../../base/scheduled-call.js';
import { TurnQueue } from '../../base/scheduling/turn-queue.js';
import type { KeyRecord, Revision } from '../../kv/commands.js';
import type { HeavyRead, SlowRead, StateMachine, Throttle } from '../../kv/state-machine.js';
import type { ConfirmedRead } from '../../raft/io.js';
import type { LogIndex } from '../../raft/types.js';
import type { GetRequest, ReadFrame, ReadTransactionRequest, RevisionAtRequest } from '../../wire/clients/requests.js';
import { errorResponse, isStorageFailure, type ResponseFrame, type Caller, type Principal } from './caller.js';
import type { AccessChecks } from './access-checks.js';
import { HeavyReads } from './heavy-reads.js';
import { toHeavyRead, type DeferredGet } from './deferred-get.js';
import { DiskGets } from './disk-gets.js';
import {
  buildLeaseKeysResponse,
  buildLeasesResponse,
  buildLeaseTimesResponse,
  type LeaseSource,
} from './lease-responses.js';
import { ReadIndexRounds, type ReadIndexRoundsOptions, type RoundMember } from './read-index-rounds.js';
import type { ScanRequest } from './scans.js';
import { SharedScans } from './shared-scans.js';
import { ShortPages, type PageRequest } from './short-pages.js';
import type { SlowRequests } from './slow-requests.js';
import { TransactionResponses } from './transaction-responses.js';

interface PendingRead extends RoundMember {
  readonly caller: Caller;
  readonly frame: ReadFrame;
  readonly deadlineMs: Millis;
  /** The access revision at which the read was authorized. */
  readonly accessRevision: number;
  /** Set once a query of the lease table has found an entry partly applied. */
  buildTableResponse?: () => ResponseFrame | undefined;
}

/** A get that waits for the disk. */
interface DiskGet {
  readonly read: PendingRead;
  readonly frame: GetRequest;
  /** Not the read's `rejectAtMs`, which for a serializable read is too early for a busy disk. */
  readonly rejectAtMs: Millis;
}

export interface ReadsOptions extends ReadIndexRoundsOptions {
  readonly stateMachine: StateMachine;
  readonly access: AccessChecks;
  readonly timers: NodeTimers;
  readonly pendingReadsMax: number;
  readonly sliceMs: Millis;
  readonly slowRequests?: Pick<SlowRequests, 'nowMs' | 'onReadFinished'> | undefined;
  /**
   * The running cluster time if this node leads. On other nodes, the remaining TTL of client leases is
   * measured from the cluster time of the last applied entry.
   */
  leaderTimeMs?(): Millis | undefined;
}

/** A client's clock may be this far ahead of the node's when it asks for the revision at a time. */
const clockSkewMsMax = 10_000;

/** Size limits for values read inline, per value and per tick. Anything more becomes a heavy read. */
const smallValueBytes = 16_384;
const inlineBytesPerTickMax = 1_048_576;
/** With a longer backlog, short pages become heavy reads too, so that the gets among them need not wait. */
const inlinePageBacklogMax = 128;

/**
 * The limit on reads that wait for a revision that this node has not reached. It keeps such reads from using
 * up `pendingReadsMax`.
 */
const revisionWaitersMax = 1_024;
/** The same limit per caller: a quarter of the node's. */
const callerRevisionWaitersMax = 256;

/**
 * A read is rejected after waiting this long for its read index to be applied (say, during a snapshot
 * transfer) or for the leader's confirmation (say, when a disk hangs). The wait is also capped at half the
 * request's timeout, which leaves the other half for a healthier node.
 */
const readIndexWaitMsMax = 3_000;
/** Like `readIndexWaitMsMax`, for a read that waits only for a revision. A healthy follower lags only briefly. */
const revisionWaitMsMax = 500;
/** Like `readIndexWaitMsMax`, for a get that waits for this node's disk. */
const diskWaitMsMax = 3_000;

/** How often the deadlines of waiting reads are checked. */
const deadlineCheckIntervalMs = 50;
/** Reading the clock after every short read would cost as much as the reads. */
const readsPerClockCheck = 16;

export class Reads {
  private readonly options: ReadsOptions;
  private readonly rounds: ReadIndexRounds<PendingRead>;
  private readsAwaitingRevision: PendingRead[] = [];
  private readonly revisionWaitCountByCaller = new Map<Caller, number>();
  private readyReads: PendingRead[] = [];
  /** The ready reads that did not fit into a time slice. While there are any, new ones take turns with them. */
  private readonly backlog = new TurnQueue<PendingRead>();
  private readonly heavyReads: HeavyReads;
  private readonly scans: SharedScans;
  private readonly shortPages: ShortPages;
  private readonly diskGets: DiskGets<DiskGet>;
  readonly transactionResponses: TransactionResponses;
  /** What remains of `inlineBytesPerTickMax` in this tick. */
  private tickBudgetBytes = inlineBytesPerTickMax;
  private pendingCount = 0;
  private leaseReadCount = 0;
  private readonly sliceCall = new ScheduledCall(() => this.runSlice());
  private revisionTimer: TimerHandle | undefined;
  private deadlineTimer: TimerHandle | undefined;
  private isHalted = false;

  constructor(options: ReadsOptions) {
    this.options = options;
    this.rounds = new ReadIndexRounds(options, {
      onReady: (reads) => {
        for (const read of reads) this.readyReads.push(read);
      },
      onRejected: (read, code, message) => this.finish(read, errorFrame(read.frame, code, message)),
    });
    this.heavyReads = new HeavyReads(options);
    this.scans = new SharedScans(options.stateMachine);
    this.shortPages = new ShortPages(options.stateMachine, () => options.scheduleFlush());
    this.diskGets = new DiskGets({
      stateMachine: options.stateMachine,
      lookupFor:
        ({ frame }) =>
        () =>
          options.stateMachine.getWithinBudget(frame.key, frame.revision, smallValueBytes),
      resume: ({ read, frame }, error) => {
        if (this.isHalted) return;
        if (error === undefined) this.execute(read, true);
        else this.finish(read, errorResponseFor(frame, error));
      },
      onStoreError: (error) => {
        if (!this.isHalted) throwIfFatal(error);
      },
    });
    this.transactionResponses = new TransactionResponses({
      stateMachine: options.stateMachine,
      clock: options.clock,
      tryReadSync: (key, revision) => this.tryReadSync(key, revision),
      queueHeavyRead: (read) => this.heavyReads.add(read),
      isHalted: () => this.isHalted,
    });
  }

  get pendingReadCount(): number {
    return this.pendingCount;
  }

  /** The number of reads served under the leader lease, without a quorum round. */
  get leaderLeaseReadCount(): number {
    return this.leaseReadCount;
  }

  /** The leases as of now. */
  get leaseState(): LeaseSource {
    const { stateMachine } = this.options;
    return {
      leasesAfter: (id, limit) => stateMachine.leasesAfter(id, limit),
      mayRenew: (lease, principal) => stateMachine.mayRenew(lease, principal),
      clusterTimeMs: Math.max(stateMachine.clusterTimeMs, this.options.leaderTimeMs?.() ?? 0),
    };
  }

  submit(caller: Caller, frame: ReadFrame): void {
    if (this.pendingCount >= this.options.pendingReadsMax) {
      const message = `this node has more than ${this.options.pendingReadsMax} pending reads; retry or try another node`;
      caller.respond(errorFrame(frame, 'OVERLOADED', message));
      return;
    }
    this.pendingCount++;
    const nowMs = this.options.clock.nowMs();
    const canSkipReadIndex = this.canSkipReadIndex(frame);
    const rejectAtMs = nowMs + Math.min(canSkipReadIndex ? revisionWaitMsMax : readIndexWaitMsMax, frame.timeoutMs / 2);
    const deadlineMs = nowMs + frame.timeoutMs;
    const { accessRevision } = this.options.access;
    const read: PendingRead = {
      caller,
      frame,
      deadlineMs,
      rejectAtMs,
      usesLeaderLease: false,
      accessRevision,
      readIndexTimes: undefined,
    };
    if (canSkipReadIndex) {
      this.readyReads.push(read);
      this.scheduleReadyReads();
      return;
    }
    this.rounds.add(read, frame.consistency.kind === 'leaderLease');
  }

  /** Starts one ReadIndex round for all reads of this tick that need one. */
  flush(): void {
    this.tickBudgetBytes = inlineBytesPerTickMax;
    this.shortPages.onTickEnded();
    this.heavyReads.retryQueued();
    if (this.isHalted) return;
    this.rounds.flush();
    this.armDeadlineTimer();
  }

  confirmReads(confirmed: readonly ConfirmedRead[]): void {
    this.rounds.confirm(confirmed);
    this.scheduleReadyReads();
  }

  failReads(requestIds: readonly number[]): void {
    this.rounds.fail(requestIds);
  }

  /** Called when the state machine has applied `index`. */
  onIndexApplied(index: LogIndex): void {
    this.rounds.onIndexApplied(index);
    if (this.readsAwaitingRevision.length > 0) this.resumeWaitingReads();
    this.scheduleReadyReads();
  }

  /** Called when a connection's send buffer has drained. */
  onDrained(): void {
    this.heavyReads.retryQueued();
  }

  halt(): void {
    this.isHalted = true;
    this.sliceCall.halt();
    this.heavyReads.halt();
    this.diskGets.take(() => true);
    if (this.revisionTimer !== undefined) this.options.timers.clear(this.revisionTimer);
    if (this.deadlineTimer !== undefined) this.options.timers.clear(this.deadlineTimer);
  }

  /**
   * Queries of the lease table run at once, for up to one time slice, because by the next tick a busy node is in the
   * middle of its next entry.
   */
  private resumeWaitingReads(): void {
    const { clock, sliceMs } = this.options;
    const endMs = clock.nowMs() + sliceMs;
    this.revisionWaitCountByCaller.clear();
    for (const read of this.readsAwaitingRevision.splice(0)) {
      const { buildTableResponse, caller } = read;
      if (buildTableResponse !== undefined && caller.writableBytes > 0 && clock.nowMs() < endMs)
        this.finishOrWait(read, buildTableResponse);
      else this.readyReads.push(read);
    }
  }

  /** Keeps a timer running to expire reads, as long as any read waits for confirmation, apply or the disk. */
  private armDeadlineTimer(): void {
    if (this.deadlineTimer !== undefined || this.isHalted) return;
    if (this.rounds.pendingCount === 0 && this.diskGets.pendingCount === 0) return;
    this.deadlineTimer = this.options.timers.set(deadlineCheckIntervalMs, () => {
      this.deadlineTimer = undefined;
      if (this.isHalted) return;
      this.rounds.rejectOverdue();
      this.rejectExpiredDiskGets();
      this.armDeadlineTimer();
    });
  }

  private rejectExpiredDiskGets(): void {
    const nowMs = this.options.clock.nowMs();
    for (const { read, frame } of this.diskGets.take((get) => get.rejectAtMs <= nowMs)) {
      this.finish(
        read,
        errorFrame(frame, 'UNAVAILABLE', "this node's disk did not return the key in time; try another node"),
      );
    }
  }

  /**
   * Whether the read can skip ReadIndex: always if `serializable`, and if `bounded` when the local state is
   * fresh enough.
   */
  private canSkipReadIndex(frame: ReadFrame): boolean {
    switch (frame.consistency.kind) {
      case 'serializable':
        return true;
      case 'bounded':
        return this.options.freshness.ageMs <= frame.consistency.maxStalenessMs;
      case 'linearizable':
      case 'leaderLease':
        return false;
      default:
        return assertNever(frame.consistency);
    }
  }

  /** Runs the ready reads at the end of the tick. With `isLong`, yields to the event loop first. */
  private scheduleReadyReads(isLong = false): void {
    if (this.readyReads.length + this.backlog.size === 0) return;
    if (isLong) this.sliceCall.defer(this.options.timers);
    else this.sliceCall.atTickEnd(this.options.timers);
  }

  private runSlice(): void {
    const { clock, sliceMs } = this.options;
    const startedMs = clock.nowMs();
    const { backlog, readyReads } = this;
    let hasTime = true;
    let count = 0;
    while (hasTime && backlog.size === 0 && count < readyReads.length) {
      this.execute(readyReads[count++] as PendingRead);
      if (count % readsPerClockCheck === 0) hasTime = clock.nowMs() - startedMs < sliceMs;
    }
    this.readyReads = [];
    for (const read of readyReads.slice(count)) backlog.add(read.caller.principal.name, read.caller, read);
    while (hasTime && backlog.size > 0) {
      for (const read of backlog.take(readsPerClockCheck)) this.execute(read);
      hasTime = clock.nowMs() - startedMs < sliceMs;
    }
    if (this.diskGets.pendingCount > 0) {
      this.diskGets.startBatches();
      this.armDeadlineTimer();
    }
    this.scheduleReadyReads(true);
  }

  private execute(read: PendingRead, isPrefetched = false): void {
    const { frame, caller } = read;
    if (caller.isGone || caller.isCancelled(frame.requestId)) {
      this.finish(read, errorFrame(frame, 'ABORTED', 'the client cancelled the request'));
      return;
    }
    if (frame.minRevision > this.options.stateMachine.revision) {
      this.awaitRevision(read);
      return;
    }
    const { access } = this.options;
    switch (frame.kind) {
      case 'get':
        this.executeGet(read, frame, isPrefetched);
        return;
      case 'readTransaction':
        this.executeTransaction(read, frame);
        return;
      case 'revisionAt':
        this.finish(read, this.revisionAtResponse(frame));
        return;
      case 'leases':
        this.executeTableQuery(read, (state, principal) =>
          buildLeasesResponse(state, frame, principal, (lease) => access.maySeeLease(principal, lease, 'lease')),
        );
        return;
      case 'leaseKeys':
        this.executeTableQuery(read, (state, principal) =>
          buildLeaseKeysResponse(state, frame, principal, (lease) => access.maySeeLease(principal, lease, 'keys')),
        );
        return;
      case 'leaseTimes':
        this.finishOrWait(read, () =>
          buildLeaseTimesResponse(this.leaseState, frame, this.options.stateMachine.formatLevel),
        );
        return;
      case 'listAccess':
      case 'explainAccess':
      case 'whoami':
        this.executeTableQuery(read, (_state, principal) => access.query(frame, principal));
        return;
      case 'range':
        this.executeRange(read, frame);
        return;
      case 'count':
      case 'history':
      case 'changes':
        this.executeScan(read, frame);
        return;
      default:
        assertNever(frame);
    }
  }

  /** Queries of the lease and access tables may scan or sort a whole table, so they are scheduled as heavy reads. */
  private executeTableQuery(
    read: PendingRead,
    buildResponse: (state: LeaseSource, principal: Principal) => ResponseFrame | undefined,
  ): void {
    const { caller, frame, deadlineMs } = read;
    this.heavyReads.add({
      caller,
      requestId: frame.requestId,
      deadlineMs,
      begin: (throttle, ended) =>
        throttle((error) => {
          if (this.isHalted) return ended();
          if (error !== undefined) this.finish(read, errorResponseFor(frame, error));
          else this.finishOrWait(read, () => buildResponse(this.leaseState, caller.principal));
          ended();
        }, 0),
      reject: (error) => this.finish(read, errorResponseFor(frame, error)),
    });
  }

  /** If `buildResponse` returns `undefined`, the read is retried after more has been applied. */
  private finishOrWait(read: PendingRead, buildResponse: () => ResponseFrame | undefined): void {
    let response: ResponseFrame | undefined;
    try {
      response = buildResponse();
    } catch (error) {
      response = errorResponseFor(read.frame, error);
    }
    if (response !== undefined) return this.finish(read, response);
    read.buildTableResponse = buildResponse;
    this.awaitRevision(read);
  }

  private revisionAtResponse(frame: RevisionAtRequest): ResponseFrame {
    const { stateMachine } = this.options;
    const { requestId, wallTimeMs } = frame;
    const nowMs = Math.floor(this.options.clock.wallMs());
    if (wallTimeMs > nowMs + clockSkewMsMax) {
      const message = `the time is ${Math.round((wallTimeMs - nowMs) / 1_000)} s in the future, because it is ${new Date(nowMs).toISOString()} on this node; check its time zone and the clocks`;
      return errorFrame(frame, 'INVALID_ARGUMENT', message);
    }
    const revision = stateMachine.revisionAt(wallTimeMs);
    if (revision !== undefined) return { kind: 'revisionAtResponse', requestId, revision };
    const message = `the revision at ${new Date(wallTimeMs).toISOString()} is unknown: history starts at revision ${stateMachine.compactedRevision}`;
    return errorFrame(frame, 'COMPACTED', message);
  }

  /** Reads a key inline if it fits the size limits and need not wait for the disk. Otherwise returns `'heavy'`. */
  tryReadSync(key: ByteString, revision: Revision): KeyRecord | undefined | HeavyRead {
    const record = this.readInline(key, revision);
    return record === 'slow' ? 'heavy' : record;
  }

  private readInline(key: ByteString, revision: Revision): KeyRecord | undefined | HeavyRead | SlowRead {
    const bytesMax = Math.min(smallValueBytes, this.tickBudgetBytes);
    const record = this.options.stateMachine.getWithinBudget(key, revision, bytesMax);
    if (typeof record !== 'object') return record;
    if (this.tickBudgetBytes === inlineBytesPerTickMax) this.options.scheduleFlush();
    this.tickBudgetBytes -= record.value.length;
    return record;
  }

  /** Schedules a single-key read for which `tryReadSync` returned `'heavy'`. */
  readDeferred(request: DeferredGet): void {
    this.heavyReads.add(toHeavyRead(request, this.options.stateMachine, () => this.isHalted));
  }

  private executeGet(
    read: PendingRead,
    frame: GetRequest & Pick<ScanRequest, 'scanLimits'>,
    isPrefetched: boolean,
  ): void {
    const { caller, deadlineMs } = read;
    const { requestId, key } = frame;
    try {
      const record = this.readInline(key, frame.revision);
      if (record === 'slow' && !isPrefetched) {
        const submittedMs = deadlineMs - frame.timeoutMs;
        const rejectAtMs = submittedMs + Math.min(diskWaitMsMax, frame.timeoutMs / 2);
        if (this.diskGets.add(caller, { read, frame, rejectAtMs })) return;
      }
      const revision = frame.revision === 0 ? this.options.stateMachine.revision : frame.revision;
      if (typeof record !== 'string') {
        this.finish(read, { kind: 'getResponse', requestId, revision, record });
        return;
      }
      const deliver: DeferredGet['deliver'] = (error, at, later) => {
        if (error !== undefined) this.finish(read, errorResponseFor(frame, error));
        else this.finish(read, { kind: 'getResponse', requestId, revision: at, record: later });
      };
      const call = frame.scanLimits?.call;
      this.readDeferred({ caller, requestId, deadlineMs, call, key, revision: frame.revision, deliver });
    } catch (error) {
      this.finish(read, errorResponseFor(frame, error));
    }
  }

  private executeTransaction(read: PendingRead, frame: ReadTransactionRequest): void {
    const { caller, deadlineMs } = read;
    try {
      this.transactionResponses.buildReadOnlyResponse(
        { caller, requestId: frame.requestId },
        deadlineMs,
        frame,
        (error, response) => {
          this.finish(read, error === undefined ? (response as ResponseFrame) : errorResponseFor(frame, error));
        },
      );
    } catch (error) {
      this.finish(read, errorResponseFor(frame, error));
    }
  }

  private executeRange(read: PendingRead, frame: PageRequest): void {
    const { shortPages } = this;
    if (shortPages.hasBudget && this.backlog.size <= inlinePageBacklogMax && read.caller.writableBytes > 0) {
      const page = shortPages.read(frame);
      if (page === undefined) this.executeScan(read, frame);
      else this.finish(read, page.response);
      return;
    }
    this.addHeavyRead(read, frame, (throttle, done) =>
      throttle((error) => {
        if (error !== undefined || this.isHalted) return done(error);
        const page = shortPages.read(frame);
        if (page === undefined) this.scans.run(frame, throttle, done);
        // The page is charged afterwards, because its size is not known in advance.
        else throttle((aborted) => done(aborted, page.response), page.costBytes);
      }, 0),
    );
  }

  private executeScan(read: PendingRead, frame: ScanRequest): void {
    this.addHeavyRead(read, frame, (throttle, done) => this.scans.run(frame, throttle, done));
  }

  private addHeavyRead(
    read: PendingRead,
    frame: ScanRequest,
    run: (throttle: Throttle, done: (error: Error | undefined, response?: ResponseFrame) => void) => void,
  ): void {
    this.heavyReads.add({
      caller: read.caller,
      requestId: frame.requestId,
      deadlineMs: read.deadlineMs,
      call: frame.scanLimits?.call,
      begin: (throttle, ended) =>
        run(throttle, (error, response) => {
          if (!this.isHalted)
            this.finish(read, error === undefined ? (response as ResponseFrame) : errorResponseFor(frame, error));
          ended();
        }),
      reject: (error) => this.finish(read, errorResponseFor(frame, error)),
    });
  }

  /** Makes the read wait until more entries have been applied. */
  private awaitRevision(read: PendingRead): void {
    if (this.options.clock.nowMs() >= read.rejectAtMs) {
      const { revision } = this.options.stateMachine;
      const message =
        read.buildTableResponse === undefined
          ? `this node is at revision ${revision}, but the read needs ${read.frame.minRevision}; try another node`
          : 'this node cannot read its leases while it applies a long write; retry';
      this.finish(read, errorFrame(read.frame, 'UNAVAILABLE', message));
      return;
    }
    if (this.readsAwaitingRevision.length >= revisionWaitersMax) {
      const message = `more than ${revisionWaitersMax} reads are waiting for a revision on this node; try another node`;
      this.finish(read, errorFrame(read.frame, 'OVERLOADED', message));
      return;
    }
    const { caller } = read;
    const ofCaller = this.revisionWaitCountByCaller.get(caller) ?? 0;
    if (ofCaller >= callerRevisionWaitersMax) {
      this.finish(
        read,
        errorFrame(
          read.frame,
          'OVERLOADED',
          `more than ${callerRevisionWaitersMax} reads on this connection are waiting for a revision; send fewer at a time or try another node`,
        ),
      );
      return;
    }
    this.revisionWaitCountByCaller.set(caller, ofCaller + 1);
    this.readsAwaitingRevision.push(read);
    this.revisionTimer ??= this.options.timers.set(deadlineCheckIntervalMs, () => {
      this.revisionTimer = undefined;
      this.onIndexApplied(this.options.stateMachine.appliedIndex);
    });
  }

  private finish(read: PendingRead, response: ResponseFrame): void {
    assert(this.pendingCount > 0, 'a read was finished twice');
    const { access } = this.options;
    // If a right was revoked while the read waited or ran, the newest access table decides: the read is
    // authorized again.
    if (read.accessRevision !== access.accessRevision && !access.isAllowed(read.caller, read.frame)) {
      this.pendingCount--;
      access.request(read.caller, read.frame);
      return;
    }
    if (read.usesLeaderLease) {
      // Check the lease again after reading the state: if it still holds, the result is current however long
      // the read took. Otherwise repeat the read with a quorum round.
      if (!this.options.holdsLeaderLease()) {
        read.usesLeaderLease = false;
        this.rounds.add(read, false);
        return;
      }
      this.leaseReadCount++;
    }
    this.pendingCount--;
    read.caller.respond(response);
    this.options.slowRequests?.onReadFinished(read, isSmallGet(response));
  }
}

function isSmallGet(response: ResponseFrame): boolean {
  return response.kind === 'getResponse' && (response.record?.value.length ?? 0) <= smallValueBytes;
}

function errorFrame(frame: ReadFrame, code: string, message: string): ResponseFrame {
  return errorResponse(frame.requestId, code, message);
}

/** Rethrows bugs and store failures, which stop the node. */
function throwIfFatal(error: unknown): asserts error is KvorumError {
  if (!KvorumError.is(error) || isStorageFailure(error)) throw error;
}

/** Turns a request's error into a response. */
function errorResponseFor(frame: ReadFrame, error: unknown): ResponseFrame {
  throwIfFatal(error);
  return errorFrame(frame, error.code, error.message);
}
