// Prints how far a restore is. It prints whole lines, because the node's log on stderr would garble a redrawn one.

import { describeProgress, ProgressMeter } from '../../base/progress-meter.js';
import { formatBytes } from '../../base/units.js';
import type { ReadProgress } from '../../server/backup/file.js';

const firstLineDelayMs = 2_000;
const lineIntervalMs = 5_000;

export function createRestoreReporter(
  print: (line: string) => void,
  nowMs: () => number,
): (progress: ReadProgress) => void {
  let meter = new ProgressMeter();
  let lastReadBytes = 0;
  let nextLineMs = nowMs() + firstLineDelayMs;
  return ({ isVerifying, readBytes, totalBytes }) => {
    // Each pass over a file has its own speed.
    if (readBytes <= lastReadBytes) meter = new ProgressMeter();
    lastReadBytes = readBytes;
    const estimate = totalBytes === undefined ? undefined : meter.update(readBytes, totalBytes, nowMs());
    if (nowMs() < nextLineMs) return;
    nextLineMs = nowMs() + lineIntervalMs;
    const detail = estimate === undefined ? `${formatBytes(readBytes)} read` : describeProgress(estimate);
    print(`${isVerifying ? 'verifying' : 'restoring'} the backup: ${detail}`);
  };
}
