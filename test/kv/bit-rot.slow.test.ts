// Bit rot in the store is detected by every read of the affected record.

import { describe, expect, it } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { versionKey } from '../../src/kv/records/schema.js';
import type { FakeStore } from './fake-store.js';
import { Bench, del, openMachine, put, text } from './helpers.js';
import { readerOf } from './snapshot-source.js';

/** Flips a bit in the last byte of a stored version, which is part of its value. */
function flipBit(bench: Bench, revision: number): void {
  const storeKey = versionKey(revision, 0);
  const record = new Uint8Array(bench.store.records.get(storeKey) ?? []);
  record[record.length - 1] = (record.at(-1) ?? 0) ^ 0x10;
  bench.store.records.set(storeKey, record);
}

/** Keys a .. c at revisions 1 .. 3, `a` again at 4, `d` written and deleted at 5 and 6; all in the store. */
function written(): Bench {
  const bench = new Bench();
  bench.runAll([put('a', 'one'), put('b', 'two'), put('c', 'three'), put('a', 'four'), put('d', 'five')]);
  bench.run(del('d'));
  bench.write();
  return bench;
}

const isCorruption = (error: unknown): boolean =>
  KvorumError.is(error, 'CORRUPT') && error.message.includes('"b"') && error.details['record'] !== undefined;

describe('a corrupt value in the store', () => {
  it('is detected by a read of its key, and the error names the key', () => {
    const bench = written();
    flipBit(bench, 2);
    for (const revision of [0, 1, 2, 6]) {
      expect(() => bench.machine.getAt('b', revision)).toThrow(
        expect.toSatisfy(isCorruption) as unknown as KvorumError,
      );
    }
    expect(text(bench.machine.get('a'))).toBe('four');
  });

  it('is detected by a range over it, unless the range needs no values', () => {
    const bench = written();
    flipBit(bench, 2);
    for (const reverse of [false, true]) {
      expect(() => bench.range({ reverse })).toThrow(expect.toSatisfy(isCorruption) as unknown as KvorumError);
    }
    expect(bench.range({ keysOnly: true }).records).toHaveLength(3);
    expect(bench.range({ start: 'c' }).records).toHaveLength(1);
  });

  it('does not affect reads from memory, of tombstones or of older versions', () => {
    const bench = written();
    expect(bench.machine.getAt('d', 6)).toBeUndefined();
    expect(bench.range({ revision: 5 }).records.map(({ key }) => key)).toEqual(['a', 'b', 'c', 'd']);
    expect(bench.range({ revision: 3 }).records.map(text)).toEqual(['one', 'two', 'three']);
    flipBit(bench, 2);
    bench.run(put('b', 'again'));
    expect(text(bench.machine.get('b'))).toBe('again');
  });
});

describe('a snapshot of a corrupt store', () => {
  it('fails on the sender, even for old versions that are never read', () => {
    for (const revision of [undefined, 1, 2, 5]) {
      const bench = written();
      if (revision !== undefined) flipBit(bench, revision);
      const reader = readerOf(bench.store, { bytesMax: 1_000_000, recordsMax: 100 });
      let corruption: Error | undefined;
      reader.beginHistory({ revision: 0, sub: 0 });
      while (corruption === undefined && reader.takeChunk() === 'fill') {
        reader.fillBuffer((error) => (corruption = error));
        bench.store.drain();
      }
      expect(KvorumError.is(corruption, 'CORRUPT')).toBe(revision !== undefined);
    }
  });
});

describe('a flipped bit in any record of the store', () => {
  /** All observable state: every key at every revision, and the sessions' cached results. */
  function everything(store: FakeStore): unknown {
    const machine = openMachine(store, 1_000);
    const reads = ['a', 'b', 'c', 'd'].flatMap((key) =>
      Array.from({ length: machine.revision + 1 }, (_, revision) => machine.getAt(key, revision)),
    );
    const { appliedIndex, revision, stateHash, contentHash, clusterTimeMs } = machine;
    const sessionCount = machine.tableSize('sessions');
    const deadline = machine.nextDeadlineMs;
    return { reads, appliedIndex, revision, stateHash, contentHash, sessionCount, clusterTimeMs, deadline };
  }

  it('is reported as corruption or changes no result', () => {
    const { store } = written();
    const expected = everything(store);
    let found = 0;
    let bits = 0;
    for (const [key, value] of [...store.records]) {
      // Only garbage collection reads these records, and it verifies them like any other reader.
      if (key.startsWith('G/')) continue;
      for (let bit = 0; bit < 8 * value.length; bit++) {
        const changed = new Uint8Array(value);
        changed[bit >> 3] = (changed[bit >> 3] ?? 0) ^ (1 << (bit & 7));
        store.records.set(key, changed);
        bits++;
        try {
          expect(everything(store), `bit ${bit} of ${key}`).toEqual(expected);
        } catch (error) {
          if (!KvorumError.is(error, 'CORRUPT')) throw error;
          found++;
        }
      }
      store.records.set(key, value);
    }
    expect(found).toBe(bits);
  });
});
