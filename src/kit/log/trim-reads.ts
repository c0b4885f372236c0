// The bulk reads of a trim. A node runs four ranges of one client at a time, so all trims of a client together send at
// most three reads, and leave one slot to the application.

import { KvorumError } from '../../base/errors.js';
import type { Entry, Kvorum, RangeStep } from '../../client/index.js';

export const concurrentReadsMax = 3;
/** The most entries that the client reads from a range in one request. */
export const pageEntriesMax = 999;
/** A node reads the ranges of a request one after another, and holds a slot meanwhile. */
const rangesPerRequestMax = 32;

interface ReadSlots {
  usedCount: number;
  /** At most the reads of one batch for each log. */
  readonly waiters: (() => void)[];
}

const slotsByClient = new WeakMap<Kvorum['clock'], ReadSlots>();

/** Runs `read`, which must send one request at a time, once a slot is free. */
export async function withReadSlot<Result>(kv: Kvorum, read: () => Promise<Result>): Promise<Result> {
  const slots = slotsByClient.get(kv.clock) ?? { usedCount: 0, waiters: [] };
  slotsByClient.set(kv.clock, slots);
  if (slots.usedCount < concurrentReadsMax) slots.usedCount++;
  else await new Promise<void>((resolve) => slots.waiters.push(resolve));
  try {
    return await read();
  } finally {
    const next = slots.waiters.shift();
    if (next === undefined) slots.usedCount--;
    else next();
  }
}

/** Returns `undefined` if the result exceeds the limits of one request. */
export async function unlessTooLarge<Result>(read: Promise<Result>): Promise<Result | undefined> {
  try {
    return await read;
  } catch (error) {
    if (KvorumError.is(error, 'TOO_LARGE')) return undefined;
    throw error;
  }
}

/** Splits items, in their order, into groups of at most `sizeMax`. A larger item is alone in its group. */
export function groupBySize<Item>(items: readonly Item[], sizeMax: number, sizeOf: (item: Item) => number): Item[][] {
  const groups: Item[][] = [];
  let size = Infinity;
  for (const item of items) {
    size += sizeOf(item);
    if (size > sizeMax) {
      groups.push([]);
      size = sizeOf(item);
    }
    groups.at(-1)?.push(item);
  }
  return groups;
}

export interface PlannedRange {
  readonly range: RangeStep['range'];
  readonly expectedCount: number;
}

/** Returns the entries of each range. Short ranges share a request. */
export async function readRanges(kv: Kvorum, ranges: readonly PlannedRange[]): Promise<(readonly Entry[])[]> {
  const readGroup = async (group: readonly PlannedRange[]): Promise<(readonly Entry[])[]> => {
    const success = group.map(({ range }) => ({ range }));
    const together = group.length > 1 ? await unlessTooLarge(kv.txn({ success })) : undefined;
    if (together !== undefined) return together.results.map(({ entries = [] }) => entries);
    const results: Entry[][] = [];
    for (const { range } of group) results.push(await kv.range(range).all());
    return results;
  };
  const countMin = pageEntriesMax / rangesPerRequestMax;
  const groups = groupBySize(ranges, pageEntriesMax, ({ expectedCount }) => Math.max(expectedCount, countMin));
  return (await Promise.all(groups.map((group) => withReadSlot(kv, () => readGroup(group))))).flat();
}
