// What watches and views give.

import { fromByteString, type ByteString } from '../../base/bytes.js';
import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type { BytesLike, CallOptions, WatchPosition } from '../options.js';
import { printableBytes, showFields } from '../printable.js';

/** One change of one key. */
export class WatchEvent {
  readonly kind: 'put' | 'delete';
  /** That wrote or deleted it; of an entry that was there before, as in a resync, its own `modRevision`. */
  readonly revision: Revision;
  /** As it was written; `undefined`: the key was deleted. */
  readonly entry: Entry | undefined;
  /** With the option `previous`: as it was before; `undefined`: it did not exist. */
  readonly previous: Entry | undefined;
  readonly #key: ByteString;

  /** @internal */
  constructor(
    key: ByteString,
    revision: Revision,
    entry: Entry | undefined,
    previous: Entry | undefined = undefined,
  ) {
    this.kind = entry === undefined ? 'delete' : 'put';
    this.revision = revision;
    this.entry = entry;
    this.previous = previous;
    this.#key = key;
  }

  /** The key's bytes. A new array at each call. */
  get key(): Uint8Array {
    return fromByteString(this.#key);
  }

  /** The key as UTF-8 text. Bytes that are not UTF-8 become U+FFFD. */
  get keyText(): string {
    return this.entry?.keyText ?? Buffer.from(this.#key, 'latin1').toString('utf8');
  }

  static {
    showFields(this.prototype, 'WatchEvent', ({ kind, key, keyText, revision, entry, previous }) => ({
      kind,
      ...printableBytes('key', key),
      keyText,
      revision,
      entry,
      previous,
    }));
  }
}

/** What one revision did to the keys of a watch; or what there is, where no change can be told. */
export interface WatchBatch {
  /**
   * `changes`: they follow on everything that was given before. `resync`: they do not; the events are all
   * entries there are, as puts, and what is not among them does not exist any more.
   */
  readonly kind: 'changes' | 'resync';
  readonly revision: Revision;
  readonly events: readonly WatchEvent[];
  /**
   * The next batch goes on with the same revision, or the same set. A set that is cut off is followed by
   * another one, from its beginning: then `isFirst` is true again.
   */
  readonly more: boolean;
  /** Nothing of the same revision, or the same set, was given before. */
  readonly isFirst: boolean;
  /**
   * Of a resync. `current`: it was asked for. `compacted`: history is gone. `restored`: the cluster was
   * restored from a backup, so changes that were given may be undone; known by a leap of 2^31 revisions or
   * more.
   */
  readonly reason: 'current' | 'compacted' | 'restored' | undefined;
  /** Give it to `startAfter`, in whatever process, to go on behind this batch. */
  readonly position: WatchPosition;
}

export interface WatchStatus {
  /**
   * `live`: changes arrive as they happen. `catchingUp`: there are more that have not arrived. `stalled`: no
   * node that knows what is newest can be heard now; another one is looked for. `ended`: nothing will arrive.
   */
  readonly state: 'live' | 'catchingUp' | 'stalled' | 'ended';
  /** Everything through here has arrived; 0: nothing has. */
  readonly revision: Revision;
}

/** A watch that is open: iterate over it once. It is closed when the loop ends, however that ends. */
export interface Watch extends AsyncIterableIterator<WatchBatch>, AsyncDisposable {
  /** The revision behind which it begins, once a node has said so. Rejects when the watch ends before. */
  readonly started: Promise<Revision>;
  readonly status: WatchStatus;
  /**
   * Behind the last batch that was taken, or farther, where what came since changed no key of the watch: to
   * go on from in another process. `undefined` before it is known where the watch begins.
   */
  readonly position: WatchPosition | undefined;
  /** Ends the loop, after what has arrived. */
  close(): void;
}

/** Changes that were asked for, in the order in which a watch gives them. */
export interface ChangesPage {
  readonly events: readonly WatchEvent[];
  /** Ask on from here. */
  readonly position: WatchPosition;
  /** There are further changes now. */
  readonly more: boolean;
}

/** What has changed in a view since its reader was told last: each key once, as it was then and is now. */
export interface LiveChanges {
  /** Of the view. */
  readonly revision: Revision;
  /** With `previous`, always. */
  readonly events: readonly WatchEvent[];
}

/** The entries of a range, as the store had them at `revision`; it follows what is written. */
export interface LiveView extends Iterable<Entry>, AsyncDisposable {
  /** Entries. */
  readonly size: number;
  /** All entries are of this moment. */
  readonly revision: Revision;
  /** Whether it still hears what is newest. A view that has ended keeps what it had, and grows old. */
  readonly status: WatchStatus;
  /** `undefined`: the key does not exist, or is not of the range. */
  get(key: BytesLike): Entry | undefined;
  has(key: BytesLike): boolean;
  /**
   * Resolves when the view has everything through a revision: what a write gave, so that it can be seen here.
   * Where that changed no key of the range it takes up to 2 s. Fails with TIMEOUT, ABORTED or CLOSED.
   */
  reached(revision: Revision, options?: CallOptions): Promise<void>;
  /** In byte order of the keys. */
  [Symbol.iterator](): IterableIterator<Entry>;
  /**
   * What changes from now on. A reader that is slow is told each key once, however often it has changed. Ends
   * when the view is closed; fails when it cannot go on.
   */
  changes(): AsyncIterableIterator<LiveChanges>;
  close(): void;
}
