// Compares a range of keys with an earlier revision, and decides whether one transaction can restore it.

import { readRange } from '../data/entries.js';
import { findKitItems, type KitItem } from '../data/kit-items.js';
import { currentUser } from '../data/session.js';
import { formatKey, type ByteString } from '../text/bytes.js';
import { findReadableSpan, type Span } from '../text/spans.js';
import type { Difference } from './restored-versions.js';

export interface Comparison {
  readonly differences: readonly Difference[];
  /** The last key that was compared, if the range has more. */
  readonly lastComparedKey: ByteString | undefined;
  /** The logs and task queues with changed keys. Like `kvorum revert`, the console leaves them alone. */
  readonly kitItems: readonly KitItem[];
}

export type Comparer = (stop?: AbortSignal) => Promise<Comparison>;

const readLimits = { keysMax: 5_000, bytesMax: 8 * 1_048_576 };
/** A key takes a compare and a write, and some of a transaction's 12,000 operations may be needed for indexes. */
const restoredKeysMax = 5_000;
/** A transaction may have 2 MiB. */
const restoredBytesMax = 2_000_000;
const overheadBytesPerKey = 64;

/** Each call reads the current keys again. The earlier ones cannot change, so they are read once. */
export function createComparer(span: Span, revision: number): Comparer {
  let past: Awaited<ReturnType<typeof readRange>> | undefined;
  let allItems: readonly KitItem[] | undefined;
  return async (stop) => {
    // The range may lie inside a log or a queue.
    const grant = findReadableSpan('', currentUser.peek()?.readable ?? [], span.start);
    allItems ??= (await findKitItems([grant], stop)).items.filter(({ kind }) => kind !== 'service');
    // To the API, revision 0 means the latest.
    past ??= revision === 0 ? { entries: [] } : await readRange({ ...span, revision }, readLimits, stop);
    const now = await readRange({ ...span }, readLimits, stop);
    // `undefined` sorts last.
    const [lastComparedKey] = [past.lastKey, now.lastKey].sort();
    const pastByKey = new Map(past.entries.map((entry) => [entry.key, entry]));
    const currentByKey = new Map(now.entries.map((entry) => [entry.key, entry]));
    const differences = [...new Set([...pastByKey.keys(), ...currentByKey.keys()])]
      .filter((key) => lastComparedKey === undefined || key <= lastComparedKey)
      .sort()
      .map((key) => ({ key, pastEntry: pastByKey.get(key), currentEntry: currentByKey.get(key) }))
      .filter(({ pastEntry: a, currentEntry: b }) => a?.value !== b?.value || !a?.leaseId !== !b?.leaseId);
    const kitItems = allItems.filter(({ prefix }) => differences.some(({ key }) => key.startsWith(prefix)));
    return { differences, lastComparedKey, kitItems };
  };
}

/** Why the console cannot restore the whole range; `undefined` if it can. */
export function findObstacle({ differences, lastComparedKey, kitItems: [item] }: Comparison): string | undefined {
  if (item !== undefined)
    return `the keys of the ${item.kind} ${formatKey(item.prefix)} refer to each other, so its processes must be stopped first`;
  if (lastComparedKey !== undefined) return 'the prefix is too large to compare here';
  const bytes = differences.reduce(
    (sum, { key, pastEntry }) => sum + overheadBytesPerKey + 2 * key.length + (pastEntry?.value.length ?? 0),
    0,
  );
  const fits = differences.length <= restoredKeysMax && bytes <= restoredBytesMax;
  return fits ? undefined : 'the changes are too large for one transaction';
}
