// Wraps the client's ranges, watches and live views so that they yield collection entries with ids and
// decoded values.

import type { Revision } from '../../kv/commands.js';
import { rejectExtraArguments } from '../calls/extra-arguments.js';
import type { Entry } from '../entry.js';
import type { EntryRange } from '../api.js';
import type { CallOptions, WatchPosition } from '../options.js';
import { describeView } from '../watch/live-view.js';
import type { LiveView, Watch, WatchBatch, WatchEvent, WatchStatus } from '../watch/types.js';
import type { CollectionEntry } from './entry.js';
import { hideLockKey } from './lock-keys.js';
import type {
  CollectionChanges,
  CollectionEvent,
  CollectionRange,
  CollectionView,
  CollectionWatch,
  WithCollectionEvents,
} from './types.js';
import { defineInspectFields } from '../calls/printable.js';

type EntryConverter<Value> = (stored: Entry) => CollectionEntry<Value>;

export class TypedRange<Value> implements CollectionRange<Value> {
  readonly #range: EntryRange;
  readonly #toEntry: EntryConverter<Value>;

  constructor(range: EntryRange, toEntry: EntryConverter<Value>) {
    this.#range = range;
    this.#toEntry = toEntry;
  }

  get revision(): Revision | undefined {
    return this.#range.revision;
  }

  async all(): Promise<CollectionEntry<Value>[]> {
    return (await this.#range.all()).map(this.#toEntry);
  }

  async *[Symbol.asyncIterator](): AsyncIterator<CollectionEntry<Value>, void, void> {
    for await (const stored of this.#range) yield this.#toEntry(stored);
  }

  static {
    defineInspectFields(this.prototype, 'CollectionRange', ({ revision }) => ({ revision }));
  }
}

rejectExtraArguments(TypedRange.prototype, { all: 0 });

/**
 * Yields each batch with typed events, omitting those of lock keys. Closing it closes the underlying
 * iterator.
 */
class TypedBatches<
  Batch extends { readonly events: readonly WatchEvent[] } & Partial<Pick<WatchBatch, 'kind' | 'isFirst' | 'more'>>,
  Value,
> implements AsyncIterableIterator<WithCollectionEvents<Batch, Value>> {
  readonly #batches: AsyncIterableIterator<Batch>;
  readonly #prefix: string;
  readonly #toEntry: EntryConverter<Value>;
  readonly #withPrevious: boolean;
  /** The last call of `next`. A call may skip batches, so concurrent calls run one after the other. */
  #lastRead: Promise<unknown> = Promise.resolve();

  constructor(
    batches: AsyncIterableIterator<Batch>,
    prefix: string,
    toEntry: EntryConverter<Value>,
    withPrevious: boolean,
  ) {
    this.#batches = batches;
    this.#prefix = prefix;
    this.#toEntry = toEntry;
    this.#withPrevious = withPrevious;
  }

  next(): Promise<IteratorResult<WithCollectionEvents<Batch, Value>, undefined>> {
    const next = this.#lastRead.then(() => this.#read());
    this.#lastRead = next.catch(() => undefined);
    return next;
  }

  async return(): Promise<IteratorResult<WithCollectionEvents<Batch, Value>, undefined>> {
    await this.#batches.return?.();
    return { done: true, value: undefined };
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async #read(): Promise<IteratorResult<WithCollectionEvents<Batch, Value>, undefined>> {
    for (;;) {
      const next = await this.#batches.next();
      if (next.done === true) return { done: true, value: undefined };
      const batch = next.value;
      const events = batch.events.flatMap((event) => this.#toTypedEvent(event) ?? []);
      // Skip a batch that held only lock keys. A resync (the full state, sent after compaction) and the parts
      // of a revision that spans several batches are kept even when empty, because the reader needs their
      // boundaries.
      const isWholeRevision = batch.kind === 'changes' && batch.isFirst === true && batch.more === false;
      if (isWholeRevision && events.length === 0 && batch.events.length > 0) continue;
      return { done: false, value: { ...batch, events } as WithCollectionEvents<Batch, Value> };
    }
  }

  #toTypedEvent(event: WatchEvent): CollectionEvent<Value> | undefined {
    const entry = hideLockKey(event.entry);
    const previous = hideLockKey(event.previous);
    const isOfLock = entry !== event.entry || previous !== event.previous;
    if (isOfLock && entry === undefined && previous === undefined) return undefined;
    const fields = {
      id: event.keyText.slice(this.#prefix.length),
      revision: event.revision,
      previous: previous === undefined || !this.#withPrevious ? undefined : this.#toEntry(previous),
    };
    if (entry === undefined) return { kind: 'delete', ...fields, entry };
    return { kind: 'put', ...fields, entry: this.#toEntry(entry) };
  }
}

export class TypedWatch<Value> extends TypedBatches<WatchBatch, Value> implements CollectionWatch<Value> {
  readonly #watch: Watch;

  constructor(watch: Watch, prefix: string, toEntry: EntryConverter<Value>, withPrevious: boolean) {
    super(watch, prefix, toEntry, withPrevious);
    this.#watch = watch;
  }

  get started(): Promise<Revision> {
    return this.#watch.started;
  }

  get status(): WatchStatus {
    return this.#watch.status;
  }

  get position(): WatchPosition | undefined {
    return this.#watch.position;
  }

  close(): void {
    this.#watch.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  static {
    defineInspectFields(this.prototype, 'CollectionWatch', ({ status, position }) => ({ status, position }));
  }
}

rejectExtraArguments(TypedWatch.prototype, {}, { close: 0 });

export class TypedView<Value> implements CollectionView<Value> {
  readonly #view: LiveView;
  readonly #prefix: string;
  readonly #idToKey: (id: string) => string;
  readonly #toEntry: EntryConverter<Value>;

  constructor(view: LiveView, prefix: string, idToKey: (id: string) => string, toEntry: EntryConverter<Value>) {
    this.#view = view;
    this.#prefix = prefix;
    this.#idToKey = idToKey;
    // A view is read often, so each entry is decoded once and cached for as long as the entry exists.
    const entries = new WeakMap<Entry, CollectionEntry<Value>>();
    this.#toEntry = (stored) => {
      const known = entries.get(stored);
      if (known !== undefined) return known;
      const entry = toEntry(stored);
      entries.set(stored, entry);
      return entry;
    };
  }

  get size(): number {
    return this.#view.size;
  }

  get revision(): Revision {
    return this.#view.revision;
  }

  get status(): WatchStatus {
    return this.#view.status;
  }

  get(id: string): CollectionEntry<Value> | undefined {
    const stored = this.#view.get(this.#idToKey(id));
    return stored === undefined ? undefined : this.#toEntry(stored);
  }

  has(id: string): boolean {
    return this.#view.has(this.#idToKey(id));
  }

  async fetch(id: string, options?: CallOptions): Promise<CollectionEntry<Value> | undefined> {
    const stored = await this.#view.fetch(this.#idToKey(id), options);
    return stored === undefined ? undefined : this.#toEntry(stored);
  }

  reached(revision: Revision, options?: CallOptions): Promise<void> {
    return this.#view.reached(revision, options);
  }

  *[Symbol.iterator](): IterableIterator<CollectionEntry<Value>> {
    for (const stored of this.#view) yield this.#toEntry(stored);
  }

  changes(): AsyncIterableIterator<CollectionChanges<Value>> {
    return new TypedBatches(this.#view.changes(), this.#prefix, this.#toEntry, true);
  }

  close(): void {
    this.#view.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#view[Symbol.asyncDispose]();
  }

  static {
    defineInspectFields(this.prototype, 'CollectionView', describeView);
  }
}

rejectExtraArguments(TypedView.prototype, { fetch: 2, reached: 2 }, { get: 1, has: 1, changes: 0, close: 0 });
