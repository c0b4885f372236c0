// Snapshots compared with their source stores. The receiver ends with identical records regardless of chunk
// sizes, senders and interruptions, and rejects records that do not belong.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assertDefined } from '../../src/base/assert.js';
import { KvorumError } from '../../src/base/errors.js';
import { writeChecksum } from '../../src/kv/records/checksum.js';
import {
  appliedKey,
  decodeApplied,
  decodeLive,
  encodeApplied,
  liveKey,
  sessionKey,
  stagingKey,
  tombstoneKey,
  versionKey,
} from '../../src/kv/records/schema.js';
import { hashDeletion, hashRecord } from '../../src/kv/state-hash.js';
import { SnapshotWriter } from '../../src/kv/snapshot/writer.js';
import { SnapshotReader } from '../../src/kv/snapshot/reader.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import type { ClientOperation } from '../../src/kv/commands.js';
import type { EntryToApply } from '../../src/kv/state-machine.js';
import { tableKinds } from '../../src/kv/tables/index.js';
import type { StoreRecord } from '../../src/kv/store.js';
import { encodeVersion } from '../../src/kv/records/version-record.js';
import { thrownError } from '../errors.js';
import { iterations } from '../iterations.js';
import { FakeStore } from './fake-store.js';
import { Bench, bytes, command, del, deleteRange, put, sessionId } from './helpers.js';
import {
  dump,
  appliedOf,
  eachChunk,
  entriesOf,
  historyOf,
  prepared,
  runTransfer,
  storeOf,
  writeTo,
  readerOf,
} from './snapshot-source.js';

const limitsOf = fc.record({
  bytesMax: fc.constantFrom(1, 60, 150, 100_000),
  recordsMax: fc.integer({ min: 1, max: 9 }),
});
const wide = { bytesMax: 100_000, recordsMax: 1_000 };

function tablesOf(store: FakeStore): StoreRecord[] {
  return [...store.records]
    .filter(([key]) => key.startsWith('R/') || key.startsWith('S/'))
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => ({ key, value }));
}

/** A store with live, deleted and recreated keys, and keys created and deleted within one flush. */
function sampleStore(): FakeStore {
  const bench = new Bench();
  bench.runAll([put('a', '1'), put('b', '1'), put('c', '1'), put('d', '1')]);
  bench.write();
  bench.runAll([del('a'), del('b'), put('c', '2')]);
  bench.write();
  bench.runAll([put('a', '3'), put('e', '1'), del('e')]);
  bench.one(command(put('f', '1'), 1, { session: 'other' }));
  bench.write();
  bench.runAll([deleteRange('c', 'e'), put('d', '9')]);
  bench.write();
  return bench.store;
}

describe('a snapshot', () => {
  it('makes the same records as those of its source, from any senders, with any interruptions', async () => {
    const property = fc.property(
      entriesOf,
      fc.array(fc.boolean(), { minLength: 25, maxLength: 25 }),
      fc.array(fc.record({ entries: fc.nat(25), chunksMax: fc.nat(12), limits: limitsOf, removals: fc.nat(3) }), {
        maxLength: 6,
      }),
      limitsOf,
      (entries: EntryToApply[], groups, legs, limits) => {
        let staging = new FakeStore();
        for (const [at, leg] of legs.entries()) {
          // Replicas flush at different entries and have applied different numbers of them.
          const applied = entries.slice(0, 1 + (leg.entries % entries.length));
          const endsGroup = (index: number): boolean => groups[(index + at) % groups.length] ?? false;
          const source = storeOf(applied, endsGroup, (index) => (index % 2) * leg.removals);
          if (runTransfer(staging, { ...leg, source })) expect(dump(staging)).toEqual(dump(source));
          staging = staging.crash(false);
        }
        const source = storeOf(
          entries,
          (index) => groups[index % groups.length] ?? false,
          () => legs.length,
        );
        expect(runTransfer(staging, { source, chunksMax: Infinity, limits })).toBe(true);
        expect(dump(staging)).toEqual(dump(source));
        expect(dump(source)).toEqual(dump(storeOf(entries, () => true)));
      },
    );
    await fc.assert(property, { numRuns: iterations(250) });
  });

  const versions = [put('a', '1'), put('a', '2'), put('a', '3')];
  /** Holds the last version only. */
  const compactedSource = (): FakeStore => {
    const operations: readonly ClientOperation[] = [...versions, { kind: 'compact', revision: 3 }];
    const entries = operations.map((operation, at) => ({
      index: at + 1,
      term: 1,
      times: { clusterTimeMs: 0, wallTimeMs: 0 },
      commands: [command(operation, at + 1)],
    }));
    const source = storeOf(
      entries,
      () => true,
      () => 5,
    );
    expect(historyOf(source)).toHaveLength(1);
    return source;
  };

  it('keeps nothing of a torn batch whose records the next sender has collected', () => {
    const bench = new Bench();
    bench.runAll(versions);
    bench.write();
    const staging = new FakeStore();
    prepared(staging);
    for (const [key, value] of bench.store.records) if (key.startsWith('V/')) staging.records.set(key, value);
    const source = compactedSource();
    expect(runTransfer(staging, { source, chunksMax: Infinity, limits: wide })).toBe(true);
    expect(historyOf(staging)).toEqual(historyOf(source));
  });

  it('restarts when the next sender has collected the records that would follow', () => {
    const bench = new Bench();
    bench.runAll(versions);
    bench.write();
    const staging = new FakeStore();
    writeTo(staging, prepared(staging).addHistory(historyOf(bench.store).slice(0, 1)));
    const source = compactedSource();
    expect(runTransfer(staging, { source, chunksMax: Infinity, limits: wide })).toBe(true);
    expect(historyOf(staging)).toEqual(historyOf(source));
  });

  it('resumes with the later writes of a newer view', async () => {
    await fc.assert(
      fc.property(entriesOf, fc.nat(24), limitsOf, (entries, older, limits) => {
        const first = storeOf(entries.slice(0, 1 + (older % entries.length)), () => true);
        const newest = storeOf(entries, (index) => index % 3 === 0);
        const staging = new FakeStore();
        const writer = prepared(staging);
        const oldReader = readerOf(first, limits);
        oldReader.beginHistory(writer.position);
        eachChunk(first, oldReader, (records) => {
          writeTo(staging, writer.addHistory(records));
          return true;
        });
        const reader = readerOf(newest, limits);
        reader.beginHistory(writer.position);
        eachChunk(newest, reader, (records) => {
          writeTo(staging, writer.addHistory(records));
          return true;
        });
        reader.beginTables();
        eachChunk(newest, reader, (records) => {
          writeTo(staging, writer.addTables(records));
          return true;
        });
        writeTo(staging, writer.addFinalRecord([appliedOf(newest)]).operations);
        expect(dump(staging)).toEqual(dump(newest));
      }),
      { numRuns: iterations(80) },
    );
  });

  it('that arrived in full and was not installed is continued by the next one', () => {
    const bench = new Bench();
    bench.run(put('a', '1'));
    bench.run(deleteRange('', undefined));
    bench.write();
    const staging = new FakeStore();
    expect(runTransfer(staging, { source: bench.store, chunksMax: Infinity, limits: wide })).toBe(true);
    bench.run(put('a', '2'));
    bench.write();
    expect(prepared(staging).position).toEqual({ revision: 2, sub: 0 });
    expect(staging.records.has(appliedKey)).toBe(false);
    expect(runTransfer(staging, { source: bench.store, chunksMax: Infinity, limits: wide })).toBe(true);
    expect(dump(staging)).toEqual(dump(bench.store));
  });

  it('of an empty state is empty', () => {
    const bench = new Bench();
    bench.entry();
    bench.write();
    const staging = new FakeStore();
    expect(runTransfer(staging, { source: bench.store, chunksMax: Infinity, limits: wide })).toBe(true);
    expect([...staging.records.keys()]).toEqual([appliedKey]);
  });

  it('leaves no tombstone for a recreated key', () => {
    const source = sampleStore();
    const staging = new FakeStore();
    // With one record per batch, the tombstone is already stored when the key is recreated.
    expect(runTransfer(staging, { source, chunksMax: Infinity, limits: { bytesMax: 1, recordsMax: 1 } })).toBe(true);
    expect(staging.records.has(liveKey('a'))).toBe(true);
    expect(staging.records.has(tombstoneKey('a'))).toBe(false);
    expect(dump(staging)).toEqual(dump(source));
  });
});

describe('the writer rejects', () => {
  const refusedHistory = (change: (records: StoreRecord[]) => StoreRecord[]): KvorumError => {
    const staging = new FakeStore();
    const writer = prepared(staging);
    const records = change(historyOf(sampleStore()));
    const error = thrownError(() => writer.addHistory(records));
    // Nothing has changed, so the correct records are still accepted.
    expect(writer.position).toEqual({ revision: 0, sub: 0 });
    writeTo(staging, writer.addHistory(historyOf(sampleStore())));
    expect(thrownError(() => writer.addFinalRecord([])).code).toBe('PROTOCOL');
    writeTo(staging, writer.addTables(tablesOf(sampleStore())));
    writer.addFinalRecord([appliedOf(sampleStore())]);
    return error;
  };

  it.each([
    ['a gap', (records: StoreRecord[]) => records.toSpliced(3, 1), /V\/5\.0 does not directly follow 3\.0/],
    ['a missing beginning', (records: StoreRecord[]) => records.slice(2), /does not directly follow 0\.0/],
    [
      'a record twice',
      (records: StoreRecord[]) => records.toSpliced(2, 0, ...records.slice(2, 3)),
      /directly follow 3\.0/,
    ],
    ['the wrong order', (records: StoreRecord[]) => records.toReversed(), /does not directly follow 0\.0/],
    [
      'a gap within a revision',
      (records: StoreRecord[]) => records.filter(({ key }) => key !== versionKey(12, 0)),
      /does not directly follow 11\.0/,
    ],
    [
      'a record of another folder',
      (records: StoreRecord[]) => [...records, { key: liveKey('a'), value: bytes('x') }],
      /"L\/a" is not a history record/,
    ],
    [
      'a record cut short',
      (records: StoreRecord[]) => records.map(({ key, value }) => ({ key, value: value.subarray(0, 20) })),
      /cannot be read: .* has only 20 bytes/,
    ],
    [
      'an unknown kind',
      (records: StoreRecord[]) =>
        records.map(({ key, value }) => ({ key, value: Uint8Array.from([7, ...value.subarray(1)]) })),
      /unknown kind 7/,
    ],
  ])('%s in history', (_name, change, message) => {
    const error = refusedHistory(change);
    expect(error.message).toMatch(message);
    expect(error.code).toBe('PROTOCOL');
  });

  it('a version that does not replace the newest one of its key', () => {
    const version = {
      key: 'a',
      value: bytes('1'),
      deleted: false,
      sub: 0,
      createRevision: 1,
      version: 1,
      leaseId: 0,
      valueBytes: 1,
      previousSub: 0,
      previousValueBytes: 0,
      headLinks: [],
      skipLinks: [],
    };
    const record = (
      revision: number,
      previousRevision: number,
      deleted = false,
      previousBytes = previousRevision === 0 ? 0 : 1,
      historyLength = previousRevision + 1,
    ): StoreRecord => {
      const [hashHigh, hashLow] = deleted
        ? hashDeletion('a', revision)
        : hashRecord('a', version.value, 1, revision, 1, 0);
      const value = encodeVersion({
        ...version,
        ...(deleted ? { value: bytes(''), createRevision: 0, version: 0 } : {}),
        modRevision: revision,
        previousRevision,
        deleted,
        hashHigh,
        hashLow,
        previousValueBytes: previousBytes,
        historyLength,
      });
      return { key: versionKey(revision, 0), value };
    };
    const refused = (...records: StoreRecord[]): KvorumError => {
      const writer = prepared(new FakeStore());
      return thrownError(() => writer.addHistory(records));
    };
    // Within one batch, and a tombstone for a missing key.
    expect(refused(record(1, 0), record(2, 0)).message).toMatch(/replaces 0\.0, but .* is 1\.0/);
    expect(refused(record(1, 0, true)).message).toMatch(/replaces 0\.0, but .* is 0\.0/);
    expect(refused(record(1, 0), record(2, 1, true), record(3, 2, true, 0)).message).toMatch(/replaces 2\.0/);
    // The recorded length of the previous value must match.
    expect(refused(record(1, 0), record(2, 1, false, 7)).code).toBe('CORRUPT');
    expect(refused(record(1, 0), record(2, 1, false, 1, 3)).code).toBe('CORRUPT');
    // In the store.
    const staging = new FakeStore();
    const writer = prepared(staging);
    writeTo(staging, writer.addHistory([record(1, 0), record(2, 1)]));
    const error = thrownError(() => writer.addHistory([record(3, 1)]));
    expect(error.code).toBe('CORRUPT');
    expect(error.message).toMatch(/replaces 1\.0, but .* is 2\.0/);
    writer.addHistory([record(3, 2)]);
  });

  it('sessions in the wrong order, of the wrong kind or malformed, and history after them', () => {
    const source = sampleStore();
    const sessions = tablesOf(source).filter(({ key }) => key.startsWith('S/'));
    expect(sessions).toHaveLength(2);
    const nothing = {
      revision: 0,
      sub: 0,
      contentHashHigh: 0,
      contentHashLow: 0,
      gcProgress: { startedThroughRevision: 0, doneThroughRevision: 0 },
      compactedRevision: 0,
    };
    const writer = new SnapshotWriter(new FakeStore(), nothing, false, currentFormatSupport, tableKinds);
    expect(thrownError(() => writer.addTables(sessions.toReversed())).message).toMatch(/is out of order/);
    const other = [{ key: 'T/x', value: bytes('') }];
    expect(thrownError(() => writer.addTables(other)).message).toMatch(/"T\/x" belongs to no table/);
    const damaged = [{ key: sessionKey(sessionId('x')), value: bytes('short') }];
    expect(thrownError(() => writer.addTables(damaged)).message).toMatch(/cannot be read: .* only 5 bytes/);
    writer.addTables(sessions);
    expect(thrownError(() => writer.addTables(sessions)).code).toBe('PROTOCOL');
    expect(thrownError(() => writer.addHistory(historyOf(source))).message).toMatch(
      /arrived after the table records, but history must come first/,
    );
  });

  it('an applied record that does not match the received records, naming both hashes', () => {
    const source = sampleStore();
    const history = historyOf(source);
    const applied = appliedOf(source);
    const { contentHashHigh, ...rest } = decodeApplied(applied.value);
    const otherHash = { key: appliedKey, value: encodeApplied({ ...rest, contentHashHigh: contentHashHigh ^ 1 }) };
    const otherRevision = {
      key: appliedKey,
      value: encodeApplied({ ...rest, contentHashHigh, revision: rest.revision + 1 }),
    };
    const writer = prepared(new FakeStore());
    writer.addHistory(history);
    const [first, ...others] = tablesOf(source);
    writer.addTables([assertDefined(first, 'a record of a table')]);
    // One table record is still missing.
    const missing = thrownError(() => writer.addFinalRecord([applied]));
    expect(missing.code).toBe('CORRUPT');
    expect(missing.message).toMatch(/revision 13 and table hash [0-9a-f]{16}, but its records have/);
    writer.addTables(others);
    const tooHigh = { key: appliedKey, value: encodeApplied({ ...rest, contentHashHigh, formatLevel: 99 }) };
    const format = thrownError(() => writer.addFinalRecord([tooHigh]));
    expect(format.code).toBe('FORMAT');
    expect(format.message).toMatch(/format level 99; .* upgrade this node/);
    const error = thrownError(() => writer.addFinalRecord([otherHash]));
    const { expected, found } = error.details as { expected: string; found: string };
    expect(error.code).toBe('CORRUPT');
    expect(expected).not.toBe(found);
    expect(error.message).toContain(expected);
    expect(error.message).toContain(found);
    expect(thrownError(() => writer.addFinalRecord([otherRevision])).message).toMatch(
      /declares revision 14 .* have revision 13/,
    );
    for (const records of [[], [applied, applied], history.slice(0, 1)]) {
      expect(thrownError(() => writer.addFinalRecord(records)).code).toBe('PROTOCOL');
    }
    const newer = Uint8Array.from(applied.value);
    newer[3] = 9;
    writeChecksum(Buffer.from(newer.buffer));
    expect(thrownError(() => writer.addFinalRecord([{ key: appliedKey, value: newer }])).message).toMatch(
      /newer kvorum/,
    );
    expect(writer.addFinalRecord([applied]).applied.appliedIndex).toBe(rest.appliedIndex);
  });

  it('a change to any value of any record, at the end at the latest', () => {
    const source = sampleStore();
    const history = historyOf(source);
    const current = [...source.records].flatMap(([name, record]) => {
      const head = name.startsWith('L/') ? decodeLive(record, name) : undefined;
      return head === undefined ? [] : [versionKey(head.modRevision, head.sub)];
    });
    const isReplaced = (key: string): boolean => !current.includes(key) && source.records.get(key)?.[0] === 1;
    let atOnce = 0;
    for (const [at, { key, value }] of history.entries()) {
      for (let byte = 0; byte < value.length; byte++) {
        const changed = Uint8Array.from(value);
        changed[byte] = (changed[byte] ?? 0) ^ 4;
        const writer = prepared(new FakeStore());
        const records = history.with(at, { key, value: changed });
        try {
          writer.addHistory(records);
        } catch (error) {
          if (!KvorumError.is(error)) throw error;
          atOnce++;
          continue;
        }
        // Superseded values are not in the content hash. The chunk's hash protects those.
        if (!isReplaced(key))
          expect(thrownError(() => writer.addFinalRecord([appliedOf(source)])).code).toBe('CORRUPT');
      }
    }
    expect(atOnce).toBeGreaterThan(100);
  });
});

describe('a staging store', () => {
  const partOf = (source: FakeStore, chunksMax: number): FakeStore => {
    const staging = new FakeStore();
    expect(runTransfer(staging, { source, chunksMax, limits: { bytesMax: 1, recordsMax: 1 } })).toBe(false);
    return staging;
  };

  it('is CORRUPT when its last record does not match its recorded position', () => {
    const staging = partOf(sampleStore(), 5);
    staging.records.delete(versionKey(5, 0));
    expect(thrownError(() => prepared(staging.crash(false))).message).toMatch(
      /refers to position 5\.0, but history ends at 4\.0/,
    );
    const other = partOf(sampleStore(), 5);
    other.records.delete(stagingKey);
    expect(thrownError(() => prepared(other.crash(false))).code).toBe('CORRUPT');
    const damaged = partOf(sampleStore(), 5);
    damaged.records.set(stagingKey, bytes('damaged'));
    expect(thrownError(() => prepared(damaged.crash(false))).code).toBe('CORRUPT');
  });

  it('holds no sessions and no applied record when a snapshot begins', () => {
    const source = sampleStore();
    const staging = new FakeStore();
    expect(runTransfer(staging, { source, chunksMax: Infinity, limits: wide })).toBe(true);
    for (let i = 0; i < 200; i++) staging.records.set(sessionKey(sessionId(`left ${i}`)), bytes('x'));
    const again = staging.crash(false);
    prepared(again);
    const names = [...again.records.keys()];
    expect(names.filter((key) => key.startsWith('S/') || key === appliedKey)).toEqual([]);
    expect(names).toContain(stagingKey);
    expect(runTransfer(again, { source, chunksMax: Infinity, limits: wide })).toBe(true);
    expect(dump(again)).toEqual(dump(source));
  });
});

describe('the reader', () => {
  it('holds at most a chunk plus one record, and reads the disk once per chunk', () => {
    const bench = new Bench();
    for (let i = 0; i < 60; i++) bench.run(put(`small ${i}`, 'x'.repeat(100)));
    for (let i = 0; i < 40; i++) bench.run(put(`large ${i}`, 'x'.repeat(50_000)));
    for (let i = 0; i < 60; i++) bench.run(put(`small ${i}`, 'y'.repeat(100)));
    bench.write();
    let pages = 0;
    const view = bench.store.openView();
    const reader = new SnapshotReader(
      {
        getLatest: (key) => view.getLatest(key),
        fetchRange: (range, done) => {
          pages++;
          view.fetchRange(range, done);
        },
        close: () => view.close(),
      },
      { bytesMax: 20_000, recordsMax: 50 },
      tableKinds,
    );
    reader.readApplied((error) => expect(error).toBeUndefined());
    bench.store.drain();
    pages = 0;
    reader.beginHistory({ revision: 0, sub: 0 });
    let most = 0;
    let records = 0;
    let chunks = 0;
    eachChunk(bench.store, reader, (chunk) => {
      chunks++;
      const size = chunk.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      most = Math.max(most, reader.retainedBytes + size);
      expect(size <= 20_000 || chunk.length === 1).toBe(true);
      expect(chunk.length).toBeLessThanOrEqual(50);
      records += chunk.length;
      return true;
    });
    expect(records).toBe(160);
    // A full chunk, plus the record that completed it.
    expect(most).toBeLessThan(20_000 + 50_100);
    // One for each chunk, and one to see that there is no more.
    expect(pages).toBeLessThanOrEqual(chunks + 1);
  });
});
