// Views of a store that keeps changing: what they show, and how they hold up the removal of history.

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { ClientOperation } from '../../../src/kv/commands.js';
import { tablePrefixes } from '../../../src/kv/pinned-view.js';
import { prefixRange } from '../../../src/kv/records/schema.js';
import { BackupStateReader, backupTablePrefixes } from '../../../src/kv/backup/reader.js';
import type { SavedVersion } from '../../../src/kv/backup/types.js';
import type { StoreRecord, StoreView } from '../../../src/kv/store.js';
import { tableKinds } from '../../../src/kv/tables/index.js';
import { gcDelayMsMax, pinIdleMsMax } from '../../../src/server/replica/history-pins.js';
import { gcPriorityWindowMs, StoreWriter } from '../../../src/server/replica/store-writer.js';
import { Bench, bytes, del, put } from '../../kv/helpers.js';

class World {
  readonly bench = new Bench();
  readonly writer: StoreWriter;
  nowMs = 0;
  private readonly timers: (() => void)[] = [];

  constructor() {
    const { store, machine: stateMachine } = this.bench;
    const set = (_delayMs: number, callback: () => void): number => this.timers.push(callback);
    const defer = (callback: () => void): void => void this.timers.push(callback);
    const env = {
      clock: { nowMs: () => this.nowMs, wallMs: () => 0 },
      timers: { set, clear: () => undefined, defer, atTickEnd: defer },
    };
    const config = { store: { groupBytesMax: 1_000_000, groupIntervalMs: 100, cacheBytesMax: 1 } };
    this.writer = new StoreWriter(
      { env, config, stateMachine, store, fail: (error) => expect.unreachable(error.message) },
      { mayFreezeMemtable: () => true, onProgress: () => undefined, mayCollectGarbage: () => true },
    );
  }

  get historyRecords(): number {
    return [...this.bench.store.records.keys()].filter((key) => key.startsWith('V/')).length;
  }

  /** Applies the operations and starts their flush. */
  apply(...operations: (ClientOperation | 'compact')[]): void {
    for (const operation of operations) {
      const { revision } = this.bench.machine;
      this.bench.run(operation === 'compact' ? { kind: 'compact', revision } : operation);
    }
    this.writer.flushSoon();
  }

  settle(): void {
    while (this.timers.length > 0 || this.bench.store.waiting > 0) {
      this.bench.store.drain();
      this.timers.shift()?.();
    }
  }

  heartbeat(isDiskLow = false): void {
    this.settle();
    this.writer.checkPins(isDiskLow);
    this.writer.runMaintenance();
    this.settle();
  }

  /** All records of a prefix, read in pages of 300, or the error. */
  read(view: StoreView, prefix: string): StoreRecord[] | Error {
    const all: StoreRecord[] = [];
    let failure: Error | undefined;
    const next = (): void =>
      view.fetchRange(prefixRange(prefix, all.at(-1)?.key ?? '', 300), (error, records) => {
        failure = error;
        all.push(...records);
        if (records.length > 0) next();
      });
    next();
    this.settle();
    return failure ?? all;
  }

  /** The versions that a backup of the view saves. */
  save(view: StoreView, currentOnly: boolean): SavedVersion[] {
    const reader = new BackupStateReader(view, currentOnly);
    const versions: SavedVersion[] = [];
    const next = (): void =>
      reader.next((error, part) => {
        if (error !== undefined) throw error;
        if (part?.kind === 'versions') versions.push(...part.versions);
        if (part !== undefined) next();
      });
    reader.readState(next);
    this.settle();
    return versions;
  }

  /** Opens a view, and makes two of its three records of history removable. */
  pinBeforeCompaction(): StoreView {
    this.apply(put('a', '1'), put('a', '2'), put('a', '3'));
    const view = this.writer.openView(backupTablePrefixes);
    this.settle();
    this.apply('compact');
    this.heartbeat();
    return view;
  }
}

describe('a view', () => {
  test('shows the tables and the applied record of one batch', () => {
    const world = new World();
    const leased = Array.from({ length: 1_500 }, (_, i): ClientOperation => {
      return { kind: 'put', key: `k${i}`, value: bytes(''), leaseId: 7 };
    });
    world.bench.runAll([{ kind: 'grantLease', leaseId: 7, ttlMs: 60_000 }]);
    for (let at = 0; at < leased.length; at += 100) world.bench.runAll(leased.slice(at, at + 100));
    world.apply();
    const view = world.writer.openView(tablePrefixes(tableKinds));
    // The batch in progress is written and completes. The next flush is due while the view is being captured.
    world.bench.store.step();
    world.bench.store.step();
    const expected = [...world.bench.store.records].sort(([a], [b]) => (a < b ? -1 : 1));
    world.apply(del('k1'), del('k999'));
    world.settle();
    expect(world.bench.machine.durableAppliedIndex).toBe(world.bench.machine.appliedIndex);
    for (const prefix of ['E/', 'M/', 'S/']) {
      const records = expected.filter(([key]) => key.startsWith(prefix));
      expect(records.length).toBeGreaterThan(prefix === 'E/' ? 1_500 : 0);
      const found = world.read(view, prefix) as StoreRecord[];
      const hex = (key: string, value: Uint8Array): string => key + Buffer.from(value).toString('hex');
      expect(found.map(({ key, value }) => hex(key, value))).toEqual(records.map((record) => hex(...record)));
    }
  });

  test('keeps a key current that is deleted, compacted and created again after it', () => {
    const world = new World();
    world.apply(put('a', 'old'), put('a', 'pinned'), put('b', 'gone'), del('b'));
    const view = world.writer.openView(backupTablePrefixes);
    world.settle();
    world.apply(put('a', 'later'), del('a'), 'compact', put('a', 'again'), put('b', 'again'));
    world.heartbeat();
    expect(world.save(view, true).map(({ key, value }) => `${key}=${Buffer.from(value).toString()}`)).toEqual([
      'a=pinned',
    ]);
  });

  test('saves what a copy of the store would, whatever is written and compacted afterwards', async () => {
    const key = fc.constantFrom('a', 'b', 'c');
    // Large values make the walks along history yield.
    const value = fc.oneof({ weight: 30, arbitrary: fc.constant('v') }, fc.constant('v'.repeat(300_000)));
    const operation = fc.oneof(
      { weight: 6, arbitrary: fc.tuple(key, value).map(([name, text]) => put(name, text)) },
      { weight: 2, arbitrary: key.map((name) => del(name)) },
      fc.constant('compact' as const),
    );
    const groups = fc.array(fc.array(operation, { maxLength: 12 }), { maxLength: 5 });
    const places = (versions: SavedVersion[]): string[] => versions.map((it) => `${it.key}@${it.revision}`);
    await fc.assert(
      fc.property(groups, groups, (before, after) => {
        const world = new World();
        const run = (group: (ClientOperation | 'compact')[]): void => (world.apply(...group), world.heartbeat());
        [[put('a', 'v')], ...before].forEach(run);
        const copy = world.bench.store.openView();
        const view = world.writer.openView(backupTablePrefixes);
        world.settle();
        after.forEach(run);
        for (const currentOnly of [true, false]) {
          expect(places(world.save(view, currentOnly))).toEqual(places(world.save(copy, currentOnly)));
        }
      }),
      { numRuns: 80 },
    );
  });
});

describe('compacted history', () => {
  test('stays until the last view is closed', () => {
    const world = new World();
    const views = [world.pinBeforeCompaction(), world.writer.openView([])];
    for (const view of views) {
      world.heartbeat();
      expect(world.historyRecords).toBe(3);
      view.close();
    }
    world.heartbeat();
    expect(world.historyRecords).toBe(1);
  });

  test('stays if its removal was being prepared when the view was opened', () => {
    const world = new World();
    world.apply(put('a', '1'), put('a', '2'), 'compact');
    world.settle();
    world.nowMs += gcPriorityWindowMs;
    world.writer.runMaintenance();
    const view = world.writer.openView([]);
    world.heartbeat();
    expect(world.read(view, 'V/')).toHaveLength(2);
    view.close();
    world.heartbeat();
    expect(world.historyRecords).toBe(1);
  });

  test('is removed between two backups that follow each other at once', () => {
    const world = new World();
    world.pinBeforeCompaction().close();
    expect(world.read(world.writer.openView([]), 'V/')).toHaveLength(1);
  });
});

describe('a view that delays a removal', () => {
  test('fails on a low disk, including the read in progress', () => {
    const world = new World();
    const view = world.pinBeforeCompaction();
    const errors: unknown[] = [];
    view.fetchRange(prefixRange('V/', '', 10), (error) => errors.push(error));
    world.writer.checkPins(true);
    world.heartbeat();
    const failure = {
      code: 'UNAVAILABLE',
      message: expect.stringContaining('disk is nearly full') as unknown,
    };
    expect([...errors, world.read(view, 'M/')]).toMatchObject([failure, failure]);
    expect(() => view.getLatest('L/a')).toThrow(/disk is nearly full/);
    expect(world.historyRecords).toBe(1);
  });

  test('expires when it is not read', () => {
    const world = new World();
    const view = world.pinBeforeCompaction();
    world.nowMs += pinIdleMsMax;
    world.heartbeat();
    expect(String(world.read(view, 'V/'))).toContain('was idle for 600000 ms');
    expect(world.historyRecords).toBe(1);
  });

  test('lasts for hours while it is read, but not forever', () => {
    const world = new World();
    const view = world.pinBeforeCompaction();
    while (world.nowMs < gcDelayMsMax) {
      expect(world.read(view, 'V/')).toHaveLength(3);
      world.nowMs += pinIdleMsMax;
      world.heartbeat();
    }
    expect(String(world.read(view, 'V/'))).toContain('have blocked the garbage collection');
  });
});

test('a view that delays nothing neither expires nor fails on a low disk', () => {
  const world = new World();
  world.apply(put('a', '1'));
  const view = world.writer.openView([]);
  world.heartbeat(true);
  world.nowMs += gcDelayMsMax;
  world.heartbeat(true);
  expect(world.read(view, 'V/')).toHaveLength(1);
});
