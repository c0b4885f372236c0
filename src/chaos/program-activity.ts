// Counts the changes that the user's programs make. It leaves out what an idle service writes too: the keys of locks
// and elections, and the kit's registrations. No side effects.

import type { Entry } from '../client/index.js';
import { isRegistration } from '../kit/overview/key-classifier.js';

type StoredValue = Pick<Entry, 'value' | 'leaseId'>;

const inspectedBytesMax = 200;
const ignoredKeysMax = 100_000;
const bucketNs = 100e6;
const decoder = new TextDecoder();

export class ProgramActivity {
  changeCount = 0;
  private readonly countByBucket = new Map<number, number>();
  /** A delete has no value by which to recognize it. */
  private readonly ignoredKeys = new Set<string>();

  /** `entry` is `undefined` for a delete. Returns whether the change counts. */
  onKeyChanged(key: string, entry: StoredValue | undefined, nowNs: number): boolean {
    if (entry === undefined && this.ignoredKeys.delete(key)) return false;
    if (entry !== undefined && isLockOrRegistration(key, entry)) {
      if (this.ignoredKeys.size < ignoredKeysMax) this.ignoredKeys.add(key);
      return false;
    }
    this.changeCount += 1;
    const bucket = Math.floor(nowNs / bucketNs);
    this.countByBucket.set(bucket, (this.countByBucket.get(bucket) ?? 0) + 1);
    return true;
  }

  /** The changes that were seen in this period, which is rounded outwards to tenths of a second. */
  countBetween(fromNs: number, toNs: number): number {
    let total = 0;
    for (const [bucket, count] of this.countByBucket) {
      if ((bucket + 1) * bucketNs > fromNs && bucket * bucketNs <= toNs) total += count;
    }
    return total;
  }
}

function isLockOrRegistration(key: string, { value, leaseId }: StoredValue): boolean {
  if (leaseId !== 0 && key.endsWith(`/${leaseId.toString(16)}`)) return true;
  return isRegistration(key, decoder.decode(value.subarray(0, inspectedBytesMax)), leaseId !== 0);
}
