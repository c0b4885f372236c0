// Checks that the disk has space to receive a snapshot while keeping the log's reserve free. The data that
// arrives between two checks is small compared with that reserve.

import type { Millis, Report } from '../../base/env.js';
import type { NodeEvent, ServerEnv } from '../events.js';
import { LowDisk } from '../space/low-disk.js';

const lookIntervalMs: Millis = 100;

export class StagingRoom {
  private readonly report: Report<NodeEvent>;
  private readonly disk: LowDisk;

  /** `segmentBytes` is the size of a log segment. */
  constructor(env: Pick<ServerEnv, 'clock' | 'disk' | 'report'>, segmentBytes: number) {
    this.report = env.report;
    this.disk = new LowDisk({
      env,
      segmentBytes,
      intervalMs: lookIntervalMs,
      looked: (isLow, wasLow) => this.tell(isLow, wasLow),
    });
    this.disk.look();
  }

  /** Rechecks the free space, and returns whether more may be written. */
  hasRoom(): boolean {
    this.disk.look();
    return !this.disk.isLow;
  }

  private tell(isLow: boolean, wasLow: boolean): void {
    const { freeBytes, markBytes: keptFreeBytes } = this.disk;
    const figures = { freeBytes, keptFreeBytes };
    if (isLow) this.report({ kind: 'stagingRoomLow', ...figures });
    else if (wasLow) this.report({ kind: 'stagingHasRoom', ...figures });
  }
}
