// One watch of an etcd watch stream. It sends whole revisions in order. No response header names a revision
// beyond the events delivered so far, because clients resume after the revision in any header and would skip
// events.

import { KvorumError } from '../../../base/errors.js';
import type { KeySpan, Revision } from '../../../kv/commands.js';
import { subRevisionMax } from '../../../kv/records/schema.js';
import type { WatchEvent, WatchHandle, WatchTransport, WatchListener } from '../../backend.js';
import { isTokenExpiredOrRevoked } from '../auth/caller.js';
import type { EtcdContext } from '../context.js';
import { etcdErrors, grpcCodes, toEtcdError, type EtcdError } from '../errors.js';
import type { Message, MessageInit } from '../proto/schema.js';
import type { EtcdCall, ResponseStream } from '../service.js';
import type { RevisionEventCollector, LargeRevisionPermit } from './large-revision-permit.js';
import { omitPrevious, splitIntoFragments, groupEvents, type EventGroup } from './events.js';

export type WatchResponse = MessageInit<'WatchResponse'>;

/** A watcher's view of its stream. */
export interface WatcherOwner {
  readonly context: EtcdContext;
  readonly call: EtcdCall;
  readonly responses: ResponseStream<WatchResponse>;
  readonly transport: WatchTransport;
  readonly largeRevisionPermit: LargeRevisionPermit;
  readonly isProgressPending: boolean;
  /** Calls the watcher's `returnCredit` when the stream is writable again. */
  awaitWritable(watcher: Watcher): void;
  /** Answers a create request that is not accepted. */
  rejectCreate(reason: string): void;
  onDelivered(): void;
  onClosed(watcher: Watcher): void;
  /** Ends the whole stream. */
  fail(error: EtcdError): void;
}

/**
 * The parts of its create request that a watch keeps. It does not keep the request itself, whose keys and
 * filters may take megabytes that no memory limit counts.
 */
interface WatcherOptions {
  readonly startRevision: Revision;
  readonly dropsPuts: boolean;
  readonly dropsDeletes: boolean;
  readonly wantsPrevious: boolean;
  readonly wantsProgress: boolean;
  readonly wantsFragments: boolean;
}

/**
 * The flow-control window of one watch. It is small, so that the events of a slow stream wait in the node's
 * watch buffers, which watchers share.
 */
const creditBytes = 16_384;
/** A watch needs the node's `LargeRevisionPermit` to collect more than this many bytes of one revision. */
const smallRevisionBytesMax = 131_072;
const revisionBytesMax = 128 * 1_048_576;

export class Watcher implements WatchListener, RevisionEventCollector {
  readonly id: bigint;
  readonly options: WatcherOptions;
  /** The time of the last response. */
  lastSentMs = 0;
  private readonly owner: WatcherOwner;
  private readonly dropsAllEvents: boolean;
  private handle: WatchHandle | undefined;
  /** The revision in the last header. */
  private reportedRevision: Revision;
  /** The create request has not been answered yet. */
  private isCreatePending = true;
  private onCreateResponse: (() => void) | undefined;
  /** Whole revisions that wait for the rest of their delivery, to share a response with it. */
  private unsentGroups: EventGroup[] = [];
  /** The events of a revision whose further parts have not arrived. */
  private partialRevisionGroups: EventGroup[] = [];
  private partialRevisionBytes = 0;
  /** The part of `partialRevisionBytes` that no other watch held before this one, and that its call accounts for. */
  private reservedBytes = 0;
  /**
   * Set if the watch starts at the compacted revision. etcd has no previous values there, and Kubernetes recognizes
   * by their absence that it must list again.
   */
  private compactedStartRevision: Revision | undefined;
  private unreturnedCreditBytes = 0;
  private isClosed = false;

  /** `reported` is the revision for the `created` response. */
  constructor(owner: WatcherOwner, id: bigint, request: Message<'WatchCreateRequest'>, reported: Revision) {
    this.owner = owner;
    this.id = id;
    this.options = {
      startRevision: request.start_revision,
      dropsPuts: request.filters.includes('NOPUT'),
      dropsDeletes: request.filters.includes('NODELETE'),
      wantsPrevious: request.prev_kv,
      wantsProgress: request.progress_notify,
      wantsFragments: request.fragment,
    };
    this.reportedRevision = reported;
    this.dropsAllEvents = this.options.dropsPuts && this.options.dropsDeletes;
  }

  get transport(): WatchTransport {
    return this.owner.transport;
  }

  /** A progress response waits for the events of all watches, and Kubernetes' consistent reads wait for it. */
  get isUrgent(): boolean {
    return this.owner.isProgressPending;
  }

  releaseHeldEvents(): void {
    this.handle?.releaseHeldEvents();
  }

  /**
   * Watches the changes after `revision`. If the create request cannot be answered at once, returns a promise that
   * resolves when it has been.
   */
  open(span: KeySpan, revision: Revision): Promise<void> | undefined {
    const { dropsPuts, dropsDeletes, wantsPrevious } = this.options;
    const { context, call } = this.owner;
    const only = dropsPuts ? 'deletes' : dropsDeletes ? 'puts' : 'all';
    const previous = wantsPrevious && !this.dropsAllEvents;
    if (previous && revision + 1 === context.cluster().compactedRevision) this.compactedStartRevision = revision + 1;
    const watch = {
      ranges: [span],
      from: 'place',
      revision,
      sub: subRevisionMax,
      only,
      keysOnly: false,
      previous,
      resync: false,
    } as const;
    const principal = { ...call.principal, connection: call.connection };
    this.handle = context.backend.watch(watch, principal, creditBytes, this);
    if (!this.handle.isAccepted()) return new Promise((resolve) => (this.onCreateResponse = resolve));
    this.sendCreated();
    return undefined;
  }

  /**
   * The revision that a progress notification may name now. `undefined` while the watch is catching up, has
   * undelivered events, or has not reached its start revision (etcd#15220).
   */
  syncedRevision(): Revision | undefined {
    const revision =
      !this.isCreatePending && this.partialRevisionGroups.length === 0 ? this.handle?.syncedRevision() : undefined;
    return revision !== undefined && revision >= Math.max(this.options.startRevision, this.reportedRevision)
      ? revision
      : undefined;
  }

  notifyProgress(): void {
    const revision = this.syncedRevision();
    if (revision !== undefined) this.send({}, revision);
  }

  /** If the heartbeat is a progress notification, it repeats the last header if the watch may name no later revision. */
  sendHeartbeat(): void {
    if (this.isCreatePending) return;
    this.owner.responses.sendHeartbeat?.(() => this.send({}, this.syncedRevision() ?? this.reportedRevision));
  }

  onEvents(frames: readonly WatchEvent[], bytes: number, hasMore: boolean): void {
    if (this.isClosed) return;
    const { owner } = this;
    this.sendCreated();
    this.unreturnedCreditBytes += bytes;
    if (frames.some((frame) => frame.kind === 'mark' && frame.state === 'stalled'))
      return owner.fail(owner.call.requiresLeader ? etcdErrors.noLeader : etcdErrors.stopped);
    const visible =
      this.compactedStartRevision === undefined ? frames : omitPrevious(frames, this.compactedStartRevision);
    for (const run of this.dropsAllEvents ? [] : groupEvents(visible)) {
      if (!run.isLastRevisionPartial && this.partialRevisionGroups.length === 0) {
        this.unsentGroups.push(run);
        continue;
      }
      this.flushUnsentGroups();
      this.collectEvents(run);
      if (this.partialRevisionBytes > revisionBytesMax)
        return this.cancel({ compact_revision: (this.partialRevisionGroups[0] ?? run).revision + 1 });
      if (!run.isLastRevisionPartial) this.sendEvents(this.takePartialRevision(), run.revision);
    }
    if (hasMore) return;
    this.flushUnsentGroups();
    this.returnCredit();
    owner.onDelivered();
  }

  onEnd(error: KvorumError): void {
    if (this.isClosed) return;
    const { owner } = this;
    if (KvorumError.is(error, 'COMPACTED')) {
      const oldest = owner.context.backend.cluster()?.oldestWatchRevision;
      if (oldest === undefined) return owner.fail(etcdErrors.stopped);
      this.sendCreated();
      return this.cancel({ compact_revision: oldest });
    }
    const status = toEtcdError(error);
    const isOfThisWatch = status.code === grpcCodes.PERMISSION_DENIED || status.code === grpcCodes.RESOURCE_EXHAUSTED;
    if (!isOfThisWatch) return owner.fail(etcdErrors.stopped);
    if (owner.call.principal.tokenId === undefined) return this.reject(status.message);
    // If the token is no longer valid, end the whole stream. A client resumes an ended stream with a new
    // token, but gives up a watch that is cancelled.
    void isTokenExpiredOrRevoked(owner.context, owner.call).then((isLost) => {
      if (isLost) owner.fail(etcdErrors.stopped);
      else if (!this.isClosed) this.reject(status.message);
    });
  }

  private reject(reason: string): void {
    if (!this.isCreatePending) return this.cancel({ cancel_reason: reason });
    this.owner.rejectCreate(reason);
    this.close();
  }

  /**
   * Lets the node send more events (flow control). A slow stream gets no credit, so its watches fall behind
   * and catch up from history later.
   */
  returnCredit(): void {
    const { responses, largeRevisionPermit } = this.owner;
    if (this.isClosed || this.unreturnedCreditBytes === 0) return;
    if (!largeRevisionPermit.isHeldBy(this)) {
      if (!responses.isWritable) return this.owner.awaitWritable(this);
      if (this.partialRevisionBytes > smallRevisionBytesMax && !largeRevisionPermit.acquire(this)) return;
    }
    const bytes = this.unreturnedCreditBytes;
    this.unreturnedCreditBytes = 0;
    this.handle?.returnCredit(bytes);
  }

  /** Sends the watch's last response. A part of a revision is dropped. */
  cancel(details: WatchResponse = {}): void {
    this.send({ ...details, canceled: true }, this.reportedRevision);
    this.close();
  }

  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.handle?.close();
    this.takePartialRevision();
    this.onCreateResponse?.();
    this.owner.onClosed(this);
  }

  private sendCreated(): void {
    if (!this.isCreatePending) return;
    this.isCreatePending = false;
    this.send({ created: true }, this.reportedRevision);
    this.onCreateResponse?.();
    this.onCreateResponse = undefined;
  }

  private collectEvents(run: EventGroup): void {
    this.partialRevisionGroups.push(run);
    this.partialRevisionBytes += run.sizeBytesMax;
    if (run.refCount++ > 0) return;
    this.reservedBytes += run.sizeBytesMax;
    this.owner.call.reservedMemoryBytes += run.sizeBytesMax;
  }

  private takePartialRevision(): EventGroup[] {
    const { partialRevisionGroups } = this;
    for (const run of partialRevisionGroups) run.refCount--;
    this.owner.call.reservedMemoryBytes -= this.reservedBytes;
    this.partialRevisionGroups = [];
    this.partialRevisionBytes = 0;
    this.reservedBytes = 0;
    this.owner.largeRevisionPermit.release(this);
    return partialRevisionGroups;
  }

  private flushUnsentGroups(): void {
    const runs = this.unsentGroups;
    const last = runs.at(-1);
    if (last === undefined) return;
    this.unsentGroups = [];
    this.sendEvents(runs, last.revision);
  }

  /** All fragments are sent at once, because the Go client drops events if anything comes between them. */
  private sendEvents(runs: readonly EventGroup[], revision: Revision): void {
    const fragments = this.options.wantsFragments ? splitIntoFragments(runs) : [runs];
    fragments.forEach((some, at) => this.send({ fragment: at < fragments.length - 1 }, revision, some));
  }

  private send(response: WatchResponse, revision: Revision, runs: readonly EventGroup[] = []): void {
    const { context, responses } = this.owner;
    this.reportedRevision = revision;
    this.lastSentMs = context.nowMs();
    const events = runs.map(({ message }) => message);
    responses.send({ header: context.buildHeader(revision), watch_id: this.id, ...response }, events);
  }
}
