// The copy of a range: what the target lacks is put, what it has beyond is deleted, what is equal is left
// alone. Both sides are read in the order of their keys, side by side, so that memory is bounded and the copy
// can go on behind any key.

import type { Entry, WriteStep } from '../../client/index.js';
import { recordKey } from './record.js';

export interface CopyStep {
  readonly writes: readonly WriteStep[];
  /** After these, the target equals the source up to this key. */
  readonly through: Uint8Array;
}

/** Of one step; one larger value is allowed. */
const writesMax = 500;
const bytesMax = 524_288;
/** Without anything to write the place is still kept now and then. */
const keysMax = 10_000;

/** `source`, `target`: entries in the order of their keys. */
export async function* copySteps(
  source: AsyncIterable<Entry> | Iterable<Entry>,
  target: AsyncIterable<Entry>,
): AsyncGenerator<CopyStep, void> {
  let writes: WriteStep[] = [];
  let bytes = 0;
  let keys = 0;
  let last: Uint8Array | undefined;
  for await (const [key, wanted, found] of pairs(mirrored(source), mirrored(target))) {
    if (wanted === undefined) {
      writes.push({ delete: key });
    } else if (found === undefined || Buffer.compare(wanted.value, found.value) !== 0) {
      writes.push({ put: key, value: wanted.value });
      bytes += wanted.value.length;
    }
    bytes += key.length;
    keys++;
    last = key;
    if (writes.length < writesMax && bytes < bytesMax && keys < keysMax) continue;
    yield { writes, through: key };
    [writes, bytes, keys, last] = [[], 0, 0, undefined];
  }
  if (last !== undefined) yield { writes, through: last };
}

/**
 * Whether a key is mirrored. One that ends with a lease is not: it belongs to a client that is alive there,
 * and nobody would delete it here.
 */
export function isMirrored({ keyText, leaseId }: Pick<Entry, 'keyText' | 'leaseId'>): boolean {
  return leaseId === 0 && keyText !== recordKey;
}

async function* mirrored(entries: AsyncIterable<Entry> | Iterable<Entry>): AsyncGenerator<Entry, void> {
  for await (const entry of entries) if (isMirrored(entry)) yield entry;
}

type Pair = readonly [key: Uint8Array, left: Entry | undefined, right: Entry | undefined];

/** Every key that either side has. */
async function* pairs(
  left: AsyncGenerator<Entry, void>,
  right: AsyncGenerator<Entry, void>,
): AsyncGenerator<Pair> {
  let [a, b] = [await next(left), await next(right)];
  while (a !== undefined || b !== undefined) {
    const [keyA, keyB] = [a?.key, b?.key];
    const order = keyA === undefined ? 1 : keyB === undefined ? -1 : Buffer.compare(keyA, keyB);
    yield [(order <= 0 ? keyA : keyB) as Uint8Array, order <= 0 ? a : undefined, order >= 0 ? b : undefined];
    if (order <= 0) a = await next(left);
    if (order >= 0) b = await next(right);
  }
}

async function next(entries: AsyncGenerator<Entry, void>): Promise<Entry | undefined> {
  const { value } = await entries.next();
  return value ?? undefined;
}
