// Decides whether a node under a memory limit can take another client. Most clients need less than the estimate for
// the worst case, so beyond that estimate the process's actual memory decides.

import { readFileSync } from 'node:fs';
import { capHeapGrowth } from './heap-growth.js';

/** The rest is left for garbage, and for the streams that admitted clients have yet to open. */
const usedShareMax = 3 / 4;
/**
 * Refused clients dial again, and each dial leaves garbage. From this many clients on, garbage is therefore collected before
 * it can fill the free memory. The heap gets a share of that, because a connection holds more memory outside the heap.
 */
const crowdClientsMin = 500;
const heapShareOfFreeMemory = 1 / 6;

/** `assuredCount` clients are always admitted. The result takes the number of connected clients. */
export function createClientMemoryCheck(
  assuredCount: number,
  limitBytes: number,
  readUsedBytes: () => number = readAnonymousBytes,
): (clientCount: number) => boolean {
  // Freed memory is rarely returned to the system, so a client that leaves must make room without a lower reading.
  let countAtShortage = Infinity;
  return (clientCount) => {
    const isCrowd = clientCount >= Math.min(crowdClientsMin, assuredCount);
    const usedBytes = isCrowd ? readUsedBytes() : 0;
    capHeapGrowth(isCrowd ? heapShareOfFreeMemory * (limitBytes - usedBytes) : Infinity);
    if (clientCount < assuredCount) return true;
    if (usedBytes < usedShareMax * limitBytes) countAtShortage = Infinity;
    else if (countAtShortage === Infinity) countAtShortage = clientCount;
    return clientCount < countAtShortage;
  };
}

/**
 * Leaves out the mapped tables, which the kernel can drop. Sandboxes such as gVisor have no `RssAnon`, so the whole
 * resident size counts there. Only Linux has a memory limit that the node reads.
 */
function readAnonymousBytes(): number {
  try {
    const kibibytes = /^RssAnon:\s+(\d+) kB$/m.exec(readFileSync('/proc/self/status', 'latin1'))?.[1];
    return kibibytes === undefined ? process.memoryUsage.rss() : 1_024 * Number(kibibytes);
  } catch {
    return Infinity;
  }
}
