// Classifies the free space of the volume. A leader rejects writes well before the disk is full, because a failed write of the
// store would stop the node. Deletes, reads and replication continue for longer.

import { exponentialBackoffMs } from '../../../base/backoff.js';
import type { Millis } from '../../../base/env.js';
import { entryLimits } from '../../../wire/limits.js';
import { flushBacklogFactor } from '../../config/node-config.js';
import type { SpaceNeed } from './history-drop-rule.js';
import type { DiskSample, SpaceConfig } from './io.js';

/** A node that has stopped taking writes still needs this many segments for deletes. The threshold is at least twice that. */
const reservedSegments = 2;
/** Multiples of the threshold. A node is `short` until it has that much again, and drops history to reach `wanted`. */
const factors = { short: 1.25, wanted: 1.5, scarce: 2 } as const;
/** Deletes may fill this multiple of the log's quota, because they are how an operator frees space. */
const deletesQuotaFactor = 1.1;
/** The backoff between transfers of leadership. It restarts after twice its maximum, not whenever space returns. */
const transferIntervalMs = { min: 1_000, max: 300_000 } as const;

/** The space for the log and one flush. LevelDB writes the largest memtable twice: to its log, and to a table. */
export function lowDiskThresholdBytes(segmentBytes: number, groupBytesMax?: number): number {
  const flushBytes =
    groupBytesMax === undefined ? 0 : 2 * (flushBacklogFactor * groupBytesMax + entryLimits.payloadBytesMax);
  return reservedSegments * segmentBytes + Math.max(reservedSegments * segmentBytes, flushBytes);
}

/** The free space at which a nearly full disk has enough again. */
export function recoveredBytes(thresholdBytes: number): number {
  return factors.short * thresholdBytes;
}

export class DiskLevel {
  /** At the last measurement, with the spare segments; `Infinity` before the first. */
  freeBytes = Infinity;
  /** The disk is nearly full, and a leader rejects writes that add data. */
  isLow = false;
  readonly thresholdBytes: number;
  private readonly config: Pick<SpaceConfig, 'wal' | 'store'>;
  private lastTransferMs: Millis = -Infinity;
  private transferCount = 0;

  constructor(config: Pick<SpaceConfig, 'wal' | 'store'>) {
    this.config = config;
    this.thresholdBytes = lowDiskThresholdBytes(config.wal.segmentBytes, config.store.groupBytesMax);
  }

  /** A shortage begins above the threshold, so that space can return before any write is rejected. */
  get need(): SpaceNeed | undefined {
    const lackingBytes = Math.ceil(recoveredBytes(this.thresholdBytes) - this.freeBytes);
    if (lackingBytes <= 0) return undefined;
    const wantedBytes = Math.ceil(factors.wanted * this.thresholdBytes - this.freeBytes);
    // While writes still succeed, history that would only postpone the shortage for a moment is not its cause.
    return { neededBytes: this.isLow ? lackingBytes : wantedBytes, wantedBytes };
  }

  /** Whether the disk will soon be nearly full if `keptBytes` stay in use. */
  isScarce(keptBytes: number = 0): boolean {
    return this.freeBytes - keptBytes < factors.scarce * this.thresholdBytes;
  }

  record({ freeBytes, spareBytes }: DiskSample): void {
    this.freeBytes = freeBytes + spareBytes;
    this.isLow = this.freeBytes < (this.isLow ? recoveredBytes(this.thresholdBytes) : this.thresholdBytes);
  }

  hasSpaceForDeletes(logBytes: number): boolean {
    const { quotaBytes, segmentBytes } = this.config.wal;
    return this.freeBytes >= reservedSegments * segmentBytes && logBytes < deletesQuotaFactor * quotaBytes;
  }

  /** Counts an attempt if it returns true. Without a voter that has space, only a leader that rejects even deletes tries. */
  takeTransfer(hasVoterWithSpace: boolean, logBytes: number, nowMs: Millis): boolean {
    if (!hasVoterWithSpace && this.hasSpaceForDeletes(logBytes)) return false;
    const { min, max } = transferIntervalMs;
    const elapsedMs = nowMs - this.lastTransferMs;
    if (elapsedMs >= 2 * max) this.transferCount = 0;
    if (elapsedMs < (hasVoterWithSpace ? exponentialBackoffMs(Math.max(0, this.transferCount - 1), min, max) : max))
      return false;
    this.lastTransferMs = nowMs;
    this.transferCount++;
    return true;
  }
}
