// The key index in isolation, against a sorted map: its pages, evictions and memory.

import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { toKeyInterval } from '../../src/kv/counts/interval-counts.js';
import { KeyIndex } from '../../src/kv/key-index/key-index.js';
import type { LatestKeyMeta, Version } from '../../src/kv/records/schema.js';
import { headLinkCount } from '../../src/kv/records/skip-list.js';
import { iterations } from '../iterations.js';

const firstHead = (revision: number): LatestKeyMeta => ({
  deleted: false,
  modRevision: revision,
  sub: 0,
  createRevision: revision,
  version: 1,
  leaseId: 0,
  valueBytes: 1_024,
  hashHigh: -revision | 0,
  hashLow: revision | 0,
  historyLength: 1,
  headLinks: [],
});

function createIndex(bytesMax: number, revision = 0): KeyIndex {
  // The memory may have held anything.
  const index = new KeyIndex(bytesMax, (bytes) => Buffer.alloc(bytes, 0xa5));
  index.open(revision);
  return index;
}

const write = (index: KeyIndex, key: string, head: LatestKeyMeta): void => index.onWrite({ key, ...head } as Version);
const countAll = (index: KeyIndex): unknown => index.countedPart(toKeyInterval({ start: '', end: undefined }));
const whole = (count: number): unknown => ({ ...toKeyInterval({ start: '', end: undefined }), count });

function randomHead(random: Prng, revision: number): LatestKeyMeta {
  const leaseId = random.pick([0, 0, 1, Number.MAX_SAFE_INTEGER]);
  if (random.chance(0.5)) return { ...firstHead(revision), leaseId };
  const historyLength = random.pick([1, 2, 8, 600, Number.MAX_SAFE_INTEGER]);
  const headLinks = Array.from({ length: headLinkCount(historyLength) }, (_, at) => ({
    revision: revision - at,
    sub: random.pick([0, 2 ** 32 - 1]),
    valueBytes: random.pick([0, 127, 128, 2 ** 32 - 1]),
  }));
  const numbers = {
    sub: random.integer(0, 300),
    createRevision: random.pick([1, revision]),
    version: random.pick([1, 9]),
  };
  return { ...firstHead(revision), ...numbers, leaseId, historyLength, headLinks };
}

function randomKey(random: Prng): string {
  const prefix = random.pick(['', 'a', 'a/', 'a/\xff\xff', 'a/\x00', 'orders/of/a/customer/']);
  const key = prefix + random.integer(0, 150).toString(5);
  if (!random.chance(0.02)) return key + random.pick(['', '', '\x00']);
  return random.chance(0.5) ? key.padEnd(4_096, '.') : key.padStart(random.pick([300, 1_100, 4_096]), 'long');
}

test.each([0, 700, 12_000, 60_000, 300_000])('an index of %i bytes agrees with a sorted map', (bytesMax) => {
  const random = new Prng(bytesMax + 1);
  const index = createIndex(bytesMax);
  const heads = new Map<string, LatestKeyMeta>();
  const deletions = new Map<string, number>();
  const statesIn = (start: string, end: string | undefined): { key: string; latestMeta: LatestKeyMeta }[] =>
    [...heads]
      .filter(([key]) => key >= start && (end === undefined || key < end))
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([key, latestMeta]) => ({ key, latestMeta }));
  const describeAll = (states: readonly { key: string; latestMeta: LatestKeyMeta }[]): string =>
    JSON.stringify(states.map(({ key, latestMeta }) => [key, latestMeta]));
  let slicedCount = 0;
  for (let step = 1; step <= iterations(100_000, 6_000); step++) {
    const revision = 2 ** 40 + step;
    const key = randomKey(random);
    const found = index.get(key);
    if (found !== 'unknown')
      expect(JSON.stringify(typeof found === 'string' ? undefined : found)).toBe(JSON.stringify(heads.get(key)));
    if (found === 'absent') expect(deletions.has(key)).toBe(false);
    const isDraining = Math.floor(step / 1_500) % 2 === 1;
    const deletedKey = isDraining && !heads.has(key) ? heads.keys().next().value : key;
    if (deletedKey !== undefined && heads.has(deletedKey) && random.chance(isDraining ? 0.8 : 0.2)) {
      write(index, deletedKey, { ...firstHead(revision), deleted: true });
      heads.delete(deletedKey);
      deletions.set(deletedKey, revision);
    } else write(index, key, heads.set(key, randomHead(random, revision)).get(key) as LatestKeyMeta);
    expect(index.allocatedBytes).toBeLessThanOrEqual(bytesMax);
    if (!random.chance(0.05)) continue;
    const [start = '', bound] = [randomKey(random), randomKey(random)].sort();
    const span = { start, end: random.chance(0.1) ? undefined : bound };
    const [limit, reverse] = [random.pick([1, 5, 200]), random.chance(0.5)];
    const slice = index.slice(span, limit, reverse);
    if (slice !== undefined) {
      const { coveredSpan, candidates, deletedRevision } = slice;
      const all = statesIn(span.start, span.end);
      expect(reverse ? coveredSpan.end : coveredSpan.start).toBe(reverse ? span.end : span.start);
      expect(describeAll(candidates)).toBe(describeAll(statesIn(coveredSpan.start, coveredSpan.end)));
      expect(candidates.length).toBeLessThanOrEqual(Math.min(limit, all.length));
      const { start: from, end: to } = toKeyInterval(coveredSpan);
      expect([...deletions].some(([each, at]) => each >= from && each < to && at > deletedRevision)).toBe(false);
      slicedCount += candidates.length;
    }
    const counted = index.countedPart(toKeyInterval(span));
    expect(counted.count).toBe(statesIn(counted.start, counted.end).length);
    index.offer(span, statesIn(span.start, span.end));
  }
  expect(slicedCount > 0).toBe(bytesMax > 0);
});

const mixed = (number: number): string => BigInt.asUintN(64, BigInt(number) * 0x9e3779b97f4a7c15n).toString(16);

test.each([
  ['scattered', (number: number) => mixed(number).padStart(16, '0')],
  ['ascending', (number: number) => String(number).padStart(16, '0')],
  ['descending', (number: number) => String(1e9 - number).padStart(16, '0')],
])('%s keys of 23 bytes take at most 44 bytes each, so that 750,000 fit by default', (_name, idOf) => {
  const keyCount = 12_000;
  const index = createIndex(44 * keyCount);
  for (let number = 1; number <= keyCount; number++)
    write(index, `orders/${idOf(number)}`, firstHead(500_000 + number));
  expect(countAll(index)).toEqual(whole(keyCount));
});

test('keys of the largest size are indexed with the default page size', () => {
  const index = createIndex(4_000_000);
  const random = new Prng(1);
  for (let number = 1; number <= 100; number++)
    write(index, mixed(number).padEnd(4_096, '.'), randomHead(random, 2 ** 52));
  expect(countAll(index)).toEqual(whole(100));
});

test('a queue leaves no empty pages behind, so it never evicts other keys', () => {
  const index = createIndex(20_000);
  const keyAt = (number: number): string => `queue/${String(number).padStart(8, '0')}`;
  for (let number = 1; number <= 10_000; number++) {
    write(index, keyAt(number), firstHead(number));
    if (number > 100) write(index, keyAt(number - 100), { ...firstHead(number), deleted: true });
  }
  expect(countAll(index)).toEqual(whole(100));
});

test('a range that is read stays while a long listing passes through', () => {
  const index = createIndex(20_000, 1);
  const offer = (prefix: string): void => {
    const states = Array.from({ length: 20 }, (_, at) => ({ key: `${prefix}/${10 + at}`, latestMeta: firstHead(1) }));
    index.offer({ start: `${prefix}/`, end: `${prefix}0` }, states);
  };
  offer('hot');
  for (let number = 0; number < 2_000; number++) {
    offer(`cold${number}`);
    expect(index.slice({ start: 'hot/', end: 'hot0' }, 100, false)?.candidates).toHaveLength(20);
  }
  expect(index.isFull).toBe(true);
});
