// Sets when V8 collects garbage.
//
// The heap grows by a fixed factor between full garbage collections. By default V8 chooses a heap limit of 1.1 to 4
// times the live size, based on the allocation rate. It counts buffers against that limit but not in the rate. With
// that default, a workload of large values causes a full collection every few requests, costing a third of all CPU
// time, and a workload of small values uses more memory than needed. See server/resources/README.md.

import { setFlagsFromString } from 'node:v8';

/**
 * The heap may grow to three times the live size, so that young-generation collections free dead buffers
 * before a full collection is due.
 */
const heapGrowingPercent = 200;

/**
 * V8 collects the young generation when its buffers take a multiple of this size: 32 MiB with this value, which is that
 * of Node 22. Node 24 waits until 64 MiB start a full collection, and glibc keeps what the dead buffers took. Once the
 * heap exists, the flag has no other effect. Node 20 and 26 do not have it.
 */
const youngCapacityMiB = 8;

/**
 * Affects the whole process, so call it only in a process dedicated to a node or a backup. A value set in `nodeFlags`,
 * the command line of `node`, takes precedence.
 */
export function limitHeapGrowth(nodeFlags: readonly string[]): void {
  const setDefault = (name: string, value: number): void => {
    if (nodeFlags.some((flag) => flag.replaceAll('_', '-').startsWith(name))) return;
    setFlagsFromString(`${name}=${value}`);
  };
  setDefault('--heap-growing-percent', heapGrowingPercent);
  if (process.versions.node.startsWith('24.')) setDefault('--scavenger-max-new-space-capacity-mb', youngCapacityMiB);
}
