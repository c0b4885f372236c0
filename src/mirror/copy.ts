// Computes the writes of the mirror's initial copy: puts for keys that are missing or different in the
// target, and deletes for keys that only the target has. Source and target are read together in key order, so
// memory is bounded and the copy can resume after any key.

import { allowLargeValue } from '../client/keys/copied-value.js';
import type { MirroredEntry, MirrorWrite } from './mirrored-keys.js';

export interface CopyBatch {
  readonly writes: readonly MirrorWrite[];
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
  source: AsyncGenerator<MirroredEntry, void>,
  target: AsyncGenerator<MirroredEntry, void>,
  linkBytesMax: () => number = () => Infinity,
): AsyncGenerator<CopyBatch, void> {
  let writes: MirrorWrite[] = [];
  let bytes = 0;
  let keys = 0;
  let last: Uint8Array | undefined;
  for await (const [key, wanted, found] of mergeByKey(source, target)) {
    if (wanted === undefined) {
      writes.push({ delete: key });
    } else if (found === undefined || !isUpToDate(found, wanted)) {
      const { entry, expiresAtMs } = wanted;
      const put = { put: key, value: allowLargeValue(entry.value) };
      writes.push(expiresAtMs === undefined ? put : { ...put, expiresAtMs, sourceLeaseId: entry.leaseId });
      bytes += entry.value.length;
    }
    bytes += key.length;
    keys++;
    last = key;
    if (writes.length < batchWritesMax && bytes < Math.min(batchBytesMax, linkBytesMax()) && keys < batchScannedKeysMax)
      continue;
    yield { writes, lastKey: key };
    [writes, bytes, keys, last] = [[], 0, 0, undefined];
  }
  if (last !== undefined) yield { writes, lastKey: last };
}

/** A key with a TTL is always written, because the deadlines of two clusters are never exactly equal. */
function isUpToDate(found: MirroredEntry, wanted: MirroredEntry): boolean {
  const arePermanent = found.expiresAtMs === undefined && wanted.expiresAtMs === undefined;
  return arePermanent && Buffer.compare(wanted.entry.value, found.entry.value) === 0;
}

type EntryPair = readonly [key: Uint8Array, left: MirroredEntry | undefined, right: MirroredEntry | undefined];

/** Merges two sorted streams, yielding each key with its entry on either side. */
async function* mergeByKey(
  left: AsyncGenerator<MirroredEntry, void>,
  right: AsyncGenerator<MirroredEntry, void>,
): AsyncGenerator<EntryPair> {
  let [a, b] = [await nextEntry(left), await nextEntry(right)];
  while (a !== undefined || b !== undefined) {
    const [keyA, keyB] = [a?.entry.key, b?.entry.key];
    const order = keyA === undefined ? 1 : keyB === undefined ? -1 : Buffer.compare(keyA, keyB);
    yield [(order <= 0 ? keyA : keyB) as Uint8Array, order <= 0 ? a : undefined, order >= 0 ? b : undefined];
    if (order <= 0) a = await nextEntry(left);
    if (order >= 0) b = await nextEntry(right);
  }
}

async function nextEntry(entries: AsyncGenerator<MirroredEntry, void>): Promise<MirroredEntry | undefined> {
  const { value } = await entries.next();
  return value ?? undefined;
}
