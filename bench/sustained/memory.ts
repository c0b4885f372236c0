// Measures a node's memory in a way that shows growth, but not the first use of space that V8 has already reserved.

import { readFileSync } from 'node:fs';
import { mebibyte } from '../../src/base/settings.js';
import { measureMemory, type NodeProcess } from '../../src/cli/bench/processes.js';
import { parseArenas } from '../../test/endurance/memory-parts.js';

/**
 * The anonymous RSS, or malloc's arenas plus the whole of V8's heap if that is more. Under large values, most of the young
 * generation stays untouched until the first scrub, five to ten minutes after the start, makes it resident in one step.
 */
export function measureNodeMemory(node: NodeProcess, heapBytes: number): number {
  const [resident] = measureMemory([node]);
  if (resident === undefined) return NaN;
  const { mainArena = 0, threadArenas = 0 } = parseArenas(readFileSync(`/proc/${node.pid}/smaps`, 'utf8'));
  return Math.max(resident.rssAnonBytes, (mainArena + threadArenas) * mebibyte + heapBytes);
}
