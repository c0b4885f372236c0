// Reads the keys of an import from etcd at one revision, and summarizes them without keeping them in memory.

import { createHash, type Hash } from 'node:crypto';
import { escapeKey } from '../../base/escapes.js';
import { checkKey, checkValue } from '../../client/arguments.js';
import { allowLargeValue } from '../../client/keys/copied-value.js';
import { KvorumError } from '../../client/index.js';
import type { Message } from '../../gateway/etcd/proto/schema.js';
import type { EtcdLeases } from './leases.js';
import type { EtcdSource, KeyValue } from './source.js';

export type EtcdRange = Pick<Message<'RangeRequest'>, 'key' | 'range_end'>;

/** Of the keys that an import copies. */
export interface ScanSummary {
  /** For each lease, and for 0: a digest that changes if one of its keys is created, written or deleted. */
  readonly digests: ReadonlyMap<bigint, string>;
  /** The number of keys that kvorum cannot store, and a description of the first ones. */
  readonly unstorableCount: number;
  readonly unstorableKeys: readonly string[];
}

/**
 * The desired size of a page. etcd limits a page only by its number of keys, so that number is adjusted to
 * the sizes seen so far.
 */
const pageBytesTarget = 8 * 1_048_576;
const pageKeysMin = 16;
const pageKeysMax = 512;
/** etcd reports the time left in whole seconds. */
const expiryToleranceMs = 2_000;
const listedKeysMax = 100;
const shownKeyBytesMax = 100;

/** etcd's form of a prefix, in which `\0` stands for the first key and for no end. */
export function prefixRange(prefix: string): EtcdRange {
  // UTF-8 has no byte 0xff, so the last byte can always be incremented.
  const key = Buffer.from(prefix).toString('latin1');
  if (key === '') return { key: '\0', range_end: '\0' };
  return { key, range_end: key.slice(0, -1) + String.fromCharCode(key.charCodeAt(key.length - 1) + 1) };
}

export async function* readKeys(source: EtcdSource, range: EtcdRange, revision: number): AsyncGenerator<KeyValue> {
  for (let { key } = range, limit = pageKeysMin; ;) {
    const page = await source.range({ ...range, key, limit, revision });
    yield* page.kvs;
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return;
    key = `${last.key}\0`;
    const bytes = page.kvs.reduce((sum, kv) => sum + kv.key.length + kv.value.length, 0);
    limit = Math.min(Math.max(Math.floor((pageBytesTarget * page.kvs.length) / bytes), pageKeysMin), pageKeysMax);
  }
}

export async function summarizeKeys(keys: AsyncIterable<KeyValue>, leases: EtcdLeases): Promise<ScanSummary> {
  const hashes = new Map<bigint, Hash>();
  const unstorableKeys: string[] = [];
  let unstorableCount = 0;
  for await (const kv of keys) {
    if (kv.lease !== 0n && (await leases.deadlineOf(kv.lease)) === undefined) continue;
    const hash = hashes.get(kv.lease) ?? createHash('sha256');
    hashes.set(kv.lease, hash);
    hash.update(`${kv.mod_revision} ${kv.key.length} ${kv.key}`, 'latin1');
    const reason = findExceededLimit(kv);
    if (reason === undefined || ++unstorableCount > listedKeysMax) continue;
    const shown = escapeKey(Buffer.from(kv.key.slice(0, shownKeyBytesMax), 'latin1'));
    unstorableKeys.push(`${shown}${kv.key.length > shownKeyBytesMax ? '...' : ''}: ${reason}`);
  }
  const digests = new Map(hashes.entries().map(([lease, hash]) => [lease, hash.digest('hex')]));
  return { digests, unstorableCount, unstorableKeys };
}

/** Whether the copied keys differ between two revisions. An expiry does not count, because the copy expires too. */
export async function haveKeysChanged(before: ScanSummary, after: ScanSummary, leases: EtcdLeases): Promise<boolean> {
  for (const lease of new Set([...before.digests.keys(), ...after.digests.keys()])) {
    if (before.digests.get(lease) === after.digests.get(lease)) continue;
    if (lease === 0n || after.digests.has(lease)) return true;
    if (((await leases.deadlineOf(lease)) ?? 0) > Date.now() + expiryToleranceMs) return true;
  }
  return false;
}

function findExceededLimit({ key, value }: KeyValue): string | undefined {
  try {
    checkKey(Buffer.from(key, 'latin1'), 'the key');
    checkValue(allowLargeValue(value), 'the value');
    return undefined;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    return error.message;
  }
}
