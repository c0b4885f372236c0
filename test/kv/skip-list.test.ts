// Reads at past revisions are correct and take few store reads, however long the key's history is.

import { describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { parseHistoryKey, versionKey } from '../../src/kv/records/schema.js';
import { decodeVersion, encodeVersion } from '../../src/kv/records/version-record.js';
import { FakeStore } from './fake-store.js';
import { Bench, del, put, text } from './helpers.js';
import { historyOf, prepared, writeTo } from './snapshot-source.js';

/** Writes a random history, and returns the key's value at each revision from 0. */
function written(bench: Bench, count: number, seed: number): (string | undefined)[] {
  const random = new Prng(seed);
  const values: (string | undefined)[] = [undefined];
  while (values.length <= count) {
    const exists = values.at(-1) !== undefined;
    const value = exists && random.chance(0.1) ? undefined : `${'v'.repeat(random.integer(0, 30))}${values.length}`;
    bench.run(value === undefined ? del('hot') : put('hot', value));
    values.push(value);
    // A version may be in the store, in a memtable being flushed, or in the active one.
    if (random.chance(0.01)) bench.write();
  }
  return values;
}

describe('a key with a long history', () => {
  test('has the right value at each revision', () => {
    const bench = new Bench();
    const values = written(bench, 1_500, 1);
    const seen = values.map((_, revision) => (revision === 0 ? undefined : text(bench.machine.getAt('hot', revision))));
    expect(seen).toEqual(values);
    bench.write();
    bench.restart();
    for (const [revision, value] of values.entries()) {
      if (revision === 0 || revision % 7 !== 0) continue;
      expect(bench.range({ revision }).records.map((record) => text(record))).toEqual(
        value === undefined ? [] : [value],
      );
    }
  });

  test('writes no links to compacted versions, which other replicas may have removed', () => {
    for (const [compacted, named] of [
      [63, 64],
      [64, 0],
    ] as const) {
      const bench = new Bench();
      for (let version = 1; version < 72; version++) bench.run(put('hot', `${version}`));
      bench.run({ kind: 'compact', revision: compacted });
      bench.run(put('hot', '72'));
      bench.write();
      const record = bench.store.records.get(versionKey(72, 0)) ?? expect.unreachable('no version');
      expect(decodeVersion(record, 'hot', 72, 0).skipLinks).toMatchObject([{ revision: named }]);
    }
  });

  test('has the same records in a store that comes from a snapshot', () => {
    const bench = new Bench();
    written(bench, 700, 3);
    bench.write();
    const staging = new FakeStore();
    const writer = prepared(staging);
    const history = historyOf(bench.store);
    for (let at = 0; at < history.length; at += 90) {
      writeTo(staging, writer.addHistory(history.slice(at, at + 90)));
    }
    for (const [key, value] of staging.records) {
      if (key.startsWith('M/')) continue;
      expect([key, value]).toEqual([key, bench.store.records.get(key)]);
    }
    // A version with a wrong skip link is rejected.
    const wrong = history.map(({ key, value }) => {
      const version = decodeVersion(value, 'hot', parseHistoryKey(key)?.revision ?? 0, 0);
      const skipLinks = version.skipLinks.map((skip) => ({ ...skip, revision: skip.revision + 1 }));
      return { key, value: encodeVersion({ ...version, skipLinks }) };
    });
    expect(() => prepared(new FakeStore()).addHistory(wrong)).toThrow(/is damaged/);
  });

  test('is read at any revision with few reads of the store, also after a restart', () => {
    const bench = new Bench();
    written(bench, 9_000, 2);
    bench.write();
    bench.restart();
    let most = 0;
    for (let revision = 1; revision <= 9_000; revision += 13) {
      bench.store.getSyncCount = 0;
      bench.machine.getAt('hot', revision);
      most = Math.max(most, bench.store.getSyncCount);
    }
    // Up to seven steps for each power of eight, and the key's own record.
    expect(most).toBeLessThanOrEqual(7 * 5 + 2);
    expect(most).toBeGreaterThan(5);
  });
});
