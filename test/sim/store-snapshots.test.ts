// The simulator's store enforces the rule against google/leveldb#320: no key changes while a fetch is open.

import { describe, expect, it, vi } from 'vitest';
import type { StoreOperation } from '../../src/kv/store.js';
import { VirtualStore } from '../../src/sim/world/disk/store.js';
import { Scheduler } from '../../src/sim/world/scheduler.js';
import { SnapshotGate } from '../../src/storage/leveldb/snapshot-gate.js';
import { processOn, runFor } from './world.js';

const put = (key: string, byte: number): StoreOperation => ({ type: 'put', key, value: Uint8Array.of(byte) });

/** Requests a fetch, a batch and a fetch of one key at once. Returns what the fetches found. */
function overlap(key: string, operation: StoreOperation): (number | undefined)[] {
  const scheduler = new Scheduler();
  const times = { readUsMean: 100, batchUsMin: 100, batchUsMean: 1_000 };
  const store = new VirtualStore(scheduler, 1, 'n1', times).attach(processOn(scheduler));
  store.writeBatch([put(key, 1)], () => undefined);
  runFor(scheduler, 10_000_000);
  const found: (number | undefined)[] = [];
  store.fetchMany([key], (_error, [value]) => found.push(value?.[0]));
  store.writeBatch([operation], () => undefined);
  const range = { start: key, end: `${key}\x00`, limit: 1, reverse: false };
  store.fetchRange(range, (_error, [record]) => found.push(record?.value[0]));
  runFor(scheduler, 10_000_000);
  return found;
}

describe.each(['L/a', 'V/1'])('the virtual store, for the key %s,', (key) => {
  it('keeps batches and fetches apart', () => {
    expect(overlap(key, put(key, 2))).toEqual([1, 2]);
    expect(overlap(key, { type: 'delete', key })).toEqual([1, undefined]);
  });

  it.each(['read', 'write'] as const)('fails if a %s bypasses the gate', (access) => {
    const bypass = vi.spyOn(SnapshotGate.prototype, access).mockImplementation((start) => start(() => undefined));
    try {
      expect(() => overlap(key, put(key, 2))).toThrow('google/leveldb#320');
    } finally {
      bypass.mockRestore();
    }
  });
});
