// Lists the directories of the key tree through a client, for the kit's search for logs and task queues.

import { fromByteString, prefixEnd, toByteString, type ByteString } from '../../base/bytes.js';
import type { Kvorum } from '../../client/index.js';
import { omitUndefined } from '../../client/internal.js';
import type { KeyTree, KeyTreeChild } from './discovery.js';

/** Each read ends in a seek past the directory of its last key, so a large directory costs one page. */
const pageKeys = 64;

export function createKeyTree(kv: Kvorum): KeyTree {
  return {
    concurrentListingsMax: 16,
    list: (prefix, wanted, after) => listChildren(kv, prefix, wanted, after),
    get: (key) => kv.get(key),
  };
}

async function listChildren(
  kv: Kvorum,
  prefix: ByteString,
  wanted: number,
  afterChild?: ByteString,
): Promise<KeyTreeChild[]> {
  const children: KeyTreeChild[] = [];
  const end = prefixEnd(prefix);
  const toBound = (key: ByteString | undefined): Uint8Array | undefined => (key ? fromByteString(key) : undefined);
  let [start, after]: (ByteString | undefined)[] = afterChild?.endsWith('/')
    ? [prefixEnd(afterChild), undefined]
    : [prefix, afterChild];
  while (start !== undefined && (end === undefined || start < end) && children.length < wanted) {
    const bounds = omitUndefined({ start: toBound(start), after: toBound(after), end: toBound(end) });
    const page = await kv.range({ ...bounds, limit: pageKeys, keysOnly: true }).all();
    for (const entry of page) {
      const key = toByteString(entry.key);
      const directory = key.slice(0, key.indexOf('/', prefix.length) + 1);
      if (directory === '') children.push({ key, record: entry });
      else if (directory !== children.at(-1)?.key) children.push({ key: directory });
      [start, after] = directory === '' ? [key, key] : [prefixEnd(directory), undefined];
    }
    if (page.length < pageKeys) break;
  }
  return children.slice(0, wanted);
}
