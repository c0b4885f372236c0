// The state machine against its reference model, with random entries, flushes that start and complete at
// random times, overlapping reads, and crashes that replay the log from the last durable flush.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assertDefined } from '../../src/base/assert.js';
import { KvorumError } from '../../src/base/errors.js';
import type { ChangeRecord, Command, CommandResult } from '../../src/kv/commands.js';
import type { EntryToApply } from '../../src/kv/state-machine.js';
import type { StateMachine } from '../../src/kv/state-machine.js';
import { parseHistoryKey, subRevisionMax } from '../../src/kv/records/schema.js';
import { ContentHash, hashRecord, formatHashHex } from '../../src/kv/state-hash.js';
import { iterations } from '../iterations.js';
import { FakeStore, type SlowDatabases } from './fake-store.js';
import { actionOf, commandOf, keys, type Action } from './actions.js';
import { openMachine } from './helpers.js';
import { KvModel, type ModelRange } from './model.js';

/** Cache sizes that fit no key, a few keys, and all keys. */
const cacheBytesOf = fc.constantFrom(0, 400, 1_000, 1_000_000);
const slowDatabasesOf = fc.constantFrom<SlowDatabases>('none', 'none', 'main', 'history', 'both');

class World {
  readonly twin = new KvModel();
  readonly log: EntryToApply[] = [];
  readonly results: (readonly CommandResult[])[] = [];
  readonly hashes: string[] = [];
  store = new FakeStore();
  machine: StateMachine;
  private readonly cacheBytesMax: number;
  /** Whether an entry is waiting for a range. */
  private waiting = false;
  private writing = false;
  private isGathered = false;
  private clockMs = 0;
  private generation = 0;
  readsDone = 0;
  refused = 0;
  private readsOpen = 0;
  rangesNeeded = 0;

  constructor(cacheBytesMax: number, slowDatabases: SlowDatabases) {
    this.store.slowDatabases = slowDatabases;
    this.cacheBytesMax = cacheBytesMax;
    this.machine = openMachine(this.store, cacheBytesMax);
  }

  act(action: Action): void {
    switch (action.kind) {
      case 'entry':
        return this.propose(action.stepMs, action.commands);
      case 'freeze':
        return this.freeze();
      case 'remove':
        return this.remove();
      case 'store':
        return this.store.step(action.choice);
      case 'crash':
        return this.crash(action.batchSurvives, action.historyLeft);
      case 'range':
        return this.range(action.query, action.revision, action.keysOnly);
      case 'count':
        return this.count(action.start, action.end, action.revision);
      case 'get':
        this.getAfterPrefetch(action.key, action.revision);
        return this.get(action.key, action.revision);
      case 'keyHistory':
        return this.keyHistory(action.key, action.revision);
      case 'changes':
        return this.changes(action, action.after, action.revision);
    }
  }

  finish(): void {
    this.settle();
    this.freeze();
    this.settle();
    this.checkWhole();
    while (this.machine.gc.isCollectionDue || this.isGathered) {
      this.remove();
      this.store.drain();
    }
    this.checkWhole();
    this.checkHistory();
    this.crash(true, 0);
    this.settle();
    this.checkWhole();
  }

  /** Of the history through the pruned revision, only the versions live at it remain. */
  private checkHistory(): void {
    const { prunedRevision, history } = this.twin;
    const kept = [...this.store.records.keys()]
      .map((key) => parseHistoryKey(key)?.revision ?? Infinity)
      .filter((revision) => revision <= prunedRevision);
    const expected = [...(history[prunedRevision]?.values() ?? [])].map(({ modRevision }) => modRevision);
    const ascending = (a: number, b: number): number => a - b;
    expect(kept.sort(ascending)).toEqual(expected.sort(ascending));
  }

  /** One garbage collection step: gathers a batch or writes it. */
  private remove(): void {
    const { machine, generation } = this;
    const { gc } = machine;
    if (this.isGathered && !this.writing) {
      this.isGathered = false;
      this.writing = true;
      this.store.writeBatch(gc.takeDeletions(), () => {
        if (generation !== this.generation) return;
        this.writing = false;
        gc.onBatchWritten();
      });
    } else if (gc.isCollectionDue) {
      gc.readSlice((error) => {
        if (generation !== this.generation) return;
        expect(error).toBeUndefined();
        this.isGathered = true;
      });
    }
  }

  private settle(): void {
    this.store.drain();
    while (this.waiting || this.machine.appliedIndex < this.log.length) this.applyMore();
    this.store.drain();
  }

  private propose(stepMs: number | undefined, commands: readonly Command[]): void {
    this.clockMs += stepMs ?? 0;
    const times = { clusterTimeMs: Math.max(0, this.clockMs), wallTimeMs: Math.max(0, this.clockMs + 7) };
    const noop = stepMs === undefined;
    this.log.push({
      index: this.log.length + 1,
      term: 1,
      times: noop ? undefined : times,
      commands: noop ? [] : commands,
    });
    this.applyMore();
  }

  private applyMore(): void {
    while (!this.waiting && this.machine.appliedIndex < this.log.length) {
      const { machine, store, generation } = this;
      const entry = assertDefined(this.log[machine.appliedIndex], 'the entry');
      const before = this.visible();
      const step = machine.applyEntry(entry);
      if (step.kind === 'done') {
        this.applied(entry, step.results);
        continue;
      }
      expect(this.visible()).toEqual(before);
      if (step.kind === 'more') continue;
      this.rangesNeeded++;
      this.waiting = true;
      store.fetchRange(step.range, (_error, records) => {
        if (generation !== this.generation) return;
        machine.provideRecords(step.range, records);
        this.waiting = false;
        this.applyMore();
      });
    }
    if (this.waiting && this.store.waiting > 0 && this.log.length - this.machine.appliedIndex > 8) {
      this.store.step();
    }
  }

  private visible(): unknown {
    const { machine } = this;
    const { appliedIndex, revision, stateHash, contentHash, clusterTimeMs, wallTimeMs } = machine;
    const others = { formatLevel: machine.formatLevel, sessionCount: machine.tableSize('sessions') };
    const records = keys.map((key) => plain(machine.get(key)));
    const hashes = { stateHash, contentHash, stateHashes: machine.stateHashes(3) };
    return { appliedIndex, revision, ...hashes, clusterTimeMs, wallTimeMs, ...others, records };
  }

  private applied(entry: EntryToApply, results: readonly CommandResult[]): void {
    const { machine, twin: model } = this;
    if (entry.index > model.appliedIndex) {
      this.results[entry.index] = model.apply(entry);
      this.hashes[entry.index] = machine.stateHash;
      expect(machine.clusterTimeMs).toBe(model.clusterTimeMs);
      expect(machine.wallTimeMs).toBe(model.wallTimeMs);
    }
    expect(results).toEqual(this.results[entry.index]);
    expect(machine.stateHash).toBe(this.hashes[entry.index]);
    expect(machine.stateHashAt(entry.index)).toBe(this.hashes[entry.index]);
  }

  private freeze(): void {
    if (this.waiting || this.writing) return;
    const { machine, generation } = this;
    const operations = machine.freeze();
    if (operations === undefined) return;
    this.writing = true;
    const index = machine.appliedIndex;
    this.store.writeBatch(operations, () => {
      if (generation !== this.generation) return;
      machine.onFlushCompleted();
      expect(machine.durableAppliedIndex).toBe(index);
      this.writing = false;
    });
  }

  private crash(batchSurvives: boolean, historyLeft: number): void {
    this.generation++;
    this.readsOpen = 0;
    const durable = this.machine.durableAppliedIndex;
    this.store = this.store.crash(batchSurvives, historyLeft);
    this.waiting = false;
    this.writing = false;
    this.isGathered = false;
    this.machine = openMachine(this.store, this.cacheBytesMax);
    expect(this.machine.appliedIndex).toBeGreaterThanOrEqual(durable);
    if (this.machine.appliedIndex > 0) {
      expect(this.machine.stateHash).toBe(this.hashes[this.machine.appliedIndex]);
    }
    this.applyMore();
  }

  private requested(revision: number): number | undefined {
    return revision > this.machine.revision ? undefined : revision;
  }

  /** Whether a read was correctly rejected because its revision is compacted. */
  private isCompacted(revision: number, error: Error | undefined): boolean {
    if (error === undefined) return false;
    expect(KvorumError.is(error, 'COMPACTED')).toBe(true);
    expect(revision).toBeLessThan(this.machine.compactedRevision);
    this.refused++;
    return true;
  }

  private range(query: ModelRange, revision: number, keysOnly: boolean): void {
    const requested = this.requested(revision);
    if (requested === undefined) return;
    const { generation } = this;
    const at = requested === 0 ? this.machine.revision : requested;
    const limits = { pageRecordsMax: 5, pageBytesMax: 1_000_000 };
    this.readsOpen++;
    this.machine.range({ ...query, keysOnly, revision: requested, ...limits }, (error, page) => {
      if (generation !== this.generation) return;
      this.readsOpen--;
      if (this.isCompacted(at, error)) return;
      const limit = Math.min(query.limit, 5);
      // A read at the current revision restarts if that revision is compacted meanwhile.
      const shown = requested === 0 ? page.revision : at;
      expect(shown).toBeGreaterThanOrEqual(at);
      const expected = this.twin.range({ ...query, limit }, shown);
      const records = keysOnly
        ? expected.records.map((record) => ({ ...record, value: new Uint8Array(0) }))
        : expected.records;
      expect(plain(page)).toEqual(plain({ revision: shown, records, more: expected.more }));
      this.readsDone++;
    });
  }

  private count(start: string, end: string | undefined, revision: number): void {
    const requested = this.requested(revision);
    if (requested === undefined) return;
    const { generation } = this;
    const at = requested === 0 ? this.machine.revision : requested;
    this.readsOpen++;
    this.machine.count({ start, end, revision: requested }, (error, counted) => {
      if (generation !== this.generation) return;
      this.readsOpen--;
      if (this.isCompacted(at, error)) return;
      const shown = requested === 0 ? counted.revision : at;
      expect(shown).toBeGreaterThanOrEqual(at);
      const all = this.twin.range({ start, end, limit: 1_000, reverse: false }, shown);
      expect(counted).toEqual({ revision: shown, count: all.records.length });
      this.readsDone++;
    });
  }

  /** The model's changes of a key, as far as they are not compacted. */
  private changesOf(key: string, after: number, through: number): ReportedChange[] {
    const { history } = this.twin;
    const reported: ReportedChange[] = [];
    for (let revision = after + 1; revision <= through; revision++) {
      const [before, now] = [history[revision - 1]?.get(key), history[revision]?.get(key)];
      if (before?.modRevision === now?.modRevision) continue;
      reported.push({ key, revision, value: now === undefined ? undefined : plain(now.value) });
    }
    return reported;
  }

  private keyHistory(key: string, revision: number): void {
    const requested = this.requested(revision);
    if (requested === undefined) return;
    const { generation } = this;
    const at = requested === 0 ? this.machine.revision : requested;
    const compacted = this.machine.compactedRevision;
    this.readsOpen++;
    this.machine.keyHistory({ key, revision: requested, limit: 4, bytesMax: 1_000 }, (error, page) => {
      if (generation !== this.generation) return;
      this.readsOpen--;
      if (this.isCompacted(at, error)) return;
      const all = this.changesOf(key, 0, at).reverse();
      // Compaction may have come at any time while it was read.
      const reported = Array.from({ length: this.machine.compactedRevision - compacted + 1 }, (_, more) => {
        const last = all.findIndex((change) => change.revision <= compacted + more);
        // History ends with the version that was live at the compacted revision.
        const isGone = last >= 0 && all[last]?.value === undefined;
        const kept = last < 0 ? all : all.slice(0, isGone ? last : last + 1);
        return { changes: kept.slice(0, 4), more: kept.length > 4 };
      });
      expect(reported).toContainEqual({ changes: page.changes.map(reportedOf), more: page.more });
    });
  }

  private changes(span: { start: string; end: string | undefined }, after: number, revision: number): void {
    const requested = this.requested(revision);
    if (requested === undefined || after > this.machine.revision) return;
    const { generation } = this;
    const at = requested === 0 ? this.machine.revision : requested;
    this.readsOpen++;
    const query = { ...span, after: { revision: after, sub: subRevisionMax }, revision: requested };
    this.machine.changes({ ...query, limit: 1_000, bytesMax: 1_000_000 }, (error, page) => {
      if (generation !== this.generation) return;
      this.readsOpen--;
      if (this.isCompacted(after, error)) return;
      const isWithin = (key: string): boolean => key >= span.start && (span.end === undefined || key < span.end);
      const changed = [...this.twin.lastWrites.keys()].filter(isWithin);
      const expected = changed.flatMap((key) => this.changesOf(key, after, at));
      const inOrder = (a: ReportedChange, b: ReportedChange): number =>
        a.revision - b.revision || (a.key < b.key ? -1 : 1);
      expect(page.changes.map(reportedOf).sort(inOrder)).toEqual(expected.sort(inOrder));
      const places = page.changes.map(({ modRevision, sub }) => modRevision * 2 ** 20 + sub);
      expect(places).toEqual([...places].sort((a, b) => a - b));
      expect(page).toMatchObject({ revision: at, more: false });
    });
  }

  private get(key: string, revision: number): void {
    const requested = this.requested(revision);
    if (requested === undefined) return;
    const at = requested === 0 ? this.machine.revision : requested;
    const expected = this.twin.history[at]?.get(key);
    if (requested !== 0 && requested < this.machine.compactedRevision) {
      expect(() => this.machine.getAt(key, requested)).toThrow(/was compacted/);
    } else {
      expect(plain(this.machine.getAt(key, requested))).toEqual(plain(expected));
    }
    expect(plain(this.machine.get(key))).toEqual(plain(this.twin.history[this.machine.revision]?.get(key)));
  }

  /** Entries, flushes and garbage collection may happen while the records are fetched. */
  private getAfterPrefetch(key: string, revision: number): void {
    const { machine, generation } = this;
    const close = machine.prefetch([() => machine.getWithinBudget(key, revision, Infinity)], () => {
      if (generation === this.generation) this.get(key, revision);
      close();
    });
  }

  private checkWhole(): void {
    const { machine, twin: model } = this;
    expect(machine.revision).toBe(model.revision);
    for (let revision = 1; revision <= model.revision; revision++) {
      for (const key of keys) this.get(key, revision);
      this.range({ start: '', end: undefined, limit: 5, reverse: false }, revision, false);
      this.count('', undefined, revision);
    }
    this.store.drain();
    expect(this.readsOpen).toBe(0);
    const content = new ContentHash();
    for (const { key, value, createRevision, modRevision, version, leaseId } of assertDefined(
      model.history[model.revision],
      'the newest records',
    ).values()) {
      content.add(...hashRecord(key, value, createRevision, modRevision, version, leaseId));
    }
    expect(machine.contentHash).toBe(formatHashHex(content.high, content.low));
    const open = [...model.sessions.values()].filter((session) => !session.closed);
    expect(machine.tableSize('sessions')).toBe(open.length);
    this.checkLeases();
    const bound = machine.nextDeadlineMs;
    const first = model.firstDeadline();
    expect(bound === undefined).toBe(first === undefined);
    if (bound !== undefined && first !== undefined) expect(bound).toBeLessThanOrEqual(first);
    for (const times of model.executions.values()) expect(times).toBe(1);
  }

  private checkLeases(): void {
    const { machine, twin: model } = this;
    const records = [...(model.history[model.revision]?.values() ?? [])];
    const expected = [...model.leases].map(([id, lease]) => {
      const keys = records.filter(({ leaseId }) => leaseId === id).map(({ key }) => key);
      return { id, ...lease, keys: keys.sort() };
    });
    const found = assertDefined(machine.leasesAfter(0, Infinity), 'the leases').map(
      ({ id, ttlMs, deadlineMs, owner, keys, holdsTtlKeys }) => ({
        id,
        holdsTtlKeys,
        ttlMs,
        deadlineMs,
        owner,
        keys: [...keys].sort(),
      }),
    );
    expect(found).toEqual(expected.sort((a, b) => a.id - b.id));
    const deadlines = expected.map(({ deadlineMs }) => deadlineMs);
    const earliest = deadlines.length === 0 ? undefined : Math.min(...deadlines);
    expect(machine.nextLeaseDeadlineMs(model.clusterTimeMs + 1e9)).toBe(earliest);
  }
}

interface ReportedChange {
  readonly key: string;
  readonly revision: number;
  /** `undefined`: deleted. */
  readonly value: unknown;
}

function reportedOf({ key, modRevision, value, deleted }: ChangeRecord): ReportedChange {
  return { key, revision: modRevision, value: deleted ? undefined : plain(value) };
}

/** Buffers and arrays of the same bytes compare as equal. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, plain(field)]));
}

describe('state machine against its model', () => {
  it('matches the model’s results, records and sessions under any flushes, delays and crashes', async () => {
    let reads = 0;
    let ranges = 0;
    let refused = 0;
    const actionsOf = fc.array(actionOf, { minLength: 10, maxLength: 150, size: 'max' });
    await fc.assert(
      fc.property(actionsOf, cacheBytesOf, slowDatabasesOf, (actions, cacheBytesMax, slowDatabases) => {
        const world = new World(cacheBytesMax, slowDatabases);
        for (const action of actions) world.act(action);
        world.finish();
        reads += world.readsDone;
        ranges += world.rangesNeeded;
        refused += world.refused;
      }),
      { numRuns: iterations(200, 50) },
    );
    expect(reads).toBeGreaterThan(0);
    expect(ranges).toBeGreaterThan(0);
    expect(refused).toBeGreaterThan(0);
  });

  it('has the same hashes on a replica that flushes after every entry and on one that never flushes', async () => {
    const entriesOf = fc.array(fc.array(commandOf, { maxLength: 6 }), { minLength: 1, maxLength: 25 });
    await fc.assert(
      fc.property(entriesOf, fc.array(fc.boolean(), { maxLength: 25 }), (entries, writes) => {
        const lazy = new Replica();
        const eager = new Replica();
        entries.forEach((commands, i) => {
          const times = { clusterTimeMs: i * 9_000, wallTimeMs: i };
          const entry = { index: i + 1, term: 1, times, commands };
          expect(eager.apply(entry)).toEqual(lazy.apply(entry));
          if (writes[i] !== false) eager.write();
          expect(eager.machine.stateHash).toBe(lazy.machine.stateHash);
          expect(eager.machine.contentHash).toBe(lazy.machine.contentHash);
        });
        eager.write();
        lazy.write();
        expect(storeContents(eager.store)).toEqual(storeContents(lazy.store));
      }),
      { numRuns: iterations(150) },
    );
  });
});

class Replica {
  readonly store = new FakeStore();
  readonly machine: StateMachine = openMachine(this.store);

  apply(entry: EntryToApply): readonly CommandResult[] {
    for (;;) {
      const step = this.machine.applyEntry(entry);
      if (step.kind === 'done') return step.results;
      if (step.kind === 'more') continue;
      this.store.fetchRange(step.range, (_error, records) => this.machine.provideRecords(step.range, records));
      this.store.drain();
    }
  }

  write(): void {
    const operations = this.machine.freeze();
    if (operations !== undefined) this.store.writeBatch(operations, () => this.machine.onFlushCompleted());
    this.store.drain();
  }
}

/** Omits the `G/` records, which are local to each store. */
function storeContents(store: FakeStore): [string, string][] {
  return [...store.records]
    .filter(([key]) => !key.startsWith('G/'))
    .map(([key, value]): [string, string] => [
      Buffer.from(key, 'latin1').toString('hex'),
      Buffer.from(value).toString('hex'),
    ])
    .sort(([a], [b]) => (a < b ? -1 : 1));
}
