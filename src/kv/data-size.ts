// Tracks the size of the live keys and values, which the store quota limits. Each node computes the size for
// itself, so it never affects a command's result. A scan at one revision gives the base size, and the writes
// since then give the change.

import type { ByteString } from '../base/bytes.js';
import type { Done } from '../base/env.js';
import { sliceKeysMax } from './reading/pages.js';
import { scan, type Pace, type ScanSource, type Visit } from './reading/scan.js';

/** Bytes charged for a key's metadata, so that many small keys count too. */
const keyOverheadBytes = 64;
const scanBatchBytes = 1_048_576;

export function dataBytesOf(key: ByteString, valueBytes: number): number {
  return keyOverheadBytes + key.length + valueBytes;
}

export class DataSize {
  /** The growth from the loaded state to the last entry that was applied in full. May be negative. */
  growthBytes = 0;
  /** The size of the loaded state; `undefined` until it is known. */
  private baseBytes: number | undefined;

  get bytes(): number | undefined {
    return this.baseBytes === undefined ? undefined : this.baseBytes + this.growthBytes;
  }

  /** Records that the loaded state has no keys, so no scan is needed. */
  startEmpty(): void {
    this.baseBytes = 0;
  }

  /** Scans the keys at the current revision. Fails like a range read. */
  measure(source: ScanSource, pace: Pace, done: Done): void {
    let baseBytes = -this.growthBytes;
    const visit: Visit = (key, { valueBytes }) => {
      baseBytes += dataBytesOf(key, valueBytes);
      return true;
    };
    const span = { start: '', end: undefined };
    const revision = source.newestRevision();
    const limits = { sliceKeys: sliceKeysMax, batchBytes: scanBatchBytes };
    scan(source, { span, reverse: false, revision, wants: 'heads', ...limits, pace }, visit, (error) => {
      if (error === undefined) this.baseBytes = baseBytes;
      done(error);
    });
  }
}
