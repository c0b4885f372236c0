// Revision timestamps: mapping a date to a revision, its precision, and its persistence.

import { describe, expect, it } from 'vitest';
import { RevisionTimeTable } from '../../src/kv/tables/revision-times.js';
import type { StoreOperation } from '../../src/kv/store.js';

describe('revision timestamps', () => {
  it('map a date to the revision that was current in that second', () => {
    const revisionTimes = new RevisionTimeTable();
    expect(revisionTimes.revisionAt(5, 0)).toBe(0);
    // Revisions 1 to 40, four in a second.
    for (let revision = 0; revision < 40; revision++) revisionTimes.record(revision, revision * 250, revision * 250, 0);
    expect(revisionTimes.size).toBe(10);
    for (let wallTimeMs = 0; wallTimeMs < 12_000; wallTimeMs += 70) {
      const exact = Math.min(40, Math.floor(wallTimeMs / 250) + 1);
      const reported = revisionTimes.revisionAt(wallTimeMs, 40) ?? -1;
      expect(reported).toBeGreaterThanOrEqual(exact);
      expect(reported).toBeLessThan(exact + 4);
    }
  });

  it('return nothing for a date that they do not cover', () => {
    const revisionTimes = new RevisionTimeTable();
    // In an upgraded state, the times of the first revisions are unknown.
    expect(revisionTimes.revisionAt(5, 7)).toBeUndefined();
    revisionTimes.record(7, 1_000, 1_000, 0);
    expect(revisionTimes.revisionAt(5, 8)).toBeUndefined();
    expect(revisionTimes.revisionAt(1_000, 8)).toBe(8);
    for (const at of [9, 10, 11]) revisionTimes.record(at, at * 1_000, at * 1_000, 0);
    revisionTimes.compact(10);
    expect(revisionTimes.revisionAt(9_500, 12)).toBeUndefined();
    expect(revisionTimes.revisionAt(10_500, 12)).toBe(11);
  });

  it('lose precision with age when the table is full', () => {
    const revisionTimes = new RevisionTimeTable();
    const last = 100_000;
    for (let at = 0; at < last; at++) revisionTimes.record(at, at * 1_000, at * 1_000, at);
    expect(revisionTimes.size).toBeLessThanOrEqual(8_192);
    for (let age = 1; age < last; age += 1 + Math.floor(age / 7)) {
      const error = (revisionTimes.revisionAt((last - age) * 1_000, last) ?? Infinity) - (last - age);
      expect(error).toBeGreaterThanOrEqual(1);
      expect(error).toBeLessThanOrEqual(2 + age / 250);
    }
    // The bound also holds if only the wall clock advances.
    for (let at = 0; at < 20_000; at++) revisionTimes.record(last + at, last * 1_000, (last + at) * 1_000, at);
    expect(revisionTimes.size).toBeLessThanOrEqual(8_192);
  });

  it('are the same after a restart, and have the hash of their records', () => {
    const store = new Map<string, Uint8Array>();
    const revisionTimes = new RevisionTimeTable();
    const write = (): void => {
      const operations: StoreOperation[] = [];
      revisionTimes.drainFlushOperations(operations);
      for (const operation of operations) {
        if (operation.type === 'put') store.set(operation.key, operation.value);
        else expect(store.delete(operation.key)).toBe(true);
      }
    };
    for (let at = 0; at < 9_000; at++) {
      revisionTimes.record(at, at * 1_000, at * 1_000, at);
      if (at % 1_000 === 500) write();
      if (at === 3_300) revisionTimes.compact(1_234);
    }
    write();
    const again = new RevisionTimeTable();
    for (const [key, value] of [...store].sort(([a], [b]) => (a < b ? -1 : 1))) again.loadRecord(key, value);
    expect(again.size).toBe(revisionTimes.size);
    expect(again.hash).toEqual(revisionTimes.hash);
    expect(again.latestAtOrBefore(Infinity, 4_000)).toEqual(revisionTimes.latestAtOrBefore(Infinity, 4_000));
    expect(() => again.loadRecord('R/x', new Uint8Array(28))).toThrow(/invalid revision in its key/);
  });
});
