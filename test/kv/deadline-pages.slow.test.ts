// The records of the lease table: keys and pages of renewed deadlines, regardless of when flushes happen.

import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import type { ByteString } from '../../src/base/bytes.js';
import { kvLimits } from '../../src/kv/commands.js';
import type { StoreOperation } from '../../src/kv/store.js';
import { encodePage, isPageKey, pageCount, pageLeasesMax } from '../../src/kv/tables/deadline-pages.js';
import { leaseRecord, LeaseTable } from '../../src/kv/tables/leases.js';
import { Bench, machineOf, plainSoftware } from './helpers.js';

const ttlMs = 5_000;

/** A lease table and the records that it has flushed. */
class Stored {
  table = new LeaseTable();
  readonly records = new Map<ByteString, Uint8Array>();

  grant(ids: readonly number[]): void {
    for (const id of ids) this.table.grant(id, ttlMs, 0, undefined);
  }

  keep(ids: readonly number[], nowMs: number, hasPages = true): void {
    for (const id of ids) if (this.table.get(id) !== undefined) this.table.renew(id, nowMs, hasPages);
  }

  write(): readonly StoreOperation[] {
    const operations: StoreOperation[] = [];
    this.table.drainFlushOperations(operations);
    for (const operation of operations) {
      if (operation.type === 'put') this.records.set(operation.key, Buffer.from(operation.value));
      else this.records.delete(operation.key);
    }
    return operations;
  }

  restart(): void {
    this.write();
    this.table = new LeaseTable();
    for (const [key, record] of this.sorted) this.table.loadRecord(key, record);
  }

  get sorted(): readonly [ByteString, Uint8Array][] {
    return [...this.records].sort(([a], [b]) => (a < b ? -1 : 1));
  }

  get keys(): readonly ReadonlySet<ByteString>[] {
    return this.table.leasesAfter(0, Infinity).map(({ keys }) => keys);
  }

  get deadlines(): readonly number[] {
    return this.table.leasesAfter(0, Infinity).map(({ deadlineMs }) => deadlineMs);
  }
}

/** Ids that all belong to one page. */
function idsOfPage(count: number): number[] {
  return Array.from({ length: count }, (_, at) => 7 + at * pageCount);
}

it('renewed leases use one record per page and keep their deadlines after a restart', () => {
  const stored = new Stored();
  const ids = Array.from({ length: 3 * pageCount }, (_, at) => at + 1);
  stored.grant(ids);
  stored.write();
  stored.keep(ids, 1_000);
  expect(stored.write().length).toBe(pageCount);
  stored.restart();
  expect(new Set(stored.deadlines)).toEqual(new Set([1_000 + ttlMs]));
});

it('a lease whose page is full has its deadline in its own record', () => {
  const stored = new Stored();
  const ids = idsOfPage(pageLeasesMax + 2);
  stored.grant(ids);
  stored.write();
  stored.keep(ids, 1_000);
  expect(stored.write().map(({ key }) => isPageKey(key))).toEqual([false, false, true]);
  stored.restart();
  expect(new Set(stored.deadlines)).toEqual(new Set([1_000 + ttlMs]));
});

it('an earlier format level writes no pages', () => {
  const bench = new Bench();
  const software = { formatLevelMax: 2, commandLevels: { ...plainSoftware.commandLevels, deadlinePages: 2 } };
  bench.machine = machineOf(bench.store, software);
  bench.machine.load(() => undefined);
  bench.store.drain();
  const pagesAfterKeeping = (): number => {
    bench.run({ kind: 'keepLeases', leaseIds: [1] });
    bench.write();
    return [...bench.store.records.keys()].filter(isPageKey).length;
  };
  bench.run({ kind: 'grantLease', leaseId: 1, ttlMs });
  expect(pagesAfterKeeping()).toBe(0);
  bench.entry({ kind: 'raiseFormat', level: 2 });
  expect(pagesAfterKeeping()).toBe(1);
});

it('records and their hash do not depend on when flushes and restarts happen', async () => {
  const step = fc.record({
    what: fc.constantFrom('grant', 'keep', 'keep', 'remove', 'toggleKey', 'toggleKey'),
    key: fc.constantFrom('a', 'b'),
    id: fc.constantFrom(1, 2, ...idsOfPage(3)),
    after: fc.constantFrom('nothing', 'write', 'restart'),
  });
  const property = fc.property(fc.array(step, { minLength: 20 }), fc.nat(10), (steps, raisedAt) => {
    const [steady, disturbed] = [new Stored(), new Stored()];
    steps.forEach(({ what, id, key, after }, nowMs) => {
      for (const stored of [steady, disturbed]) {
        const lease = stored.table.get(id);
        if (what === 'grant') stored.grant([id]);
        else if (what === 'keep') stored.keep([id], nowMs, nowMs >= raisedAt);
        else if (lease === undefined) continue;
        else if (what === 'remove') stored.table.remove([id]);
        else if (lease.keys.has(key)) stored.table.detach(id, key);
        else stored.table.attach(id, key);
      }
      if (after !== 'nothing') disturbed[after]();
    });
    steady.write();
    disturbed.write();
    expect(disturbed.sorted).toEqual(steady.sorted);
    expect(disturbed.deadlines).toEqual(steady.deadlines);
    expect(disturbed.table.hash).toEqual(steady.table.hash);
    disturbed.restart();
    expect(disturbed.keys).toEqual(steady.keys);
    expect(disturbed.table.hash).toEqual(steady.table.hash);
  });
  await fc.assert(property, { numRuns: 300 });
});

it('an ended lease leaves no key record behind, and its id can be granted again before the flush', () => {
  const stored = new Stored();
  const { table } = stored;
  stored.grant([1]);
  for (const key of ['unchanged', 'detached', 'attached again']) table.attach(1, key);
  stored.write();
  table.detach(1, 'detached');
  table.attach(1, 'never stored');
  table.remove([1]);
  stored.grant([1]);
  table.attach(1, 'attached again');
  stored.restart();
  expect(stored.keys).toEqual([new Set(['attached again'])]);
  expect(stored.table.hash).toEqual(table.hash);
});

it('an ended lease returns exactly the capacity that it and its keys took', () => {
  const [leaseBytes, keyOverheadBytes] = [256, 96];
  const table = new LeaseTable();
  table.grant(1, ttlMs, 0, undefined);
  for (const key of ['a', 'bc']) table.attach(1, key);
  table.remove([1]);
  table.grant(2, ttlMs, 0, undefined);
  const filling = 'k'.repeat(kvLimits.leaseTableBytesMax - leaseBytes - keyOverheadBytes);
  table.attach(2, filling);
  expect(table.grant(3, ttlMs, 0, undefined)).toBe('LEASE_LIMIT');
  table.detach(2, filling);
  table.attach(2, filling.slice(1));
  expect(table.grant(3, ttlMs, 0, undefined)).toBe('OK');
});

it('a page that is truncated, modified or holds the wrong lease is corrupt', () => {
  const stored = new Stored();
  stored.grant(idsOfPage(2));
  stored.keep(idsOfPage(2), 1_000);
  stored.write();
  const [key = '', page = Buffer.of()] = stored.sorted.at(-1) ?? [];
  const deadlines = idsOfPage(2).map((id) => ({ id, deadlineMs: 1_000 + ttlMs }));
  expect(leaseRecord.decode(key, page)).toEqual({ kind: 'page', deadlines });
  const damaged = [
    ...Array.from(page.keys(), (length) => page.subarray(0, length)),
    ...Array.from(page.keys(), (at) => page.map((byte, place) => (place === at ? byte ^ 1 : byte))),
    encodePage([...deadlines].reverse()),
    encodePage([{ id: 8, deadlineMs: 1 }]),
  ];
  for (const record of damaged) expect(() => leaseRecord.decode(key, record)).toThrow(/^store record /);
  expect(() => leaseRecord.decode(`${key}x`, page)).toThrow(/invalid key for a deadline page/);
  expect(() => new LeaseTable().loadRecord(key, page)).toThrow(/lease 7, which does not exist/);
});
