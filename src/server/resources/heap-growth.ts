// Sets when V8 collects garbage.
//
// The heap grows by a fixed factor between full garbage collections. By default V8 chooses a heap limit of 1.1 to 4
// times the live size, based on the allocation rate. It counts buffers against that limit but not in the rate. With
// that default, a workload of large values causes a full collection every few requests, costing a third of all CPU
// time, and a workload of small values uses more memory than needed. See server/resources/README.md.

import { getHeapStatistics, setFlagsFromString } from 'node:v8';

/**
 * The heap may grow to three times the live size, so that young-generation collections free dead buffers
 * before a full collection is due.
 */
const heapGrowingPercent = 200;
const heapGrowingPercentMin = 10;
/** `undefined` unless `limitHeapGrowth` has set the flag. */
let currentPercent: number | undefined;

/**
 * Affects the whole process, so call it only in a process dedicated to a node or a backup. A value set in `nodeFlags`,
 * the command line of `node`, takes precedence.
 */
export function limitHeapGrowth(nodeFlags: readonly string[]): void {
  if (nodeFlags.some((flag) => flag.replaceAll('_', '-').startsWith('--heap-growing-percent'))) return;
  setFlagsFromString(`--heap-growing-percent=${(currentPercent = heapGrowingPercent)}`);
}

/**
 * From the next full collection on, the heap grows by about `bytesMax` at most between two of them. `Infinity` restores
 * the usual factor. It has no effect in a process that chooses its own.
 */
export function capHeapGrowth(bytesMax: number): void {
  if (currentPercent === undefined) return;
  const fitting = bytesMax === Infinity ? Infinity : Math.round((100 * bytesMax) / getHeapStatistics().used_heap_size);
  const percent = Math.max(heapGrowingPercentMin, Math.min(heapGrowingPercent, fitting));
  if (percent !== currentPercent) setFlagsFromString(`--heap-growing-percent=${(currentPercent = percent)}`);
}
