// Returns the disk space of deleted records to the file system. LevelDB frees it only when it compacts their
// tables for other reasons, which for old history may be never. Opens no snapshot or iterator: `getSync`,
// `approximateSize` and `compactRange` take none, so all of this may run beside a batch.

import { toByteString, type ByteString } from '../../base/bytes.js';
import { mebibyte } from '../../base/settings.js';
import { borrowKey, type Database } from './batch.js';

/** Methods of classic-level that the type of `level` omits. */
type Compactable = Database & {
  compactRange(first: Buffer, last: Buffer): Promise<void>;
  approximateSize(first: Buffer, last: Buffer): Promise<number>;
};

/** Deleted history that is still on disk. Both keys are inclusive. */
interface Garbage {
  readonly records: number;
  readonly bytes: number;
  readonly first: ByteString;
  readonly last: ByteString;
}

/** This many deleted records are compacted whatever their size: their tombstones slow down reads. */
const garbageRecordsMax = 200_000;
/** Fewer records are compacted when they hold this many bytes … */
const garbageBytesMin = 8 * mebibyte;
/** … and this share of their key range, which bounds the live data that is rewritten per freed byte. */
const garbageShareMin = 0.2;

/** The first records of a batch are measured exactly, up to either of these limits. */
const exactRecordsMax = 256;
const exactBytesMax = mebibyte;
/** After them, one record in this many is measured. A prime, so that it meets every phase of a short cycle. */
const sampleInterval = 31;

/**
 * A compaction deletes its input only after it has written its output, and closing the database waits for it.
 * Compacting in slices bounds both the extra space and the wait.
 */
const sliceBytesMax = 16 * mebibyte;
/** A sweep may free nothing, so it starts only where it cannot fill the disk. */
const sweepFreeBytesMin = 4 * sliceBytesMax;
/** Slices are cut on this many leading bytes of the keys. */
const keyWidthBytes = 128;
const afterAllKeys = '\xff';

export class Reclaimer {
  private readonly main: Compactable;
  private readonly history: Compactable;
  private garbage: Garbage | undefined;
  /** Deletions of the batch that is being written. */
  private staged: Garbage | undefined;
  private sampleBytes = 0;
  private running: Promise<void> | undefined;
  private isCheckDue = false;
  private isUrgent = false;
  /** Databases to compact whole on a low disk. What an earlier process deleted is unknown, so both at first. */
  private readonly unswept: Set<Compactable>;
  private maySweep = false;

  constructor(main: Database, history: Database) {
    this.main = main as Compactable;
    this.history = history as Compactable;
    this.unswept = new Set([this.history, this.main]);
  }

  /** Call before the deletion of this history record is written: its size is read from the database. */
  noteDeletion(key: ByteString): void {
    const { records = 0, bytes = 0 } = this.staged ?? {};
    const isExact = records < exactRecordsMax && bytes < exactBytesMax;
    if (isExact || records % sampleInterval === 0) {
      this.sampleBytes = key.length + (this.history.getSync(borrowKey(key))?.length ?? 0);
    }
    this.staged = merged(this.staged, { records: 1, bytes: this.sampleBytes, first: key, last: key });
  }

  /** The deletions noted so far are durable. Compacts in the background if that is worth it. */
  deletionsWritten(): void {
    if (this.staged === undefined) return;
    this.garbage = merged(this.garbage, this.staged);
    this.staged = undefined;
    // The records that referred to this history were deleted as well.
    this.unswept.add(this.main);
    this.start();
  }

  /** The disk is low: compacts whatever was deleted, however little. */
  reclaimNow(freeBytes: number): void {
    this.isUrgent = true;
    this.maySweep = freeBytes >= sweepFreeBytesMin;
    this.start();
  }

  /** Resolves when no compaction started here is running. */
  async idle(): Promise<void> {
    while (this.running !== undefined) await this.running;
  }

  private start(): void {
    this.isCheckDue = true;
    this.running ??= this.reclaim()
      // Nothing is lost: the database was closed, or its next write reports the error.
      .catch(() => undefined)
      .then(() => {
        this.running = undefined;
        if (this.isCheckDue) this.start();
      });
  }

  private async reclaim(): Promise<void> {
    const { isUrgent, garbage } = this;
    this.isCheckDue = false;
    this.isUrgent = false;
    if (garbage !== undefined && (isUrgent || (await this.isWorthCompacting(garbage)))) {
      // More may have been deleted during the check.
      const { first, last } = this.garbage ?? garbage;
      this.garbage = undefined;
      await compactInSlices(this.history, first, last);
    }
    if (!isUrgent || !this.maySweep) return;
    for (const database of [...this.unswept]) {
      this.unswept.delete(database);
      await compactInSlices(database, '', afterAllKeys);
    }
  }

  private async isWorthCompacting({ records, bytes, first, last }: Garbage): Promise<boolean> {
    if (records >= garbageRecordsMax) return true;
    if (bytes < garbageBytesMin) return false;
    return bytes >= garbageShareMin * (await this.history.approximateSize(bytesOf(first), bytesOf(last)));
  }
}

function merged(a: Garbage | undefined, b: Garbage): Garbage {
  if (a === undefined) return b;
  return {
    records: a.records + b.records,
    bytes: a.bytes + b.bytes,
    first: a.first < b.first ? a.first : b.first,
    last: a.last > b.last ? a.last : b.last,
  };
}

async function compactInSlices(database: Compactable, first: ByteString, last: ByteString): Promise<void> {
  // A range without keys only flushes the memtable. LevelDB chooses the levels to compact before it flushes.
  await database.compactRange(bytesOf(afterAllKeys), bytesOf(afterAllKeys));
  for (let start = first; ;) {
    const end = await endOfSlice(database, start, last);
    await database.compactRange(bytesOf(start), bytesOf(end));
    if (end === last) return;
    start = end;
  }
}

/** Bisects for a key after `start` and up to `last` that ends a slice of about `sliceBytesMax`. */
async function endOfSlice(database: Compactable, start: ByteString, last: ByteString): Promise<ByteString> {
  const sizeThrough = (end: ByteString): Promise<number> =>
    database.approximateSize(bytesOf(start), bytesOf(end));
  if ((await sizeThrough(last)) <= sliceBytesMax) return last;
  let low = numberOf(start);
  let high = numberOf(last);
  let end = last;
  while (high - low > 1n) {
    const middle = (low + high) / 2n;
    const bytes = await sizeThrough(keyOf(middle));
    if (bytes < sliceBytesMax / 2) {
      low = middle;
      continue;
    }
    high = middle;
    end = keyOf(middle);
    if (bytes <= sliceBytesMax) break;
  }
  return end;
}

function numberOf(key: ByteString): bigint {
  return BigInt(`0x${bytesOf(key.slice(0, keyWidthBytes).padEnd(keyWidthBytes, '\0')).toString('hex')}`);
}

function keyOf(number: bigint): ByteString {
  return toByteString(Buffer.from(number.toString(16).padStart(2 * keyWidthBytes, '0'), 'hex'));
}

function bytesOf(key: ByteString): Buffer {
  return Buffer.from(key, 'latin1');
}
