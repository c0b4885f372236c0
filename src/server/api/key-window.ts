// Limits the keys that the proposed writes touch through ranges and revocations. The size of such a write does not show in its
// bytes, and whatever is in the log must be applied before any later write.
//
// A write is assumed to be as large as it may be until its ranges are measured. Only writes that would otherwise wait are
// measured, so a single one costs nothing more.

import { kvLimits, type ClientOperation, type LeaseId } from '../../kv/commands.js';
import { collectRanges, measuredKeysMax, type TouchedRange } from '../../kv/operations/write-size.js';

export interface KeyWindowOptions {
  countLeaseKeys(id: LeaseId): number;
  measureRange(range: TouchedRange, done: (keyCount: number) => void): void;
  /** A waiting write has been measured. */
  scheduleFlush(): void;
}

/** A write that the window knows, from `track` to `release`. */
export interface SizedWrite {
  /** The most keys that it can touch, or the measured number. */
  keyCount: number;
  readonly ranges: readonly TouchedRange[];
  stage: 'unmeasured' | 'measuring' | 'measured' | 'admitted' | 'released';
}

/** The fixed cost of a range or of an operation covers this many keys. */
const negligibleKeysMax = 32;
/** The measurements share the thread pool with the log's syncs. */
const measurementsMax = 2;
/** Measurements further ahead would be out of date before they are used. */
const measuredWritesMax = 256;

export class KeyWindow {
  private readonly options: KeyWindowOptions;
  /** Small and large writes are limited apart, so that small ones never wait for a write that merely may be large. */
  private readonly keysInFlight = { small: 0, large: 0 };
  /** In the order of their arrival. */
  private readonly unmeasuredWrites = new Set<SizedWrite>();
  private readonly measuredWrites = new Set<SizedWrite>();
  private measurementCount = 0;

  constructor(options: KeyWindowOptions) {
    this.options = options;
  }

  /** Returns `undefined` for a write that the window need not limit. */
  track(operation: ClientOperation): SizedWrite | undefined {
    if (operation.kind === 'revokeLease') {
      const keyCount = this.options.countLeaseKeys(operation.leaseId);
      return keyCount > negligibleKeysMax ? { keyCount, ranges: [], stage: 'measured' } : undefined;
    }
    const ranges = collectRanges(operation)?.filter(({ keysMax }) => keysMax > negligibleKeysMax);
    if (ranges === undefined || ranges.length === 0) return undefined;
    const keyCount = ranges.reduce((sum, { keysMax }) => sum + keysMax, 0);
    const write: SizedWrite = { keyCount, ranges, stage: keyCount > measuredKeysMax ? 'unmeasured' : 'measured' };
    if (write.stage === 'unmeasured') this.unmeasuredWrites.add(write);
    return write;
  }

  /** If this returns false, a flush follows when the write is measured, or when an earlier one is applied. */
  hasSpaceFor(write: SizedWrite): boolean {
    if (this.isBelowLimit(write)) return true;
    if (write.stage === 'unmeasured') this.measure(write);
    this.measureAhead();
    return this.isBelowLimit(write);
  }

  admit(write: SizedWrite): void {
    this.dequeue(write);
    write.stage = 'admitted';
    this.keysInFlight[sizeClassOf(write)] += write.keyCount;
  }

  release(write: SizedWrite): void {
    if (write.stage === 'admitted') this.keysInFlight[sizeClassOf(write)] -= write.keyCount;
    else this.dequeue(write);
    write.stage = 'released';
  }

  /** Two large writes keep the applier busy while the next one is replicated. */
  private isBelowLimit(write: SizedWrite): boolean {
    const sizeClass = sizeClassOf(write);
    return this.keysInFlight[sizeClass] < (sizeClass === 'large' ? 2 : 1) * kvLimits.commandKeysMax;
  }

  private dequeue(write: SizedWrite): void {
    this.unmeasuredWrites.delete(write);
    this.measuredWrites.delete(write);
  }

  private measureAhead(): void {
    for (const write of this.unmeasuredWrites) {
      if (this.measurementCount >= measurementsMax || this.measuredWrites.size >= measuredWritesMax) return;
      this.measure(write);
    }
  }

  /** Measures one range after the other, until the write has proved to be large. */
  private measure(write: SizedWrite): void {
    this.unmeasuredWrites.delete(write);
    this.measurementCount++;
    write.stage = 'measuring';
    let isSynchronous = true;
    const continueAt = (position: number, keyCount: number): void => {
      const range = write.ranges[position];
      if (range !== undefined && keyCount <= measuredKeysMax && write.stage === 'measuring')
        return this.options.measureRange(range, (found) => continueAt(position + 1, keyCount + found));
      this.measurementCount--;
      if (write.stage === 'measuring') {
        if (keyCount <= measuredKeysMax) write.keyCount = keyCount;
        write.stage = 'measured';
        this.measuredWrites.add(write);
      }
      if (isSynchronous) return;
      this.measureAhead();
      this.options.scheduleFlush();
    };
    continueAt(0, 0);
    isSynchronous = false;
  }
}

function sizeClassOf({ keyCount }: SizedWrite): 'small' | 'large' {
  return keyCount > measuredKeysMax ? 'large' : 'small';
}
