// The key cache in isolation: eviction, its size limit, and never returning stale state.

import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { KeyCache } from '../../src/kv/key-cache.js';
import { headLinkCount } from '../../src/kv/records/skip-list.js';
import type { LatestKeyMeta } from '../../src/kv/records/schema.js';
import { iterations } from '../iterations.js';

const head: LatestKeyMeta = {
  deleted: false,
  modRevision: 7,
  sub: 0,
  createRevision: 3,
  version: 2,
  leaseId: 0,
  valueBytes: 5,
  hashHigh: 1,
  hashLow: 2,
  historyLength: 2,
  headLinks: [],
};

/** Reads a key through the cache, as a get does. */
function read(cache: KeyCache, key: string, value: Uint8Array): LatestKeyMeta {
  const found = { ...head, valueBytes: value.length };
  cache.set(key, found);
  cache.setValue(key, found, value);
  return found;
}

const names = (count: number, prefix: string): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${String(i).padStart(6, '0')}`);

function heldOf(cache: KeyCache, keys: readonly string[]): number {
  return keys.filter((key) => cache.get(key) !== undefined).length;
}

test('keys in use stay while others come and go', () => {
  const cache = new KeyCache(100_000);
  const hot = names(50, 'hot');
  for (const key of hot) cache.set(key, head);
  for (const key of names(10_000, 'cold')) {
    cache.set(key, head);
    if (key.endsWith('0')) expect(heldOf(cache, hot)).toBe(50);
  }
});

test('reported usage grows with each key and never exceeds the limit', () => {
  const cache = new KeyCache(1_000_000);
  const usedAfter = (keys: readonly string[]): number => {
    for (const key of keys) read(cache, key, new Uint8Array(1_000));
    return cache.usedBytes;
  };
  const before = usedAfter(names(200, 'first'));
  expect(before).toBeLessThan(400_000);
  expect(usedAfter(names(200, 'second')) - before).toBeGreaterThan(200_000);
  expect(usedAfter(names(2_000, 'third'))).toBeGreaterThan(990_000);
  expect(cache.usedBytes).toBeLessThanOrEqual(1_000_000);
});

test('a cyclic scan over more keys than fit still gets hits', () => {
  const cache = new KeyCache(100_000);
  const keys = names(1_800, 'key');
  let found = 0;
  for (let round = 0; round < 20; round++) {
    for (const key of keys) {
      if (cache.get(key) === undefined) cache.set(key, head);
      else if (round > 0) found++;
    }
  }
  // 100,000 bytes are enough for 1,100 of them.
  expect(found / (19 * 1_800)).toBeGreaterThan(0.3);
});

test('a key that becomes hot later displaces cold keys', () => {
  const cache = new KeyCache(100_000);
  for (const key of names(3_000, 'first')) cache.set(key, head);
  // Read again within one pass of the ring.
  for (const key of names(10_000, 'cold')) {
    if (cache.get('late') === undefined) cache.set('late', head);
    cache.set(key, head);
    if (key > 'cold001000') expect(cache.get('late'), key).toBeDefined();
  }
});

test('the size limit includes values', () => {
  const cache = new KeyCache(100_000);
  const keys = names(1_000, 'key');
  for (const key of keys) read(cache, key, new Uint8Array(4_000));
  const held = heldOf(cache, keys);
  expect(held).toBeGreaterThan(10);
  expect(held * 4_000).toBeLessThanOrEqual(100_000);
});

test('an oversized value is not cached, and a cache of size 0 holds nothing', () => {
  const cache = new KeyCache(100_000);
  expect(cache.getValue('key', read(cache, 'key', new Uint8Array(5_000)))).toBeUndefined();
  const none = new KeyCache(0);
  read(none, 'key', new Uint8Array(1));
  expect(none.get('key')).toBeUndefined();
});

test('a large cache holds large values and reuses their space when they are gone', () => {
  const cache = new KeyCache(4_000_000);
  const value = Buffer.alloc(100_000, 'large');
  const keys = names(30, 'key');
  for (const key of keys) expect(value.equals(cache.getValue(key, read(cache, key, value)) ?? Buffer.of())).toBe(true);
  // From now on these keys are only written, and others are read.
  const others = names(30, 'other');
  let found = 0;
  for (let round = 0; round < 100; round++) {
    found = 0;
    for (const other of others) {
      for (const key of keys) cache.set(key, cache.get(key) ?? head);
      const state = cache.get(other);
      if (state !== undefined && cache.getValue(other, state) !== undefined) found++;
      else read(cache, other, value);
    }
  }
  expect(found).toBe(30);
});

test('a write updates the cached head and drops the old value', () => {
  const cache = new KeyCache(100_000);
  const given = cache.getValue('key', read(cache, 'key', Buffer.from('first')));
  const newer = { ...head, modRevision: 9 };
  cache.set('key', newer);
  expect(cache.get('key')).toEqual(newer);
  expect(cache.getValue('key', newer)).toBeUndefined();
  expect(cache.get('other')).toBeUndefined();
  cache.setValue('key', newer, Buffer.from('other'));
  expect(given).toEqual(Buffer.from('first'));
});

test('the cache grows to its full size when needed', () => {
  const cache = new KeyCache(4_000_000);
  const keys = names(20_000, 'key');
  for (const key of [...keys, ...keys]) cache.set(key, head);
  expect(heldOf(cache, keys)).toBeGreaterThan(19_900);
});

test('a cache that cedes memory keeps its other keys, and stays within the rest', () => {
  const cache = new KeyCache(100_000);
  const keys = names(1_000, 'key');
  for (const key of keys) cache.set(key, head);
  const heldBefore = heldOf(cache, keys);
  cache.cede(20_000).fill(0xff);
  expect(heldOf(cache, keys) / heldBefore).toBeGreaterThan(0.75);
  for (const key of names(5_000, 'other')) cache.set(key, head);
  expect(cache.usedBytes).toBeLessThanOrEqual(80_000);
});

test('keys with the same hash are distinguished', () => {
  const cache = new KeyCache(100_000);
  // A collision of FNV-1a.
  cache.set('declinate', head);
  expect(cache.get('macallums')).toBeUndefined();
  cache.set('macallums', { ...head, modRevision: 9 });
  expect([cache.get('declinate')?.modRevision, cache.get('macallums')?.modRevision]).toEqual([7, 9]);
});

test('the cache only ever returns the latest state of a key', () => {
  for (const bytesMax of [300, 1_000, 10_000, 200_000]) {
    const random = new Prng(bytesMax);
    const cache = new KeyCache(bytesMax);
    const newest = new Map<string, { head: LatestKeyMeta; value: Buffer }>();
    const ceded: Buffer[] = [];
    let valuesFound = 0;
    for (let step = 1; step <= iterations(20_000, 5_000); step++) {
      if (step % 500 === 0 && step < 4_000) ceded.push(cache.cede(Math.floor(bytesMax / 14)).fill(0xff));
      const number = random.integer(0, bytesMax / 100);
      const key = `${number}`.padEnd(1 + (number % 40), '\xff');
      let state = newest.get(key);
      if (state === undefined || random.chance(0.3)) {
        const value = Buffer.alloc(random.pick([0, 3, 50, 400]), step);
        const historyLength = random.pick([1, 8, 600]);
        const link = { revision: step, sub: 1, valueBytes: 2 };
        const headLinks = Array.from({ length: headLinkCount(historyLength) }, () => link);
        const numbers = { modRevision: 2 ** 40 + step, hashLow: -step, valueBytes: value.length };
        state = { head: { ...head, ...numbers, historyLength, headLinks }, value };
        newest.set(key, state);
        cache.set(key, state.head);
        continue;
      }
      const found = cache.get(key);
      if (found === undefined) cache.set(key, state.head);
      else expect(found).toEqual(state.head);
      const value = cache.getValue(key, state.head);
      if (value === undefined) cache.setValue(key, state.head, state.value);
      else expect(state.value.equals(value), `value ${++valuesFound}`).toBe(true);
    }
    expect(valuesFound).toBeGreaterThan(100);
    expect(Buffer.concat(ceded).every((byte) => byte === 0xff)).toBe(true);
  }
});
