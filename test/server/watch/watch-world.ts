// A watch hub over a real state machine whose store the test drives, and readers that verify every frame
// against the full log.

import type { KeySpan } from '../../../src/kv/commands.js';
import { subRevisionMax } from '../../../src/kv/records/schema.js';
import type { StreamSink, StreamSource } from '../../../src/server/api/streams.js';
import { WatchHub } from '../../../src/server/watch/hub.js';
import {
  decodeWatchFrames,
  encodeWatchRequest,
  type WatchedChange,
  type WatchFrame,
  type WatchRequest,
} from '../../../src/wire/clients/watches.js';
import { VirtualTime } from '../../fake-time.js';
import { Bench } from '../../kv/helpers.js';

/** A change as recorded in the log. */
export interface Logged {
  readonly revision: number;
  readonly sub: number;
  readonly key: string;
  /** `undefined` for a deletion. */
  readonly value: string | undefined;
  readonly previous: string | undefined;
}

export class WatchWorld {
  readonly bench = new Bench();
  readonly time = new VirtualTime();
  readonly log: Logged[] = [];
  readonly readers: Reader[] = [];
  readonly hub: WatchHub;
  /** Whether reservations succeed. */
  hasMemory = true;
  private readonly current = new Map<string, string>();

  constructor(waitingBytesMax: number) {
    this.hub = new WatchHub({
      stateMachine: this.bench.machine,
      clock: this.time.clock,
      timers: this.time.timers,
      sliceMs: 2,
      readBarrierIntervalMs: 1_000,
      waitingBytesMax,
      reserveBytes: () => this.hasMemory,
      seed: 1,
      freshness: { ageMs: 0 },
      awaitReadBarrier: (reached) => {
        let isWanted = true;
        this.time.timers.defer(() => {
          if (isWanted) reached();
        });
        return () => {
          isWanted = false;
        };
      },
      report: () => undefined,
      onCorruption: (error) => {
        throw error;
      },
    });
  }

  /** Writes one revision. `undefined` deletes a key, and changes without effect are left out. */
  write(changes: ReadonlyMap<string, string | undefined>): void {
    const steps = [...changes].filter(([key, value]) => value !== undefined || this.current.has(key));
    if (steps.length === 0) return;
    const success = steps.map(([key, value]) =>
      value === undefined
        ? ({ kind: 'delete', key } as const)
        : ({ kind: 'put', key, value: Buffer.from(value) } as const),
    );
    const { revision } = this.bench.run({ kind: 'transaction', compare: [], success, failure: [] });
    for (const [sub, [key, value]] of steps.entries()) {
      this.log.push({ revision, sub, key, value, previous: this.current.get(key) });
      if (value === undefined) this.current.delete(key);
      else this.current.set(key, value);
    }
  }

  compact(revision: number): void {
    this.bench.run({ kind: 'compact', revision });
  }

  /** Flushes the applied state to the store, and removes compacted history. */
  flush(): void {
    this.bench.write();
    const { gc } = this.bench.machine;
    while (gc.isCollectionDue) {
      gc.readSlice((error) => {
        if (error !== undefined) throw error;
      });
      this.bench.store.drain();
      this.bench.store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
      this.bench.store.drain();
    }
  }

  open(request: Partial<WatchRequest>, ignoresWatchProgress = false): Reader {
    const reader = new Reader(this, { ...plainRequest, ...request }, ignoresWatchProgress);
    this.readers.push(reader);
    return reader;
  }

  /** Runs all pending work and reads until nothing more arrives. */
  settle(): void {
    for (let quiet = 0, rounds = 0; quiet < 3; quiet++) {
      if (++rounds > 5_000) throw new Error('it never comes to an end');
      this.bench.store.drain();
      this.time.run(10);
      for (const reader of this.readers) if (reader.read(Infinity) > 0) quiet = 0;
    }
  }

  stateAt(revision: number): Map<string, string> {
    const state = new Map<string, string>();
    for (const { revision: of, key, value } of this.log) {
      if (of > revision) break;
      if (value === undefined) state.delete(key);
      else state.set(key, value);
    }
    return state;
  }
}

export const plainRequest: WatchRequest = {
  ranges: [{ start: '', end: undefined }],
  from: 'place',
  revision: 0,
  sub: subRevisionMax,
  only: 'all',
  keysOnly: false,
  previous: false,
  resync: true,
};

const text = (bytes: Uint8Array | undefined): string | undefined =>
  bytes === undefined ? undefined : Buffer.from(bytes).toString();

/** One watch and its reader, which throws at the first unexpected frame. */
export class Reader implements StreamSink {
  readonly request: WatchRequest;
  /** The kinds of frames received. */
  readonly met = new Set<string>();
  readonly payloads: Uint8Array[] = [];
  ended: string | undefined;
  private readonly world: WatchWorld;
  private readonly source: StreamSource;
  /** It has received everything through this position. `undefined` before it has started. */
  private place: { readonly revision: number; readonly sub: number } | undefined;
  private set: { readonly revision: number; readonly found: Map<string, string> } | undefined;
  private isClosed = false;

  constructor(world: WatchWorld, request: WatchRequest, ignoresWatchProgress = false) {
    this.world = world;
    this.request = request;
    this.source = world.hub.open(encodeWatchRequest(request), this, { ignoresWatchProgress });
  }

  wake(): void {}

  end(code: string): void {
    this.ended = code;
    this.close();
  }

  close(): void {
    if (!this.isClosed) this.source.close();
    this.isClosed = true;
  }

  /** Reads at most `payloadsMax` payloads, and returns how many it read. */
  read(payloadsMax: number): number {
    let read = 0;
    for (; read < payloadsMax && !this.isClosed; read++) {
      const payload = this.source.next();
      if (payload === undefined) break;
      this.payloads.push(payload);
      for (const frame of decodeWatchFrames(payload)) this.check(frame);
    }
    return read;
  }

  /** Throws unless it has received everything. */
  expectAtEnd(): void {
    if (this.isClosed) return;
    const isAtEnd = this.set === undefined && this.place !== undefined && this.next() === undefined;
    if (!isAtEnd) throw this.wrong(this.set === undefined ? 'no more' : 'a part of a set');
  }

  private check(frame: WatchFrame): void {
    this.met.add(frame.kind);
    switch (frame.kind) {
      case 'begun':
        this.begin(frame.revision);
        return;
      case 'changes':
        for (const [at, change] of frame.changes.entries()) {
          this.checkChange(frame.revision, change);
          const isLast = at === frame.changes.length - 1;
          const continues = this.next()?.revision === frame.revision;
          if (continues !== (!isLast || frame.more)) throw this.wrong(`more: ${frame.more}`);
        }
        return;
      case 'mark':
        if (this.set === undefined && (this.next()?.revision ?? Infinity) <= frame.revision) {
          throw this.wrong(`a mark at ${frame.revision}`);
        }
        return;
      case 'resync':
        if (frame.reason === 'compacted' && !this.isOvertaken()) throw this.wrong('a resync for nothing');
        this.set = { revision: frame.revision, found: new Map() };
        return;
      case 'entries':
        this.checkEntries(frame);
    }
  }

  /** Whether compaction has passed its position. */
  private isOvertaken(): boolean {
    const { revision, sub } = this.place ?? { revision: 0, sub: subRevisionMax };
    return (sub === subRevisionMax ? revision : revision - 1) < this.world.bench.machine.compactedRevision;
  }

  private begin(revision: number): void {
    const { from, sub } = this.request;
    if (from === 'place' && revision !== this.request.revision) throw this.wrong(`begun at ${revision}`);
    this.place = { revision, sub: from === 'place' ? sub : subRevisionMax };
  }

  private checkChange(revision: number, change: WatchedChange): void {
    const { keysOnly, previous: wantsPrevious } = this.request;
    const expected = this.next();
    const value = change.version === 0 ? undefined : text(change.value);
    const previous = text(change.previous?.value);
    const isRight =
      expected !== undefined &&
      this.set === undefined &&
      expected.revision === revision &&
      expected.sub === change.sub &&
      expected.key === change.key &&
      (expected.value === undefined) === (value === undefined) &&
      (keysOnly || expected.value === value) &&
      (wantsPrevious ? (expected.previous === undefined) === (previous === undefined) : !change.previous) &&
      (!wantsPrevious || keysOnly || expected.previous === previous);
    if (!isRight) throw this.wrong(`${change.key} at ${revision}, ${change.sub}: ${value?.slice(0, 20)}`);
    this.place = expected;
  }

  private checkEntries({ records, more }: Extract<WatchFrame, { kind: 'entries' }>): void {
    if (this.set === undefined) throw this.wrong('entries of no set');
    const { revision, found } = this.set;
    for (const { key, value } of records) found.set(key, text(value) ?? '');
    if (more) return;
    const expected = [...this.world.stateAt(revision)].filter(([key]) => this.isOwn(key)).sort();
    const given = [...found].map(([key, value]) => [key, this.request.keysOnly ? '' : value]);
    const wanted = expected.map(([key, value]) => [key, this.request.keysOnly ? '' : value]);
    if (JSON.stringify(given) !== JSON.stringify(wanted)) throw this.wrong(`a set at ${revision}`);
    this.set = undefined;
    this.place = { revision, sub: subRevisionMax };
  }

  /** The next change that it should receive. */
  private next(): Logged | undefined {
    const { only } = this.request;
    const isWanted = ({ key, value }: Logged): boolean =>
      this.isOwn(key) && (only === 'all' || (value === undefined) === (only === 'deletes'));
    const { place } = this;
    if (place === undefined) return undefined;
    const isBehind = ({ revision, sub }: Logged): boolean =>
      revision > place.revision || (revision === place.revision && sub > place.sub);
    return this.world.log.find((change) => isBehind(change) && isWanted(change));
  }

  private isOwn(key: string): boolean {
    return this.request.ranges.some(({ start, end }: KeySpan) => key >= start && (end === undefined || key < end));
  }

  private wrong(given: string): Error {
    const expected = JSON.stringify(this.next())?.slice(0, 200);
    const watch = JSON.stringify(this.request);
    return new Error(`it was given ${given}, where this was due: ${expected}; watch ${watch}`);
  }
}
