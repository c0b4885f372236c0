// Sets a fixed factor by which V8 lets the heap grow between full garbage collections. By default V8 chooses
// a heap limit of 1.1 to 4 times the live size, based on the allocation rate. It counts buffers against that
// limit but not in the rate. With that default, a workload of large values causes a full collection every few
// requests, costing a third of all CPU time, and a workload of small values uses more memory than needed. See
// docs/performance.md.

import { setFlagsFromString } from 'node:v8';

/**
 * The heap may grow to three times the live size, so that young-generation collections free dead buffers
 * before a full collection is due.
 */
const heapGrowingPercent = 200;

/**
 * Affects the whole process, so call it only in a process dedicated to a node. A value set in `nodeFlags`,
 * the command line of `node`, takes precedence.
 */
export function limitHeapGrowth(nodeFlags: readonly string[]): void {
  if (nodeFlags.some((flag) => /^--heap[-_]growing[-_]percent\b/.test(flag))) return;
  setFlagsFromString(`--heap-growing-percent=${heapGrowingPercent}`);
}
