// Checks that the disk has space to receive a snapshot while keeping the log's reserve free. The data that
// arrives between two checks is small compared with that reserve.

import type { Millis, EventReporter } from '../../base/env.js';
import type { NodeEvent, ServerEnv } from '../events.js';
import { LowDiskMonitor } from '../resources/low-disk.js';

const checkIntervalMs: Millis = 100;

export class StagingSpace {
  private readonly report: EventReporter<NodeEvent>;
  private readonly disk: LowDiskMonitor;

  /** `segmentBytes` is the size of a log segment. */
  constructor(env: Pick<ServerEnv, 'clock' | 'disk' | 'report'>, segmentBytes: number) {
    this.report = env.report;
    this.disk = new LowDiskMonitor({
      env,
      segmentBytes,
      intervalMs: checkIntervalMs,
      onChecked: (isLow, wasLow) => this.reportChange(isLow, wasLow),
    });
    this.disk.check();
  }

  /** Rechecks the free space, and returns whether more may be written. */
  hasSpace(): boolean {
    this.disk.check();
    return !this.disk.isLow;
  }

  private reportChange(isLow: boolean, wasLow: boolean): void {
    const { freeBytes, thresholdBytes: keptFreeBytes } = this.disk;
    const stats = { freeBytes, keptFreeBytes };
    if (isLow) this.report({ kind: 'stagingRoomLow', ...stats });
    else if (wasLow) this.report({ kind: 'stagingHasRoom', ...stats });
  }
}
