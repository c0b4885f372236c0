// Helpers for snapshot tests: source stores built from random entries by a real state machine, with flushes
// where the test chooses, and a step-by-step transfer from a view into a staging store.

import * as fc from 'fast-check';
import { expect } from 'vitest';
import { assertDefined } from '../../src/base/assert.js';
import { KvorumError } from '../../src/base/errors.js';
import type { ClientOperation, Command } from '../../src/kv/commands.js';
import {
  appliedKey,
  decodeApplied,
  noGcProgress,
  parseHistoryKey,
  type GcProgress,
} from '../../src/kv/records/schema.js';
import { SnapshotReader, type ChunkLimits, type StoreViewMetadata } from '../../src/kv/snapshot/reader.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import { prepareStaging } from '../../src/kv/snapshot/staging.js';
import type { SnapshotWriter } from '../../src/kv/snapshot/writer.js';
import type { EntryToApply } from '../../src/kv/state-machine.js';
import type { StoreOperation, StoreRecord } from '../../src/kv/store.js';
import { FakeStore } from './fake-store.js';
import { tableKinds } from '../../src/kv/tables/index.js';
import { retainedRecords } from '../../src/sim/checkers/raft/retained-records.js';
import { openMachine, sessionId } from './helpers.js';

const keys = ['', 'a', 'a\x00', 'ab', 'b', '\xff', '\xff\xff'];
const keyOf = fc.constantFrom(...keys);

const operationOf: fc.Arbitrary<ClientOperation> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc
      .tuple(keyOf, fc.uint8Array({ maxLength: 30 }))
      .map(([key, value]) => ({ kind: 'put' as const, key, value })),
  },
  { weight: 3, arbitrary: keyOf.map((key) => ({ kind: 'delete' as const, key })) },
  {
    weight: 1,
    arbitrary: fc
      .tuple(keyOf, fc.option(keyOf, { nil: undefined }))
      .map(([start, end]) => ({ kind: 'deleteRange' as const, start, end })),
  },
  { weight: 1, arbitrary: fc.constant({ kind: 'closeSession' as const }) },
  {
    weight: 1,
    arbitrary: fc.nat(30).map((revision) => ({ kind: 'compact' as const, revision: revision + 1 })),
  },
);

interface Step {
  readonly stepMs: number;
  readonly writes: readonly { readonly session: number; readonly operation: ClientOperation }[];
  readonly expires: boolean;
}

const stepOf: fc.Arbitrary<Step> = fc.record({
  stepMs: fc.constantFrom(0, 1, 500, 25_000),
  writes: fc.array(fc.record({ session: fc.nat(3), operation: operationOf }), { maxLength: 4 }),
  expires: fc.boolean(),
});

/** Entries in which sessions open, acknowledge, close, expire and are followed by others. */
export const entriesOf: fc.Arbitrary<EntryToApply[]> = fc
  .array(stepOf, { minLength: 1, maxLength: 25 })
  .map((steps) => toEntries(steps));

function toEntries(steps: readonly Step[]): EntryToApply[] {
  let nowMs = 0;
  const sessions = new Map<number, { readonly created: number; readonly id: string; sequence: number }>();
  return steps.map(({ stepMs, writes, expires }, position) => {
    nowMs += stepMs;
    const commands: Command[] = expires ? [{ kind: 'expireTables' }] : [];
    for (const { session, operation } of writes) {
      let open = sessions.get(session);
      if (open === undefined || nowMs - open.created > 40_000 || operation.kind === 'closeSession') {
        open = { created: nowMs, id: `${session}@${position}.${commands.length}`, sequence: 0 };
        sessions.set(session, open);
      }
      open.sequence++;
      commands.push({
        kind: 'client',
        session: {
          sessionId: sessionId(open.id),
          createdClusterTimeMs: open.created,
          sequence: open.sequence,
          acknowledgedThrough: open.sequence - 1 - (open.sequence % 3),
        },
        operation,
        ...(session % 2 === 0 ? {} : { principal: `user ${session}` }),
      });
    }
    const times = { clusterTimeMs: nowMs, wallTimeMs: nowMs };
    return { index: position + 1, term: 1 + Math.floor(position / 5), times, commands };
  });
}

/**
 * The durable store of a replica that applied these entries, flushing after each one for which `endsGroup` is
 * true. `removals` is the number of garbage collection steps after a flush.
 */
export function storeOf(
  entries: readonly EntryToApply[],
  endsGroup: (index: number) => boolean,
  removals: (index: number) => number = () => 0,
): FakeStore {
  const store = new FakeStore();
  const machine = openMachine(store);
  const write = (): void => {
    writeGroup();
    const { gc } = machine;
    for (let left = removals(machine.appliedIndex); left > 0 && gc.isCollectionDue; left--) {
      gc.readSlice((error) => expect(error).toBeUndefined());
      store.drain();
      store.writeBatch(gc.takeDeletions(), () => gc.onBatchWritten());
      store.drain();
    }
  };
  const writeGroup = (): void => {
    const operations = machine.freeze();
    if (operations === undefined) return;
    store.writeBatch(operations, () => machine.onFlushCompleted());
    store.drain();
  };
  for (const entry of entries) {
    for (;;) {
      const step = machine.applyEntry(entry);
      if (step.kind === 'done') break;
      if (step.kind === 'more') continue;
      store.fetchRange(step.range, (_error, records) => machine.provideRecords(step.range, records));
      store.drain();
    }
    if (endsGroup(entry.index)) write();
  }
  write();
  return store;
}

/**
 * All records of a store as text, in order, for comparing stores. Omits compacted history, and history beyond
 * the applied revision that a crash may leave.
 */
export function dump(store: FakeStore): string[] {
  const applied = store.records.get(appliedKey);
  const revision = applied === undefined ? Infinity : decodeApplied(applied).revision;
  const records = [...store.records]
    .filter(([key]) => (parseHistoryKey(key)?.revision ?? 0) <= revision)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => ({ key, value }));
  return retainedRecords(records).map(
    ({ key, value }) => `${JSON.stringify(key)} ${Buffer.from(value).toString('hex')}`,
  );
}

/** A writer that resumes from the store's contents, or starts over. */
export function prepared(store: FakeStore, gcProgress: GcProgress = noGcProgress): SnapshotWriter {
  let failure: Error | undefined;
  let writer: SnapshotWriter | undefined;
  prepareStaging(store, { gcProgress, formatSupport: currentFormatSupport, tableKinds }, (error, found) => {
    failure = error;
    writer = found;
  });
  store.drain();
  if (failure !== undefined) throw failure;
  if (writer !== undefined) return writer;
  store.clear();
  return prepared(store, gcProgress);
}

export function writeTo(store: FakeStore, operations: readonly StoreOperation[]): void {
  store.writeBatch(operations, () => undefined);
  store.drain();
}

/**
 * Passes each chunk of a part to `take`, which returns false to stop. Returns whether all chunks were taken.
 */
export function eachChunk(
  source: FakeStore,
  reader: SnapshotReader,
  take: (records: readonly StoreRecord[]) => boolean,
): boolean {
  for (;;) {
    const taken = reader.takeChunk();
    if (taken === 'end') return true;
    if (taken !== 'fill') {
      if (!take(taken)) return false;
      continue;
    }
    let failure: Error | undefined;
    reader.fillBuffer((error) => (failure = error));
    source.drain();
    if (failure !== undefined) throw failure;
  }
}

export interface Transfer {
  readonly source: FakeStore;
  /** Stops after this many chunks; the staging store is then as a crash leaves it. */
  readonly chunksMax: number;
  readonly limits: ChunkLimits;
}

/** A reader that has already read its source's applied record. */
export function readerOf(source: FakeStore, limits: ChunkLimits, kinds = tableKinds): SnapshotReader {
  const reader = new SnapshotReader(source.openView(), limits, kinds);
  reader.readApplied((error) => expect(error).toBeUndefined());
  source.drain();
  return reader;
}

/** Runs one transfer into `staging`, and returns whether it completed. */
export function runTransfer(staging: FakeStore, { source, chunksMax, limits }: Transfer): boolean {
  const reader = new SnapshotReader(source.openView(), limits, tableKinds);
  let found: StoreViewMetadata | undefined;
  reader.readApplied((error, state) => {
    if (state === undefined) throw error ?? new Error('no applied record');
    found = state;
  });
  source.drain();
  const { applied, appliedStoreRecord, gcProgress } = assertDefined(found, 'the applied record');
  const writer = prepared(staging, gcProgress);
  // A sender whose store is behind the receiver's waits until it has caught up.
  if (writer.position.revision > applied.revision) return false;
  reader.beginHistory(writer.position);
  let chunks = 0;
  const write = (operations: readonly StoreOperation[]): boolean => {
    if (chunks >= chunksMax) {
      // Part of the interrupted chunk's history may have been written.
      staging.leave(operations, chunksMax % 3);
      return false;
    }
    chunks++;
    writeTo(staging, operations);
    return true;
  };
  const isHistorySent = eachChunk(source, reader, (records) => write(writer.addHistory(records)));
  if (!isHistorySent) return false;
  reader.beginTables();
  if (!eachChunk(source, reader, (records) => write(writer.addTables(records)))) return false;
  try {
    if (!write(writer.addFinalRecord([appliedStoreRecord]).operations)) return false;
  } catch (error) {
    // This source has compacted less than an earlier sender, so it also waits.
    if (KvorumError.is(error, 'PROTOCOL') && error.message.includes('but the history already received is compacted'))
      return false;
    throw error;
  }
  reader.close();
  return true;
}

/** Every record of history in a store, ascending. */
export function historyOf(store: FakeStore): StoreRecord[] {
  return [...store.records]
    .filter(([key]) => parseHistoryKey(key) !== undefined)
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => ({ key, value }));
}

export function appliedOf(store: FakeStore): StoreRecord {
  return { key: appliedKey, value: store.records.get(appliedKey) ?? new Uint8Array(0) };
}
