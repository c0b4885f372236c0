// Revision timestamps: mapping a date to a revision, its precision, and its persistence.

import { describe, expect, it } from 'vitest';
import { RevisionTimeTable } from '../../src/kv/tables/revision-times.js';
import type { StoreOperation } from '../../src/kv/store.js';

describe('revision timestamps', () => {
  it('map a date to the revision that was current in that second', () => {
    const moments = new RevisionTimeTable();
    expect(moments.revisionAt(5, 0)).toBe(0);
    // Revisions 1 to 40, four in a second.
    for (let revision = 0; revision < 40; revision++)
      moments.record(revision, revision * 250, revision * 250, 0);
    expect(moments.size).toBe(10);
    for (let wallTimeMs = 0; wallTimeMs < 12_000; wallTimeMs += 70) {
      const exact = Math.min(40, Math.floor(wallTimeMs / 250) + 1);
      const reported = moments.revisionAt(wallTimeMs, 40) ?? -1;
      expect(reported).toBeGreaterThanOrEqual(exact);
      expect(reported).toBeLessThan(exact + 4);
    }
  });

  it('return nothing for a date that they do not cover', () => {
    const moments = new RevisionTimeTable();
    // In an upgraded state, the times of the first revisions are unknown.
    expect(moments.revisionAt(5, 7)).toBeUndefined();
    moments.record(7, 1_000, 1_000, 0);
    expect(moments.revisionAt(5, 8)).toBeUndefined();
    expect(moments.revisionAt(1_000, 8)).toBe(8);
    for (const at of [9, 10, 11]) moments.record(at, at * 1_000, at * 1_000, 0);
    moments.compact(10);
    expect(moments.revisionAt(9_500, 12)).toBeUndefined();
    expect(moments.revisionAt(10_500, 12)).toBe(11);
  });

  it('lose precision with age when the table is full', () => {
    const moments = new RevisionTimeTable();
    const last = 100_000;
    for (let at = 0; at < last; at++) moments.record(at, at * 1_000, at * 1_000, at);
    expect(moments.size).toBeLessThanOrEqual(8_192);
    for (let age = 1; age < last; age += 1 + Math.floor(age / 7)) {
      const error = (moments.revisionAt((last - age) * 1_000, last) ?? Infinity) - (last - age);
      expect(error).toBeGreaterThanOrEqual(1);
      expect(error).toBeLessThanOrEqual(2 + age / 250);
    }
    // The bound also holds if only the wall clock advances.
    for (let at = 0; at < 20_000; at++) moments.record(last + at, last * 1_000, (last + at) * 1_000, at);
    expect(moments.size).toBeLessThanOrEqual(8_192);
  });

  it('are the same after a restart, and have the hash of their records', () => {
    const store = new Map<string, Uint8Array>();
    const moments = new RevisionTimeTable();
    const write = (): void => {
      const operations: StoreOperation[] = [];
      moments.takeOperations(operations);
      for (const operation of operations) {
        if (operation.type === 'put') store.set(operation.key, operation.value);
        else expect(store.delete(operation.key)).toBe(true);
      }
    };
    for (let at = 0; at < 9_000; at++) {
      moments.record(at, at * 1_000, at * 1_000, at);
      if (at % 1_000 === 500) write();
      if (at === 3_300) moments.compact(1_234);
    }
    write();
    const again = new RevisionTimeTable();
    for (const [key, value] of [...store].sort(([a], [b]) => (a < b ? -1 : 1))) again.restore(key, value);
    expect(again.size).toBe(moments.size);
    expect(again.hash).toEqual(moments.hash);
    expect(again.newestThrough(Infinity, 4_000)).toEqual(moments.newestThrough(Infinity, 4_000));
    expect(() => again.restore('R/x', new Uint8Array(28))).toThrow(/invalid revision in its key/);
  });
});
