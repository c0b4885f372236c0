// One snapshot on its way to one peer: offer, cursor, history after it, what was written meanwhile,
// sessions, applied record. While others write, nearly half of the time is left to them. Must never have
// more than the window unacknowledged, nor finish on a view while its store is far ahead of it: the
// receiver would need a log that is gone by then. A rule of the core is not decided here: the peer's log is
// told of the snapshot by whoever started this.

import type { Clock, Millis, NodeId, TimerHandle, Timers } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { placeOf, type HistoryPlace } from '../../kv/records/schema.js';
import { SnapshotReader, type ViewState } from '../../kv/snapshot/reader.js';
import { recordsBytes, type StoreRecord, type StoreView } from '../../kv/store.js';
import { tableKinds } from '../../kv/tables/index.js';
import type {
  SnapshotCursor,
  SnapshotPart,
  SnapshotResult,
  SnapshotFrame,
} from '../../wire/snapshots/frames.js';
import { hashChunk } from '../../wire/snapshots/codec.js';

/** Keys and values of a chunk, or one larger record: with its frame it stays under 256 KiB. */
export const chunkBytesDefault = 200 * 1_024;

/** Records of a chunk: what the receiver does with them in one go takes about two milliseconds. */
const chunkRecordsMax = 512;

/** Chunks sent and not answered. Both sides keep to it. */
export const windowChunks = 2;

/** Without any progress for this long it is given up. */
const patienceMs = 10_000;
/** Until a full link, or the own store that is behind the receiver's, is tried again. */
const retryMs = 100;
/** While others write, the rest after each page, as a part of what reading it took; and the longest one. */
const restPart = 0.75;
const restMsMax: Millis = 100;
/**
 * Views of one snapshot. Beyond, writes are nearly as fast as its sending: a newer view gains next to
 * nothing.
 */
const viewsMax = 16;

export interface OutgoingOptions {
  readonly peer: NodeId;
  readonly sendingId: number;
  readonly clock: Clock;
  readonly timers: Timers;
  /** A view older than this many entries is followed by a newer one before the snapshot ends. */
  readonly viewEntriesMax: number;
  /** Bytes of keys and values of one chunk, or one larger record. */
  readonly chunkBytesMax: number;
  /** A view with all tables and at least what is durable now. May throw a KvorumError. */
  openView(): StoreView;
  /** What the store holds durably; a view opened now shows this or more. */
  durableAppliedIndex(): number;
  /** Grows while anybody writes. */
  appliedIndex(): number;
  send(frame: SnapshotFrame): boolean;
  /** The store gave back other bytes than were written to it. Comes after `ended`. */
  damaged(error: Error): void;
  /** Called once, never before `start` returns. */
  ended(outcome: SendOutcome): void;
}

export interface SendOutcome {
  readonly installed: boolean;
  /** By the peer, which may refuse again. */
  readonly refused: boolean;
  /** The own store could not be read, and may not be the next time either. */
  readonly unreadable: boolean;
  readonly reason: string;
}

export class OutgoingSnapshot {
  readonly sendingId: number;
  private readonly options: OutgoingOptions;
  private state: 'reading' | 'offered' | 'behind' | 'sending' | 'over' = 'reading';
  private reader: SnapshotReader | undefined;
  /** Of a view that is to take the place of that one. */
  private nextReader: SnapshotReader | undefined;
  /** Of the newest view. */
  private applied: ViewState | undefined;
  private viewIndex = 0;
  private views = 0;
  /** Entries that the view before this one was behind the store when its history was sent. */
  private lag = Infinity;
  private part: SnapshotPart = 'history';
  /** History through here was cut into chunks, or is at the receiver already. */
  private place: HistoryPlace = { revision: 0, sub: 0 };
  /** The next chunk, cut and not yet sent. */
  private ready: readonly StoreRecord[] | undefined;
  private sent = 0;
  private acknowledged = 0;
  private filling = false;
  /** Applied when the last page was read. */
  private seenIndex = 0;
  private patience: TimerHandle | undefined;
  /** Until then nothing is sent. */
  private pause: TimerHandle | undefined;
  private sentBytes = 0;

  constructor(options: OutgoingOptions) {
    this.options = options;
    this.sendingId = options.sendingId;
  }

  /** Entries after this one must stay in the log: the peer goes on there. */
  get pinnedIndex(): number {
    return this.viewIndex;
  }

  /** Keys and values sent, bytes. */
  get bytesSent(): number {
    return this.sentBytes;
  }

  /** Keys and values read and not yet sent, bytes. */
  get bytesHeld(): number {
    return (this.reader?.bytesHeld ?? 0) + recordsBytes(this.ready ?? []);
  }

  start(): void {
    this.renewPatience();
    this.openNewView(() => this.offer());
  }

  /** Ends without telling anyone. */
  cancel(): void {
    this.state = 'over';
    this.reader?.close();
    this.nextReader?.close();
    this.ready = undefined;
    for (const timer of [this.patience, this.pause]) {
      if (timer !== undefined) this.options.timers.clear(timer);
    }
  }

  /** Throws `PROTOCOL` for an answer that no receiver gives. */
  receive(frame: SnapshotCursor | SnapshotResult): void {
    if (this.state === 'over') return;
    if (frame.kind === 'snapshotCursor') {
      if (this.state !== 'offered') throw this.violated('a second cursor');
      this.renewPatience();
      this.place = { revision: frame.revision, sub: frame.sub };
      this.state = 'behind';
      this.beginWhenAhead();
      return;
    }
    const { sequence, state } = frame;
    if (state === 'refused') {
      this.end({
        installed: false,
        refused: true,
        unreadable: false,
        reason: `the peer refuses it: ${frame.message}`,
      });
      return;
    }
    const isEnd = this.part === 'end' && this.ready === undefined && sequence === this.sent;
    if (sequence !== this.acknowledged + 1 || sequence > this.sent || isEnd !== (state === 'staged')) {
      throw this.violated(`chunk ${sequence} of ${this.sent} to be ${state} after ${this.acknowledged}`);
    }
    this.acknowledged = sequence;
    this.renewPatience();
    if (isEnd) this.end({ installed: true, refused: false, unreadable: false, reason: '' });
    else this.pump();
  }

  private offer(): void {
    if (this.applied === undefined) return;
    const { appliedIndex, term: appliedTerm, revision, formatLevel } = this.applied.applied;
    const { begun, done } = this.applied.removal;
    const { sendingId } = this;
    this.state = 'offered';
    const isSent = this.options.send({
      kind: 'snapshotOffer',
      sendingId,
      appliedIndex,
      appliedTerm,
      revision,
      formatLevel,
      removalBegun: begun === 0 ? undefined : begun,
      removalDone: begun === 0 ? undefined : done,
    });
    if (!isSent) this.retryLater(() => this.offer());
  }

  /**
   * The receiver may hold more than this node's store, from a sender that was further: what it holds is
   * committed, so this store will hold it soon.
   */
  private beginWhenAhead(): void {
    const revision = this.applied?.applied.revision ?? 0;
    if (this.place.revision <= revision) {
      this.reader?.beginHistory(this.place);
      this.state = 'sending';
      this.pump();
    } else if (this.options.durableAppliedIndex() > this.viewIndex) {
      this.openNewView(() => this.beginWhenAhead());
    } else {
      this.retryLater(() => this.beginWhenAhead());
    }
  }

  /** Sends what the window takes, and has one chunk more at hand. */
  private pump(): void {
    while (this.state === 'sending' && !this.filling && this.pause === undefined) {
      if (this.ready === undefined && !this.cut()) return;
      if (this.sent - this.acknowledged >= windowChunks || !this.sendReady()) return;
    }
  }

  /**
   * Whether the next chunk is ready; if not, either it will be, and `pump` is called then, or all was sent.
   */
  private cut(): boolean {
    const { reader } = this;
    if (reader === undefined || this.part === 'end') return false;
    const taken = reader.take();
    if (taken === 'fill') {
      this.fill(reader);
      return false;
    }
    if (taken !== 'end') {
      this.ready = taken;
      const last = taken.at(-1);
      if (this.part === 'history' && last !== undefined) this.place = placeOf(last.key) ?? this.place;
      return true;
    }
    if (this.part === 'history') {
      const lag = this.options.durableAppliedIndex() - this.viewIndex;
      // Each view takes less time than the one before, unless writes are faster than the sending: then it
      // ends.
      if (lag > this.options.viewEntriesMax && lag < this.lag && this.views < viewsMax) {
        this.lag = lag;
        this.continueOnNewView();
        return false;
      }
      this.part = 'tables';
      reader.beginTables();
      return this.cut();
    }
    if (this.applied === undefined) return false;
    this.part = 'end';
    this.ready = [this.applied.record];
    return true;
  }

  private sendReady(): boolean {
    const records = this.ready ?? [];
    const { sendingId, part } = this;
    const sequence = this.sent + 1;
    const hash = hashChunk(part, sequence, records);
    if (!this.options.send({ kind: 'snapshotChunk', sendingId, sequence, part, records, hash })) {
      this.retryLater(() => this.pump());
      return false;
    }
    this.sent = sequence;
    this.sentBytes += recordsBytes(records);
    this.ready = undefined;
    return true;
  }

  private fill(reader: SnapshotReader): void {
    const { clock } = this.options;
    const startedMs = clock.nowMs();
    this.filling = true;
    reader.fill((error) => {
      this.filling = false;
      if (this.state === 'over') return;
      if (error !== undefined) return this.failRead(error);
      this.renewPatience();
      this.restAfter(clock.nowMs() - startedMs);
      this.pump();
    });
  }

  /** If others write. */
  private restAfter(readingMs: Millis): void {
    const index = this.options.appliedIndex();
    const restMs = index > this.seenIndex ? Math.min(restPart * readingMs, restMsMax) : 0;
    this.seenIndex = index;
    if (restMs > 0) this.pauseFor(restMs, () => this.pump());
  }

  /** If it cannot, the snapshot ends on the view that it has: the log goes on from there. */
  private continueOnNewView(): void {
    this.filling = true;
    const { reader } = this;
    const goOn = (): void => {
      this.filling = false;
      if (this.reader !== reader) this.reader?.beginHistory(this.place);
      this.pump();
    };
    this.openNewView(goOn, goOn);
  }

  /** `compacted`: other history is gone from it than from the first view. */
  private openNewView(
    then: () => void,
    compacted = (): void => this.fail('history was compacted while it was sent'),
  ): void {
    this.views++;
    // What comes after the view in use must stay until there is another one.
    if (this.reader === undefined) this.viewIndex = this.options.durableAppliedIndex();
    let view: StoreView;
    try {
      view = this.options.openView();
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.options.timers.defer(() => this.fail(error.message, true));
      return;
    }
    const limits = { bytesMax: this.options.chunkBytesMax, recordsMax: chunkRecordsMax };
    const reader = new SnapshotReader(view, limits, tableKinds);
    this.nextReader = reader;
    reader.readApplied((error, found) => {
      if (this.state === 'over') return;
      if (found === undefined) return this.failRead(error);
      this.nextReader = undefined;
      const before = this.applied?.removal ?? found.removal;
      // The receiver may miss what only the first view had. It is told so with the next offer.
      if (found.removal.begun !== before.begun || found.removal.done !== before.done) {
        reader.close();
        return compacted();
      }
      this.reader?.close();
      this.reader = reader;
      this.applied = found;
      this.viewIndex = found.applied.appliedIndex;
      this.renewPatience();
      then();
    });
  }

  private retryLater(again: () => void): void {
    this.pauseFor(retryMs, again);
  }

  private pauseFor(ms: Millis, then: () => void): void {
    this.pause = this.options.timers.set(ms, () => {
      this.pause = undefined;
      if (this.state !== 'over') then();
    });
  }

  /** Something happened: patience begins anew. */
  private renewPatience(): void {
    const { timers } = this.options;
    if (this.patience !== undefined) timers.clear(this.patience);
    this.patience = timers.set(patienceMs, () => this.fail(`nothing happened for ${patienceMs} ms`));
  }

  private violated(what: string): KvorumError {
    const fact = `node ${this.options.peer} answers a snapshot with ${what}`;
    this.fail(fact);
    return new KvorumError('PROTOCOL', fact);
  }

  /** Other bytes than were written come back for every peer, and for this node's own reads too. */
  private failRead(error: Error | undefined): void {
    this.fail(error?.message ?? 'the store cannot be read', true);
    if (KvorumError.is(error, 'CORRUPT')) this.options.damaged(error);
  }

  private fail(reason: string, unreadable = false): void {
    this.end({ installed: false, refused: false, unreadable, reason });
  }

  private end(outcome: SendOutcome): void {
    if (this.state === 'over') return;
    this.cancel();
    this.options.ended(outcome);
  }
}
