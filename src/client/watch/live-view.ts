// Implements `kv.live()`: a local copy of a key range (a live view), kept up to date by a watch. Whole
// revisions are applied atomically, so readers never see half a transaction or a mix of two revisions. If the
// watch falls behind a compaction, it receives the full current state (a resync). That state replaces the
// entries, and readers get the difference. A view whose watch has failed refuses reads, because its entries are stale.

import { exponentialBackoffMs } from '../../base/backoff.js';
import { toByteString, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import { isAborted, cancelOnAbort, abortReason, stopListening } from '../calls/abort-signals.js';
import { checkKey, noOptions, checkOptions, checkRevision, checkSignal, checkTimeout } from '../arguments.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import type { ClientEngine } from '../engine/engine.js';
import type { Entry } from '../entry.js';
import type { BytesLike, CallOptions } from '../options.js';
import { Subscription, type ReceivedBatch, type WatchQuery } from './subscription.js';
import { doneResult, PendingReads } from './pending-reads.js';
import { ReadThrough, type KeyReader } from './read-through.js';
import { WatchEvent, type LiveChanges, type LiveView, type WatchBatch, type WatchStatus } from './types.js';
import { defineInspectFields } from '../calls/printable.js';

type PreviousEntries = ReadonlyMap<ByteString, Entry | undefined>;

/** A caller that waits for a revision or for the view to end. */
interface RevisionWaiter {
  readonly revision: Revision;
  readonly onDone: (error: KvorumError | undefined) => void;
}

/** The pauses between attempts to open a view again that was denied access. */
const reopenDelayMsMin = 500;
const reopenDelayMsMax = 10_000;

export class OpenLiveView implements LiveView {
  readonly #engine: ClientEngine;
  readonly #query: WatchQuery;
  readonly #timeoutMs: number;
  readonly #changeIterators = new Set<ChangeIterator>();
  readonly #waiters = new Set<RevisionWaiter>();
  readonly #readThrough: ReadThrough;
  #subscription: Subscription;
  #entries = new Map<ByteString, Entry>();
  /** Sorted by key; built on demand. */
  #sortedEntries: readonly Entry[] | undefined;
  #revision: Revision = 0;
  /** The initial snapshot has arrived. */
  #hasSnapshot = false;
  /** Events of the revision or snapshot that is still incomplete. */
  #incompleteEvents: WatchEvent[] = [];
  /** Why the watch has ended. DENIED lasts only until a new watch has delivered its snapshot. */
  #error: KvorumError | undefined;
  #denialCount = 0;
  #isClosed = false;
  #isExcluded: ((entry: Entry) => boolean) | undefined;

  /** `timeoutMs` is the default call timeout. */
  constructor(engine: ClientEngine, query: WatchQuery, timeoutMs: number, reader: KeyReader) {
    this.#engine = engine;
    this.#readThrough = new ReadThrough(engine, reader);
    this.#timeoutMs = timeoutMs;
    this.#query = query;
    this.#subscription = this.#subscribe();
  }

  get size(): number {
    this.#throwIfFailed();
    return this.#entries.size;
  }

  get revision(): Revision {
    return this.#revision;
  }

  get status(): WatchStatus {
    return this.#isAwaitingAccess ? { state: 'stalled', revision: this.#revision } : this.#subscription.status;
  }

  get(key: BytesLike): Entry | undefined {
    this.#throwIfFailed();
    return this.#entries.get(checkKey(key));
  }

  has(key: BytesLike): boolean {
    this.#throwIfFailed();
    return this.#entries.has(checkKey(key));
  }

  async fetch(key: BytesLike, options: CallOptions = noOptions): Promise<Entry | undefined> {
    const given = checkOptions(options, 'fetch');
    const [timeoutMs, signal] = [checkTimeout(given.timeoutMs, this.#timeoutMs), checkSignal(given.signal)];
    this.#throwIfFailed();
    const name = checkKey(key);
    const cached = this.#entries.get(name);
    const isInView = ({ start, end }: WatchQuery['ranges'][number]): boolean =>
      name >= start && (end === undefined || name < end);
    if (cached !== undefined || !this.#query.ranges.some(isInView)) return cached;
    // The entry is not added to the view, whose entries are all of one revision.
    const entry = await this.#readThrough.read(name, timeoutMs, signal);
    return entry !== undefined && this.#isExcluded?.(entry) === true ? undefined : entry;
  }

  [Symbol.iterator](): IterableIterator<Entry> {
    this.#throwIfFailed();
    this.#sortedEntries ??= [...this.#entries].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, entry]) => entry);
    return this.#sortedEntries[Symbol.iterator]() as IterableIterator<Entry>;
  }

  async reached(revision: Revision, options: CallOptions = noOptions): Promise<void> {
    const given = checkOptions(options, 'reached');
    const timeoutMs = checkTimeout(given.timeoutMs, this.#timeoutMs);
    const signal = checkSignal(given.signal);
    await this.#waitUntil(checkRevision(revision, 'revision', 0), timeoutMs, signal, () => {
      const message = `the view is at revision ${this.#revision} and did not reach ${revision} within ${timeoutMs} ms`;
      return new KvorumError('TIMEOUT', message);
    });
  }

  /** Treats matching entries as absent. Call it before anything reads the view. */
  exclude(isExcluded: (entry: Entry) => boolean): void {
    this.#isExcluded = isExcluded;
    for (const [key, entry] of this.#entries) if (isExcluded(entry)) this.#entries.delete(key);
  }

  /** Resolves when the initial snapshot has arrived. */
  waitForSnapshot(timeoutMs: number, signal: AbortSignal | undefined): Promise<void> {
    return this.#waitUntil(0, timeoutMs, signal, () => {
      const message = `live: no node returned the entries within ${timeoutMs} ms (${this.#engine.describe()})`;
      return new KvorumError('UNAVAILABLE', message, { details: { endpoints: this.#engine.stateByAddress() } });
    });
  }

  #waitUntil(
    revision: Revision,
    timeoutMs: number,
    signal: AbortSignal | undefined,
    timeoutError: () => KvorumError,
  ): Promise<void> {
    if (this.#error !== undefined) return Promise.reject(this.#error);
    if (this.#hasSnapshot && this.#revision >= revision) return Promise.resolve();
    if (isAborted(signal)) return Promise.reject(abortedError(abortReason(signal)));
    return new Promise((resolve, reject) => {
      const timer = this.#engine.createTimer(() => waiter.onDone(timeoutError()));
      const abort = { cancel: (cause: unknown): void => waiter.onDone(abortedError(cause)) };
      const waiter: RevisionWaiter = {
        revision,
        onDone: (error) => {
          if (!this.#waiters.delete(waiter)) return;
          timer.clear();
          if (signal !== undefined) stopListening(signal, abort);
          this.#engine.endCallerWait();
          if (error === undefined) resolve();
          else reject(error);
        },
      };
      if (signal !== undefined) cancelOnAbort(signal, abort);
      this.#waiters.add(waiter);
      this.#engine.beginCallerWait();
      timer.set(this.#engine.nowMs() + timeoutMs);
    });
  }

  changes(): AsyncIterableIterator<LiveChanges> {
    const feed = new ChangeIterator(
      this.#engine,
      (before) => this.#changesSince(before),
      () => this.#changeIterators.delete(feed),
    );
    this.#changeIterators.add(feed);
    if (this.#error !== undefined) feed.end(this.#error);
    return feed;
  }

  close(): void {
    this.#subscription.close();
    this.#end(new KvorumError('CLOSED', 'the view was closed'));
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  #subscribe(): Subscription {
    return new Subscription(this.#engine, this.#query, {
      onBatch: (arrived) => this.#applyBatch(arrived),
      onStart: () => undefined,
      onProgress: (revision) => this.#advanceToRevision(revision),
      hasUnreadBatches: () => false,
      onEnd: (error) => this.#end(error),
    });
  }

  get #isAwaitingAccess(): boolean {
    return this.#error?.code === 'DENIED' && this.#hasSnapshot && !this.#isClosed;
  }

  #throwIfFailed(): void {
    if (this.#error === undefined || this.#error.code === 'CLOSED') return;
    const { code, message, details } = this.#error;
    const advice = this.#isAwaitingAccess ? 'it resumes when access is granted again' : 'open a new view';
    const failure = `the live view has received no changes since revision ${this.#revision}: ${message}; ${advice}`;
    throw new KvorumError(code, failure, { details, cause: this.#error });
  }

  #applyBatch({ batch, bytes, sourceStream }: ReceivedBatch): void {
    sourceStream.markConsumed(bytes);
    if (batch.isFirst) this.#incompleteEvents = [];
    for (const event of batch.events) this.#incompleteEvents.push(event);
    if (!batch.more) this.#apply(batch);
  }

  #apply({ kind, revision }: WatchBatch): void {
    const before = new Map<ByteString, Entry | undefined>();
    if (kind === 'resync') for (const [key, entry] of this.#entries) before.set(key, entry);
    const entries = kind === 'resync' ? new Map<ByteString, Entry>() : this.#entries;
    for (const { key: bytes, entry } of this.#incompleteEvents) {
      const key = toByteString(bytes);
      before.set(key, this.#entries.get(key));
      if (entry === undefined || this.#isExcluded?.(entry) === true) entries.delete(key);
      else entries.set(key, entry);
    }
    this.#incompleteEvents = [];
    this.#entries = entries;
    this.#sortedEntries = undefined;
    this.#hasSnapshot = true;
    this.#error = undefined;
    this.#denialCount = 0;
    this.#advanceToRevision(revision);
    for (const feed of this.#changeIterators) feed.recordChanges(before, entries);
  }

  #advanceToRevision(revision: Revision): void {
    this.#revision = revision;
    for (const waiter of [...this.#waiters]) if (waiter.revision <= revision) waiter.onDone(undefined);
  }

  /** The events for the keys that differ from `before`. */
  #changesSince(before: PreviousEntries): LiveChanges | undefined {
    const revision = this.#revision;
    const events: WatchEvent[] = [];
    for (const [key, previous] of before) {
      const entry = this.#entries.get(key);
      if (entry?.modRevision === previous?.modRevision) continue;
      events.push(new WatchEvent(key, entry?.modRevision ?? revision, entry, previous));
    }
    return events.length === 0 ? undefined : { revision, events };
  }

  #end(error: KvorumError): void {
    if (this.#isClosed) return;
    this.#isClosed = error.code === 'CLOSED';
    // Closing a failed view does not make its entries current.
    if (!this.#isClosed || this.#error === undefined) this.#error = error;
    if (this.#isAwaitingAccess) this.#reopenLater();
    for (const waiter of [...this.#waiters]) waiter.onDone(error);
    for (const feed of [...this.#changeIterators]) feed.end(error);
  }

  #reopenLater(): void {
    const delayMs = exponentialBackoffMs(this.#denialCount++, reopenDelayMsMin, reopenDelayMsMax);
    this.#engine.sleepRandom(delayMs / 2, delayMs, () => {
      if (!this.#isClosed) this.#subscription = this.#subscribe();
    });
  }

  static {
    defineInspectFields(this.prototype, 'LiveView', describeView);
  }
}

rejectExtraArguments(OpenLiveView.prototype, { fetch: 2, reached: 2 }, { get: 1, has: 1, changes: 0, close: 0 });

/** The fields that `console.log` shows. The size of a failed view throws. */
export function describeView(view: Pick<LiveView, 'size' | 'revision' | 'status'>): Record<string, unknown> {
  const { revision, status } = view;
  try {
    return { size: view.size, revision, status };
  } catch (error) {
    return { error, revision, status };
  }
}

/**
 * The changes of a view for one reader. For a slow reader it stores only the last entry seen of each changed
 * key.
 */
class ChangeIterator implements AsyncIterableIterator<LiveChanges> {
  readonly #pendingReads: PendingReads<LiveChanges>;
  readonly #changesSince: (before: PreviousEntries) => LiveChanges | undefined;
  readonly #onClosed: () => void;
  #previousEntries = new Map<ByteString, Entry | undefined>();

  constructor(
    engine: ClientEngine,
    changesSince: (before: PreviousEntries) => LiveChanges | undefined,
    onClosed: () => void,
  ) {
    this.#pendingReads = new PendingReads(engine);
    this.#changesSince = changesSince;
    this.#onClosed = onClosed;
  }

  /** `now` holds the current entries. A key that is back in the state its reader last saw is dropped. */
  recordChanges(before: PreviousEntries, now: ReadonlyMap<ByteString, Entry>): void {
    for (const [key, entry] of before) {
      const known = this.#previousEntries.has(key) ? this.#previousEntries.get(key) : entry;
      if (known?.modRevision === now.get(key)?.modRevision) this.#previousEntries.delete(key);
      else this.#previousEntries.set(key, known);
    }
    const changes = this.#pendingReads.isWaiting ? this.#takeChanges() : undefined;
    if (changes !== undefined) this.#pendingReads.deliver(changes);
  }

  next(): Promise<IteratorResult<LiveChanges>> {
    const value = this.#takeChanges();
    return value === undefined ? this.#pendingReads.wait() : Promise.resolve({ done: false, value });
  }

  return(): Promise<IteratorResult<LiveChanges>> {
    this.#previousEntries.clear();
    this.end(undefined);
    return Promise.resolve(doneResult);
  }

  /** Changes recorded earlier can still be read. */
  end(error: KvorumError | undefined): void {
    this.#onClosed();
    this.#pendingReads.end(error);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  #takeChanges(): LiveChanges | undefined {
    const before = this.#previousEntries;
    if (before.size === 0) return undefined;
    this.#previousEntries = new Map();
    return this.#changesSince(before);
  }
}

function abortedError(cause: unknown): KvorumError {
  return new KvorumError('ABORTED', 'the call was aborted', { cause });
}
