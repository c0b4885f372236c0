// Reads the keys of an import from etcd at one revision, and summarizes them without keeping them in memory.

import { createHash } from 'node:crypto';
import { escapeKey } from '../../base/escapes.js';
import { checkKey, checkValue } from '../../client/arguments.js';
import { allowLargeValue } from '../../client/keys/copied-value.js';
import { KvorumError } from '../../client/index.js';
import type { Message } from '../../gateway/etcd/proto/schema.js';
import type { EtcdSource } from './source.js';

export type KeyValue = Message<'KeyValue'>;
export type EtcdRange = Pick<Message<'RangeRequest'>, 'key' | 'range_end'>;

/** Of the keys without a lease, which are those that an import copies. */
export interface ScanSummary {
  /** Differs between two revisions if one of the keys was created, written, deleted or attached to a lease. */
  readonly digest: string;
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

export async function summarizeKeys(keys: AsyncIterable<KeyValue>): Promise<ScanSummary> {
  const hash = createHash('sha256');
  const unstorableKeys: string[] = [];
  let unstorableCount = 0;
  for await (const kv of keys) {
    if (kv.lease !== 0) continue;
    hash.update(`${kv.mod_revision} ${kv.key.length} ${kv.key}`, 'latin1');
    const reason = findExceededLimit(kv);
    if (reason === undefined || ++unstorableCount > listedKeysMax) continue;
    const shown = escapeKey(Buffer.from(kv.key.slice(0, shownKeyBytesMax), 'latin1'));
    unstorableKeys.push(`${shown}${kv.key.length > shownKeyBytesMax ? '...' : ''}: ${reason}`);
  }
  return { digest: hash.digest('hex'), unstorableCount, unstorableKeys };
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
