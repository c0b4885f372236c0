// Estimates how long a step takes to reach the target. The target rejects a whole step if one of its TTL leases ends on
// the way, so no TTL in it may be shorter than that.

import { KvorumError } from '../client/index.js';
import { kvLimits } from '../kv/commands.js';
import type { MirrorEnv } from './outages.js';

/** Until a transfer is measured, the link is assumed to carry 100 kB/s. */
const initialMsPerByte = 0.01;
/** The duration of a smaller transfer shows the latency, and not the bandwidth. */
const measuredBytesMin = 16_384;
/** A transfer that waited for an outage to end must not keep overdue keys for long. */
const estimateMsMax = 60_000;
/** A step of the initial copy should take no longer than this. */
const stepMsMax = 2_000;

export class TransferTime {
  private msPerByte = initialMsPerByte;
  private inFlightBytes = 0;

  /** It is never too small to be measured, so it grows again with the link. */
  get stepBytesMax(): number {
    return Math.max(2 * measuredBytesMin, stepMsMax / this.msPerByte);
  }

  /** Calls `send` with the shortest TTL that outlasts this step and those in flight, and learns from its duration. */
  async measure<T>(
    stepBytes: number,
    clock: Pick<MirrorEnv, 'nowMs'>,
    send: (shortestTtlMs: number) => Promise<T>,
  ): Promise<T> {
    const startedMs = clock.nowMs();
    const bytes = (this.inFlightBytes += stepBytes);
    const estimateMs = Math.min(estimateMsMax, Math.ceil(2 * bytes * this.msPerByte));
    try {
      const result = await send(Math.max(kvLimits.leaseTtlMsMin, estimateMs));
      if (bytes >= measuredBytesMin) this.msPerByte = (clock.nowMs() - startedMs) / bytes;
      return result;
    } catch (error) {
      // A failure shows only a lower bound. A step without a response may still be in transit, so the estimate doubles.
      const mayBeInTransit = KvorumError.is(error) && error.outcome !== 'none';
      const durationMs = Math.max(clock.nowMs() - startedMs, mayBeInTransit ? estimateMs : 0);
      if (bytes >= measuredBytesMin) this.msPerByte = Math.max(this.msPerByte, durationMs / bytes);
      throw error;
    } finally {
      this.inFlightBytes -= stepBytes;
    }
  }
}
