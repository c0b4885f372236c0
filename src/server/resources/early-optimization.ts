// Makes V8 optimize a node's code after about 1,000 requests instead of about 6,000. Unoptimized code takes
// three times as long per request, and a cluster with a few writes a minute would run it for days. A busy node
// uses V8's default instead: it reaches 6,000 requests within seconds, and the extra compilation would compete
// with requests for CPU time. See docs/performance.md.

import { setFlagsFromString } from 'node:v8';
import type { NodeLoad } from '../node.js';

/**
 * The bytes of bytecode that a function executes between two checks for optimization.
 * At 2,000, V8 compiles so much at once that a new node under load stalls for hundreds of milliseconds.
 */
const earlyInterruptBudget = 8_000;
/** The default of V8 11.3. */
export const defaultOptimizationFlag = '--interrupt-budget=67584';

const sampleIntervalMs = 100;
/** A node with at least this many pending requests is busy. */
const busyRequests = 16;
/** Lower than `busyRequests`, because pending writes are spread over the log entries in flight. */
const busyWritesPerEntry = 8;
/** A node stays busy until this many samples in a row show otherwise, so a short pause changes nothing. */
const quietSamples = 20;

/** The V8 flag to set, or `undefined` if the runtime has no such flag or the command line of `node` sets it. */
export function earlyOptimizationFlag(
  versions: Readonly<Record<string, string | undefined>>,
  nodeFlags: readonly string[],
): string | undefined {
  // Node 20 has V8 11.3. Later versions have replaced this flag, and print an error for it.
  if (versions['bun'] !== undefined || versions['v8']?.startsWith('11.3.') !== true) return undefined;
  if (nodeFlags.some((flag) => /^--interrupt[-_]budget(=|$)/.test(flag))) return undefined;
  return `--interrupt-budget=${earlyInterruptBudget}`;
}

/**
 * Measures concurrency, because one client on a fast machine can reach the rate of many on a slow one. A follower
 * has no pending writes, but concurrent writes share log entries, so its revision grows faster than its applied
 * index. Opening a store or catching up can look the same for a moment. Reads served within one tick go unnoticed.
 */
export function isBusy(before: NodeLoad, now: NodeLoad): boolean {
  const writes = now.revision - before.revision;
  const entries = now.appliedIndex - before.appliedIndex;
  return now.pendingRequests >= busyRequests || (entries > 0 && writes / entries >= busyWritesPerEntry);
}

/** Sets `earlyFlag` now, and V8's default for as long as the node is busy. */
export function adaptBudgetToLoad(
  earlyFlag: string,
  sample: () => NodeLoad,
  setFlag: (flag: string) => void,
): void {
  let before = sample();
  let samplesUntilQuiet = 0;
  setFlag(earlyFlag);
  setInterval(() => {
    const now = sample();
    if (isBusy(before, now)) {
      if (samplesUntilQuiet === 0) setFlag(defaultOptimizationFlag);
      samplesUntilQuiet = quietSamples;
    } else if (samplesUntilQuiet > 0 && --samplesUntilQuiet === 0) {
      setFlag(earlyFlag);
    }
    before = now;
  }, sampleIntervalMs).unref();
}

/**
 * Affects the whole process, so call it only in a process dedicated to a node. Call it after startup, whose
 * code runs once and is not worth optimizing.
 */
export function optimizeEarly(sample: () => NodeLoad): void {
  const flag = earlyOptimizationFlag(process.versions, process.execArgv);
  if (flag !== undefined) adaptBudgetToLoad(flag, sample, setFlagsFromString);
}
