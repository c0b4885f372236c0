// Computes the writes of the mirror's initial copy: puts for keys that are missing or different in the
// target, and deletes for keys that only the target has. Source and target are read together in key order, so
// memory is bounded and the copy can resume after any key.

import { allowLargeValue } from '../client/copied-value.js';
import type { Entry, WriteStep } from '../client/index.js';
import { recordKey } from './record.js';

export interface CopyBatch {
  readonly writes: readonly WriteStep[];
  /** After these writes, the target matches the source up to this key. */
  readonly lastKey: Uint8Array;
}

/** A step ends when it reaches one of these limits. Its last value may take it above `batchBytesMax`. */
const batchWritesMax = 500;
const batchBytesMax = 393_216;
/** Progress is saved after this many keys, even if there is nothing to write. */
const batchScannedKeysMax = 10_000;

/** Yields the steps that make the target match the source. `source` and `target` must be in key order. */
export async function* copyBatches(
  source: AsyncIterable<Entry> | Iterable<Entry>,
  target: AsyncIterable<Entry>,
): AsyncGenerator<CopyBatch, void> {
  let writes: WriteStep[] = [];
  let bytes = 0;
  let keys = 0;
  let last: Uint8Array | undefined;
  for await (const [key, wanted, found] of mergeByKey(mirroredEntries(source), mirroredEntries(target))) {
    if (wanted === undefined) {
      writes.push({ delete: key });
    } else if (found === undefined || Buffer.compare(wanted.value, found.value) !== 0) {
      writes.push({ put: key, value: allowLargeValue(wanted.value) });
      bytes += wanted.value.length;
    }
    bytes += key.length;
    keys++;
    last = key;
    if (writes.length < batchWritesMax && bytes < batchBytesMax && keys < batchScannedKeysMax) continue;
    yield { writes, lastKey: key };
    [writes, bytes, keys, last] = [[], 0, 0, undefined];
  }
  if (last !== undefined) yield { writes, lastKey: last };
}

/**
 * Whether a key is mirrored. A leased key is not: it belongs to a client of the source, and would never
 * expire in the target.
 */
export function isMirrored({ keyText, leaseId }: Pick<Entry, 'keyText' | 'leaseId'>): boolean {
  return leaseId === 0 && keyText !== recordKey;
}

async function* mirroredEntries(entries: AsyncIterable<Entry> | Iterable<Entry>): AsyncGenerator<Entry, void> {
  for await (const entry of entries) if (isMirrored(entry)) yield entry;
}

type EntryPair = readonly [key: Uint8Array, left: Entry | undefined, right: Entry | undefined];

/** Merges two sorted streams, yielding each key with its entry on either side. */
async function* mergeByKey(
  left: AsyncGenerator<Entry, void>,
  right: AsyncGenerator<Entry, void>,
): AsyncGenerator<EntryPair> {
  let [a, b] = [await nextEntry(left), await nextEntry(right)];
  while (a !== undefined || b !== undefined) {
    const [keyA, keyB] = [a?.key, b?.key];
    const order = keyA === undefined ? 1 : keyB === undefined ? -1 : Buffer.compare(keyA, keyB);
    yield [(order <= 0 ? keyA : keyB) as Uint8Array, order <= 0 ? a : undefined, order >= 0 ? b : undefined];
    if (order <= 0) a = await nextEntry(left);
    if (order >= 0) b = await nextEntry(right);
  }
}

async function nextEntry(entries: AsyncGenerator<Entry, void>): Promise<Entry | undefined> {
  const { value } = await entries.next();
  return value ?? undefined;
}
