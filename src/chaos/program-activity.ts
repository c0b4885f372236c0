// Counts the changes that the user's programs make. It leaves out what an idle service writes too: the keys of locks
// and elections, and the kit's registrations. No side effects.

import type { Entry } from '../client/index.js';

type StoredValue = Pick<Entry, 'value' | 'leaseId'>;

/** The kit's keys have the user's prefixes, so each is recognized by the end of its key and the start of its value. */
const kitRegistrations = [
  { name: 'task worker', hasLease: true, key: /w\/[^/]+$/, value: /^\{"format":\d/ },
  { name: 'service instance', hasLease: true, key: /[0-9a-f]{32}$/, value: /^\{"address":/ },
  { name: 'log settings', hasLease: false, key: /about$/, value: /"floor":"/ },
  { name: 'follower cursor', hasLease: false, key: /c\/[^/]+\/cursor$/, value: /"kind":"(follow|on)"/ },
] as const;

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
  return kitRegistrations.some(
    (pattern) =>
      pattern.hasLease === (leaseId !== 0) &&
      pattern.key.test(key) &&
      pattern.value.test(decoder.decode(value.subarray(0, inspectedBytesMax))),
  );
}
