// Makes V8 optimize a node's code after about 1,000 requests instead of about 6,000. Unoptimized code takes
// three times as long per request, and a cluster with a few writes a minute would run it for days. The total
// compile time stays the same, but it is spent sooner. See docs/performance.md.

import { setFlagsFromString } from 'node:v8';

/**
 * The bytes of bytecode that a function executes between two checks for optimization. V8's default is 67,584.
 * At 2,000, V8 compiles so much at once that a new node under load stalls for hundreds of milliseconds.
 */
const interruptBudget = 8_000;

/** The V8 flag to set, or `undefined` if the runtime has no such flag or the command line of `node` sets it. */
export function earlyOptimizationFlag(
  versions: Readonly<Record<string, string | undefined>>,
  nodeFlags: readonly string[],
): string | undefined {
  // Node 20 has V8 11.3. Later versions have replaced this flag, and print an error for it.
  if (versions['bun'] !== undefined || versions['v8']?.startsWith('11.3.') !== true) return undefined;
  if (nodeFlags.some((flag) => /^--interrupt[-_]budget(=|$)/.test(flag))) return undefined;
  return `--interrupt-budget=${interruptBudget}`;
}

/**
 * Affects the whole process, so call it only in a process dedicated to a node. Call it after startup, whose
 * code runs once and is not worth optimizing.
 */
export function optimizeEarly(): void {
  const flag = earlyOptimizationFlag(process.versions, process.execArgv);
  if (flag !== undefined) setFlagsFromString(flag);
}
