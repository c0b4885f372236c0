// Checks that the disk has space to receive a snapshot while keeping the log's reserve free. The data that
// arrives between two checks is small compared with that reserve.

import type { Millis } from '../../base/env.js';
import type { ServerEnv } from '../events.js';
import { lowDiskThresholdBytes, recoveredBytes } from '../space/core/disk.js';
import { createDiskProbe } from '../space/disk-probe.js';

const checkIntervalMs: Millis = 100;

export class StagingSpace {
  private readonly measure: () => void;
  private isLow = false;

  /** `segmentBytes` is the size of a log segment. */
  constructor(env: Pick<ServerEnv, 'clock' | 'disk' | 'report'>, segmentBytes: number) {
    const keptFreeBytes = lowDiskThresholdBytes(segmentBytes);
    this.measure = createDiskProbe(env, checkIntervalMs, (freeBytes) => {
      const wasLow = this.isLow;
      this.isLow = freeBytes < (wasLow ? recoveredBytes(keptFreeBytes) : keptFreeBytes);
      if (this.isLow || wasLow)
        env.report({ kind: this.isLow ? 'stagingRoomLow' : 'stagingHasRoom', freeBytes, keptFreeBytes });
    });
    this.measure();
  }

  /** Rechecks the free space, and returns whether more may be written. */
  hasSpace(): boolean {
    this.measure();
    return !this.isLow;
  }
}
