// Helpers that build commands and entries, and run a state machine synchronously over a `FakeStore`.

import { toByteString, toBytes } from '../../src/base/bytes.js';
import { assertDefined } from '../../src/base/assert.js';
import type { ClientOperation, Command, CommandResult, Condition, KeyRecord } from '../../src/kv/commands.js';
import { commandLevels, currentFormatSupport, type FormatSupport } from '../../src/kv/format-level.js';
import type { RangePage, RangeQuery } from '../../src/kv/state-machine.js';
import { StateMachine } from '../../src/kv/state-machine.js';
import type { OrderedStore } from '../../src/kv/store.js';
import { tableKinds, type TableKinds } from '../../src/kv/tables/index.js';
import { FakeStore } from './fake-store.js';

export function bytes(text: string): Uint8Array {
  return toBytes(text);
}

export function text(record: KeyRecord | undefined): string | undefined {
  return record === undefined ? undefined : Buffer.from(record.value).toString();
}

export function sessionId(name: string): string {
  return toByteString(Buffer.from(name.padEnd(16, '.')));
}

export function put(key: string, value: string, condition?: Condition): ClientOperation {
  return { kind: 'put', key, value: bytes(value), ...(condition === undefined ? {} : { condition }) };
}

export function del(key: string, condition?: Condition): ClientOperation {
  return { kind: 'delete', key, ...(condition === undefined ? {} : { condition }) };
}

export function deleteRange(start: string, end: string | undefined): ClientOperation {
  return { kind: 'deleteRange', start, end };
}

export function ifRevision(revision: number): Condition {
  return { kind: 'modRevision', revision };
}

export const closeSession: ClientOperation = { kind: 'closeSession' };
export const expireTables: Command = { kind: 'expireTables' };

export interface HeaderFields {
  readonly session?: string;
  readonly created?: number;
  readonly acknowledged?: number;
  readonly principal?: string;
}

export function command(operation: ClientOperation, sequence: number, stamp: HeaderFields = {}): Command {
  return {
    kind: 'client',
    session: {
      sessionId: sessionId(stamp.session ?? 'one'),
      createdClusterTimeMs: stamp.created ?? 0,
      sequence,
      acknowledgedThrough: stamp.acknowledged ?? 0,
    },
    operation,
    ...(stamp.principal === undefined ? {} : { principal: stamp.principal }),
  };
}

/** An unloaded state machine. By default it uses this software's levels and tables. */
export function machineOf(
  store: OrderedStore,
  software: FormatSupport = currentFormatSupport,
  kinds: TableKinds = tableKinds,
  cacheBytesMax = 1_000_000,
): StateMachine {
  return new StateMachine(store, software, kinds, cacheBytesMax);
}

/** Puts every command at level 1, so that tests need no upgrade. TTL leases can be renewed and revoked, as in old logs. */
const levelOne = Object.fromEntries(Object.keys(commandLevels).map((kind) => [kind, 1]));
export const plainSoftware: FormatSupport = {
  ...currentFormatSupport,
  commandLevels: { ...(levelOne as typeof commandLevels), sharedTtlLeases: commandLevels.sharedTtlLeases },
};

/** Loads a state machine from a store that responds immediately. */
export function openMachine(store: FakeStore, cacheBytesMax = 1_000_000): StateMachine {
  const machine = machineOf(store, plainSoftware, tableKinds, cacheBytesMax);
  let outcome: Error | 'none' | undefined;
  machine.load((error) => (outcome = error ?? 'none'));
  store.drain();
  if (outcome !== 'none') throw outcome ?? new Error('load did not finish');
  return machine;
}

/** A machine with one default session that acknowledges as it goes. */
export class Bench {
  store = new FakeStore();
  machine: StateMachine;
  isFlushing = false;
  nowMs = 0;
  term = 1;
  private sequence = 0;
  private readonly cacheBytesMax: number | undefined;

  constructor(cacheBytesMax?: number) {
    this.cacheBytesMax = cacheBytesMax;
    this.machine = openMachine(this.store, cacheBytesMax);
  }

  /** Applies one entry with these commands. */
  entry(...commands: Command[]): readonly CommandResult[] {
    const entry = {
      index: this.machine.appliedIndex + 1,
      term: this.term,
      times: { clusterTimeMs: this.nowMs, wallTimeMs: this.nowMs },
      commands,
    };
    for (;;) {
      const step = this.machine.applyEntry(entry);
      if (step.kind === 'done') return step.results;
      if (step.kind === 'more') continue;
      this.store.fetchRange(step.range, (_error, records) => this.machine.provideRecords(step.range, records));
      this.store.drain();
    }
  }

  one(single: Command): CommandResult {
    return assertDefined(this.entry(single)[0], 'the result');
  }

  /** Runs one operation as the next sequence of the default session. */
  run(operation: ClientOperation): CommandResult {
    this.sequence++;
    return this.one(command(operation, this.sequence, { session: 'bench', acknowledged: this.sequence - 1 }));
  }

  /** Many operations in one entry. */
  runAll(operations: readonly ClientOperation[]): readonly CommandResult[] {
    const commands = operations.map((operation) => {
      this.sequence++;
      return command(operation, this.sequence, { session: 'bench', acknowledged: this.sequence - 1 });
    });
    return this.entry(...commands);
  }

  /** Flushes the memtable. */
  write(): void {
    this.startWrite();
    this.store.drain();
  }

  startWrite(): void {
    const operations = this.machine.freeze();
    if (operations === undefined) return;
    this.isFlushing = true;
    this.store.writeBatch(operations, () => {
      this.isFlushing = false;
      this.machine.onFlushCompleted();
    });
  }

  /** Restarts from the durable state. */
  restart(): void {
    this.store = this.store.crash(false);
    this.machine = openMachine(this.store, this.cacheBytesMax);
    this.isFlushing = false;
  }

  /** Starts a range read. The returned object gets the page once the store has responded. */
  startRange(query: Partial<RangeQuery>): { page?: RangePage; error?: Error } {
    const holder: { page?: RangePage; error?: Error } = {};
    this.machine.range({ ...wholeRange, ...query }, (error, page) => {
      if (error === undefined) holder.page = page;
      else holder.error = error;
    });
    return holder;
  }

  range(query: Partial<RangeQuery> = {}): RangePage {
    const holder = this.startRange(query);
    this.store.drain();
    if (holder.error !== undefined) throw holder.error;
    return assertDefined(holder.page, 'the page');
  }

  startCount(revision = 0, start = '', end?: string): { count?: number; revision?: number; error?: Error } {
    const holder: { count?: number; revision?: number; error?: Error } = {};
    this.machine.count({ start, end, revision }, (error, counted) => {
      if (error === undefined) Object.assign(holder, counted);
      else holder.error = error;
    });
    return holder;
  }

  count(revision = 0, start = '', end?: string): number {
    const holder = this.startCount(revision, start, end);
    this.store.drain();
    if (holder.error !== undefined) throw holder.error;
    return assertDefined(holder.count, 'the count');
  }
}

export const wholeRange: RangeQuery = {
  start: '',
  end: undefined,
  limit: 1_000_000,
  reverse: false,
  keysOnly: false,
  revision: 0,
  pageRecordsMax: 10_000,
  pageBytesMax: 1_048_576,
};

export function keysOf(page: RangePage): string[] {
  return page.records.map((record) => record.key);
}
