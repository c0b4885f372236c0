// Measures how many keys the ranges of a write hold, before the leader proposes it. The result decides only when the write
// is proposed, so it may be out of date when the write is applied.

import { kvLimits, type ClientOperation, type CompareNumber, type KeySpan, type TransactionStep } from '../commands.js';
import { toKeyInterval } from '../counts/interval-counts.js';
import type { KeyWithLatestMeta, Memtables } from '../memtables.js';
import { catchKvorumError } from '../records/failure.js';
import type { OrderedStore } from '../store.js';
import { RangePrefetch } from './keys/range-prefetch.js';
import { numberCompareHolds } from './transactions/compare.js';
import { shortCompareKeysMax } from './transactions/plan.js';
import { isSpan } from './transactions/walk.js';

/** A write with more keys is large. Counting further would cost a noticeable part of applying it. */
export const measuredKeysMax = 1_000;

/** A range that a write may read or delete. */
export interface TouchedRange {
  readonly span: KeySpan;
  /** The most keys that the write takes from it. */
  readonly keysMax: number;
  /** A compare of numbers stops after the first keys if it fails on one of them. */
  readonly compare?: CompareNumber;
}

/** Adds the ranges of all branches to `into`, and returns it. It allocates nothing for a write without ranges. */
export function collectRanges(
  part: ClientOperation | TransactionStep,
  into?: TouchedRange[],
): TouchedRange[] | undefined {
  const { commandKeysMax, bulkDeleteKeysMax } = kvLimits;
  if (part.kind === 'deleteRange')
    return append(into, { span: part, keysMax: part.bulk === true ? bulkDeleteKeysMax : commandKeysMax });
  if (part.kind === 'range') return append(into, { span: part, keysMax: Math.min(part.limit, commandKeysMax) });
  if (part.kind !== 'transaction') return into;
  let ranges = into;
  for (const compare of part.compare) {
    if (!isSpan(compare.of)) continue;
    const range = { span: compare.of, keysMax: commandKeysMax };
    ranges = append(ranges, compare.kind === 'value' || compare.kind === 'unchanged' ? range : { ...range, compare });
  }
  for (const step of part.success) ranges = collectRanges(step, ranges);
  for (const step of part.failure) ranges = collectRanges(step, ranges);
  return ranges;
}

function append(ranges: TouchedRange[] | undefined, range: TouchedRange): TouchedRange[] {
  if (ranges === undefined) return [range];
  ranges.push(range);
  return ranges;
}

/**
 * Calls `done` with the number of keys, or with the range's limit if one read of the store does not find them all. It may do so before
 * it returns. The keys enter the key index, so applying the write does not read them again.
 */
export function measureRange(
  memtables: Memtables,
  store: OrderedStore,
  { span, keysMax, compare }: TouchedRange,
  done: (keyCount: number) => void,
): void {
  const interval = toKeyInterval(span);
  const indexed = compare === undefined ? memtables.keyIndex.countedPart(interval) : undefined;
  if (indexed?.end === interval.end && indexed.count <= measuredKeysMax) return done(Math.min(indexed.count, keysMax));
  const limit = Math.min(keysMax, compare === undefined ? measuredKeysMax : shortCompareKeysMax);
  const prefetch = new RangePrefetch(memtables, span, { keysMax: limit });
  const fails = ({ latestMeta }: KeyWithLatestMeta): boolean =>
    compare !== undefined && !numberCompareHolds(compare, latestMeta);
  const finish = (hasFailed: boolean): void => {
    prefetch.close();
    const isComplete = !hasFailed && !prefetch.isTooLarge && prefetch.isDone();
    done(isComplete || prefetch.foundKeys.some(fails) ? prefetch.foundKeys.length : keysMax);
  };
  let range = prefetch.nextFetch();
  while (range === 'nextTick') range = prefetch.nextFetch();
  if (range === undefined) return finish(false);
  // Applying the write meets the same error, and stops the node.
  store.fetchRange(range, (error, records) =>
    finish((error ?? catchKvorumError(() => prefetch.provideRecords(range, records))) !== undefined),
  );
}
