// How far V8 lets the heap of a node grow between two full collections. Left to itself it chooses between 1.1
// and 4 times what is alive, by how fast objects are made, and counts buffers against that limit without
// counting them in the speed. So large values got a full collection every few requests, a third of all
// processor time, and small ones more memory than they need: docs/performance.md has the figures.

import { setFlagsFromString } from 'node:v8';

/** Three times what is alive: then dead buffers are found by a collection of the young generation first. */
const heapGrowingPercent = 200;

/**
 * Holds for the whole process, so it is for a program that is a node and nothing else. `nodeFlags`: of the
 * command line of `node`; what is chosen there stands.
 */
export function steadyHeapGrowth(nodeFlags: readonly string[]): void {
  if (nodeFlags.some((flag) => /^--heap[-_]growing[-_]percent\b/.test(flag))) return;
  setFlagsFromString(`--heap-growing-percent=${heapGrowingPercent}`);
}
