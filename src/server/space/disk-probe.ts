// Measures the free space of the volume at intervals, without blocking.

import type { Millis, NodeEnv } from '../../base/env.js';

/** Returns a function that starts a measurement if one is due. `onMeasured` is called after each successful one. */
export function createDiskProbe(
  { clock, disk }: Pick<NodeEnv, 'clock' | 'disk'>,
  intervalMs: Millis,
  onMeasured: (freeBytes: number) => void,
): () => void {
  let dueMs = -Infinity;
  return () => {
    if (dueMs === Infinity || clock.nowMs() < dueMs) return;
    dueMs = Infinity;
    disk.freeBytes((error, freeBytes) => {
      dueMs = clock.nowMs() + intervalMs;
      // A failed measurement does not mean a full disk. If it is full, the next write reports that.
      if (error === undefined) onMeasured(freeBytes);
    });
  };
}
