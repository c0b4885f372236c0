// Replicated tables are handled only through the registry. A test-only table is loaded, flushed, expired,
// hashed and sent in snapshots like the built-in ones.

import { describe, expect, it } from 'vitest';
import { asBuffer, type ByteString } from '../../src/base/bytes.js';
import { assertDefined } from '../../src/base/assert.js';
import type { Hash64 } from '../../src/base/hash.js';
import { kvLimits } from '../../src/kv/commands.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import { hasValidChecksum, writeChecksum } from '../../src/kv/records/checksum.js';
import type { RecordKind } from '../../src/kv/records/record-kind.js';
import { appliedKey, corruptRecordError, decodeApplied, noGcProgress } from '../../src/kv/records/schema.js';
import { prepareStaging } from '../../src/kv/snapshot/staging.js';
import type { SnapshotWriter } from '../../src/kv/snapshot/writer.js';
import { ContentHash, formatHashHex } from '../../src/kv/state-hash.js';
import type { StateMachine } from '../../src/kv/state-machine.js';
import type { StoreOperation } from '../../src/kv/store.js';
import { orderedKinds, tableKinds, type TableKinds } from '../../src/kv/tables/index.js';
import { hashTableRecord, type ReplicatedTable, type TableKind } from '../../src/kv/tables/table.js';
import { thrownError } from '../errors.js';
import { FakeStore } from './fake-store.js';
import { command, expireTables, machineOf, put } from './helpers.js';
import { appliedOf, eachChunk, historyOf, readerOf, writeTo } from './snapshot-source.js';

const tickRecord: RecordKind<number> = {
  keyOrPrefix: 'Q/',
  snapshotRole: 'table',
  encode: (count) => {
    const bytes = Buffer.alloc(8);
    bytes.writeUInt32BE(count, 0);
    return writeChecksum(bytes);
  },
  decode: (storeKey, record) => {
    if (record.length !== 8 || !hasValidChecksum(record)) throw corruptRecordError(storeKey, 'is no tick');
    return asBuffer(record).readUInt32BE(0);
  },
};

/** Writes one record per `expire` call and keeps the last three. */
class TickTable implements ReplicatedTable {
  readonly hash = new ContentHash();
  readonly ticks = new Map<ByteString, number>();
  private readonly touched = new Set<ByteString>();
  private readonly stored = new Map<ByteString, [number, number]>();
  next = 1;

  get size(): number {
    return this.ticks.size;
  }

  get nextDeadlineMs(): number {
    return this.next * 100;
  }

  get flushBytes(): number {
    return 1_000 * this.touched.size;
  }

  loadRecord(storeKey: ByteString, record: Uint8Array): void {
    const count = tickRecord.decode(storeKey, record);
    this.ticks.set(storeKey, count);
    this.next = Math.max(this.next, count + 1);
    this.store(storeKey, record);
  }

  expire(clusterTimeMs: number, effects: Hash64): void {
    if (clusterTimeMs < this.nextDeadlineMs) return;
    effects.addNumber(this.next);
    const count = this.next++;
    this.set(keyOf(count), count);
    if (count > 3) this.set(keyOf(count - 3), undefined);
  }

  drainFlushOperations(operations: StoreOperation[]): void {
    for (const key of this.touched) {
      const count = this.ticks.get(key);
      this.hash.subtract(...(this.stored.get(key) ?? [0, 0]));
      this.stored.delete(key);
      if (count === undefined) {
        operations.push({ type: 'delete', key });
        continue;
      }
      const value = tickRecord.encode(count);
      operations.push({ type: 'put', key, value });
      this.store(key, value);
    }
    this.touched.clear();
  }

  private set(key: ByteString, count: number | undefined): void {
    if (count === undefined) this.ticks.delete(key);
    else this.ticks.set(key, count);
    this.touched.add(key);
  }

  private store(key: ByteString, record: Uint8Array): void {
    const hash = hashTableRecord(key, record);
    this.stored.set(key, hash);
    this.hash.add(...hash);
  }
}

const keyOf = (count: number): ByteString => `Q/${String(count).padStart(6, '0')}`;

interface Ticks {
  readonly kind: TableKind<TickTable>;
  readonly kinds: TableKinds;
  table(): TickTable;
}

/** The table kinds plus the test table. `table` is the latest instance. */
function withTicks(): Ticks {
  let made: TickTable | undefined;
  const kind: TableKind<TickTable> = { recordKind: tickRecord, create: () => (made = new TickTable()) };
  return { kind, kinds: { ...tableKinds, ticks: kind }, table: () => assertDefined(made, 'the table') };
}

function open(store: FakeStore, kinds: TableKinds): StateMachine {
  const machine = machineOf(store, currentFormatSupport, kinds);
  let outcome: Error | 'none' | undefined;
  machine.load((error) => (outcome = error ?? 'none'));
  store.drain();
  if (outcome !== 'none') throw outcome ?? new Error('load did not finish');
  return machine;
}

/** Applies `count` expiry entries, 100 ms apart. */
function tick(machine: StateMachine, count: number, between: () => void = () => undefined): void {
  for (let i = 0; i < count; i++) {
    const index = machine.appliedIndex + 1;
    const times = { clusterTimeMs: index * 100, wallTimeMs: index };
    const write = command(put(`k${index}`, 'v'), 1, { session: `s${index}`, created: index * 100 });
    machine.applyEntry({ index, term: 1, times, commands: [expireTables, write] });
    between();
  }
}

function write(store: FakeStore, machine: StateMachine): void {
  const operations = machine.freeze();
  if (operations === undefined) return;
  store.writeBatch(operations, () => machine.onFlushCompleted());
  store.drain();
}

const tablesHash = (store: FakeStore): string => {
  const { tablesHashHigh, tablesHashLow } = decodeApplied(appliedOf(store).value);
  return formatHashHex(tablesHashHigh, tablesHashLow);
};

/** A snapshot without garbage-collected history. */
const whole = { gcProgress: noGcProgress, formatSupport: currentFormatSupport };

describe('a table of the registry', () => {
  it('is flushed, counts towards the flush size, and is loaded page by page at startup', () => {
    const { kinds, table } = withTicks();
    const store = new FakeStore();
    const machine = open(store, kinds);
    tick(machine, 5);
    expect(machine.activeMemtableBytes).toBeGreaterThan(5_000);
    write(store, machine);
    expect(machine.activeMemtableBytes).toBe(0);
    const keys = [...store.records.keys()].filter((key) => key.startsWith('Q/')).sort();
    expect(keys).toEqual([keyOf(3), keyOf(4), keyOf(5)]);
    const before = { ticks: [...table().ticks.values()], hash: machine.stateHash, next: 600 };
    const next = open(store.crash(false), kinds);
    expect({ ticks: [...table().ticks.values()], hash: next.stateHash, next: next.nextDeadlineMs }).toEqual(before);
    expect(next.tableSize('sessions')).toBe(5);
  });

  it('contributes to the next expiry deadline', () => {
    const { kinds, table } = withTicks();
    const machine = open(new FakeStore(), kinds);
    expect(machine.nextDeadlineMs).toBe(100);
    tick(machine, 1);
    expect(machine.nextDeadlineMs).toBe(200);
    table().next = 5_000;
    // Now the session, opened at 100, expires first.
    expect(machine.nextDeadlineMs).toBe(100 + kvLimits.sessionTtlMs);
    expect(open(new FakeStore(), tableKinds).nextDeadlineMs).toBeUndefined();
  });

  it('changes the state hash when one of its items expires', () => {
    const plain = open(new FakeStore(), tableKinds);
    const { kinds } = withTicks();
    const ticking = open(new FakeStore(), kinds);
    expect(plain.stateHash).toBe(ticking.stateHash);
    tick(plain, 1);
    tick(ticking, 1);
    expect(plain.stateHash).not.toBe(ticking.stateHash);
  });

  it('has a running hash equal to the sum of its records, across flushes and restarts', () => {
    const { kinds, kind } = withTicks();
    const [lazyStore, eagerStore] = [new FakeStore(), new FakeStore()];
    const lazy = open(lazyStore, kinds);
    const eager = open(eagerStore, kinds);
    tick(lazy, 6);
    tick(eager, 3, () => write(eagerStore, eager));
    const restarted = open(eagerStore, kinds);
    tick(restarted, 3, () => write(eagerStore, restarted));
    write(lazyStore, lazy);
    expect(tablesHash(lazyStore)).toBe(tablesHash(eagerStore));
    const sum = new ContentHash();
    for (const [key, value] of lazyStore.records) {
      if (/^[QS]\//.test(key)) sum.add(...hashTableRecord(key, value));
    }
    expect(tablesHash(lazyStore)).toBe(formatHashHex(sum.high, sum.low));
    expect(kind.recordKind.keyOrPrefix).toBe('Q/');
  });

  it.each([keyOf(3), 'S/'])('detects a missing record of %s', (prefix) => {
    const { kinds } = withTicks();
    const store = new FakeStore();
    const machine = open(store, kinds);
    tick(machine, 3);
    write(store, machine);
    const damaged = store.crash(false);
    const lost = [...damaged.records.keys()].find((key) => key.startsWith(prefix));
    damaged.records.delete(assertDefined(lost, 'the record'));
    const error = thrownError(() => open(damaged, kinds));
    expect(error.code).toBe('CORRUPT');
    expect(error.message).toMatch(/the table hash [0-9a-f]{16}, but the table records hash to/);
    expect(error.details['record']).toBe(appliedKey);
  });

  it('is sent in a snapshot after history, in key order, and verified at the end', () => {
    const { kinds } = withTicks();
    const source = new FakeStore();
    const machine = open(source, kinds);
    tick(machine, 5);
    write(source, machine);
    const staging = new FakeStore();
    // Records left by an earlier snapshot are removed.
    staging.records.set(keyOf(77), tickRecord.encode(77));
    let writer: SnapshotWriter | undefined;
    prepareStaging(staging, { ...whole, tableKinds: kinds }, (_error, made) => (writer = made));
    staging.drain();
    const taken = assertDefined(writer, 'the writer');
    expect(staging.records.has(keyOf(77))).toBe(false);
    writeTo(staging, taken.addHistory(historyOf(source)));
    const reader = readerOf(source, { bytesMax: 60, recordsMax: 2 }, kinds);
    reader.beginHistory(taken.position);
    eachChunk(source, reader, () => true);
    reader.beginTables();
    const directories: string[] = [];
    let first = true;
    eachChunk(source, reader, (records) => {
      for (const { key } of records) directories.push(key.slice(0, 2));
      if (!first) expect(thrownError(() => taken.addFinalRecord([appliedOf(source)])).code).toBe('CORRUPT');
      first = false;
      writeTo(staging, taken.addTables(records));
      return true;
    });
    expect(directories.join('')).toBe('Q/Q/Q/S/S/S/S/S/');
    writeTo(staging, taken.addFinalRecord([appliedOf(source)]).operations);
    const dump = (store: FakeStore): unknown =>
      [...store.records]
        .filter(([key]) => !key.startsWith('G/'))
        .sort(([a], [b]) => (a < b ? -1 : 1))
        .map(([key, value]) => [key, [...value]]);
    expect(dump(staging)).toEqual(dump(source));
    expect(open(staging, kinds).stateHash).toBe(machine.stateHash);
  });

  it('is rejected in a snapshot if it is unknown or corrupt', () => {
    const record = { key: keyOf(1), value: tickRecord.encode(1) };
    const writerFor = (kinds: TableKinds): SnapshotWriter => {
      const store = new FakeStore();
      let writer: SnapshotWriter | undefined;
      prepareStaging(store, { ...whole, tableKinds: kinds }, (_error, made) => (writer = made));
      store.drain();
      return assertDefined(writer, 'the writer');
    };
    const rejection = thrownError(() => writerFor(tableKinds).addTables([record]));
    expect(rejection.code).toBe('PROTOCOL');
    expect(rejection.message).toMatch(/"Q\/000001" belongs to no table that this version knows/);
    const damaged = { ...record, value: new Uint8Array(8) };
    const error = thrownError(() => writerFor(withTicks().kinds).addTables([damaged]));
    expect(error.message).toMatch(/cannot be read: .* is no tick/);
  });

  it('is ordered by key prefix, regardless of registry order', () => {
    const { kinds } = withTicks();
    expect(orderedKinds(kinds).map(({ recordKind }) => recordKind.keyOrPrefix)).toEqual([
      'A/',
      'C/',
      'E/',
      'Q/',
      'R/',
      'S/',
    ]);
  });
});

describe('the membership configuration', () => {
  it('reflects the last configuration entry, also after a restart', () => {
    const store = new FakeStore();
    const machine = open(store, tableKinds);
    expect(machine.configuration).toBeUndefined();
    tick(machine, 1);
    const before = machine.stateHash;
    for (const [index, text] of [
      [2, 'first'],
      [3, 'second'],
    ] as const) {
      const configuration = Buffer.from(text);
      machine.applyEntry({ index, term: 1, times: undefined, commands: [], configuration });
      write(store, machine);
    }
    expect(machine.stateHash).not.toBe(before);
    const next = open(store.crash(false), tableKinds);
    expect(next.configuration?.index).toBe(3);
    expect(Buffer.from(next.configuration?.payload ?? []).toString()).toBe('second');
    expect(next.stateHash).toBe(machine.stateHash);
  });
});
