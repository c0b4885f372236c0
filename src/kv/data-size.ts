// Tracks the size of the live keys and values, which the store quota limits. Each node computes the size for
// itself, so it never affects a command's result. Each flush saves the size, and the writes since then give
// the change. A scan is needed only if an older release wrote the store last.

import type { ByteString } from '../base/bytes.js';
import type { DoneCallback } from '../base/env.js';
import { entryDataBytes } from './quota-rules.js';
import { sliceKeysMax } from './reading/pages.js';
import type { LatestKeyMeta } from './records/schema.js';
import { putSizeOperation, readSavedSize, sizeKey, type ContentHashFields } from './records/size-record.js';
import type { OrderedStore, StoreOperation } from './store.js';
import { scan, type Throttle, type ScanSource, type RecordVisitor } from './reading/scan.js';

const scanBatchBytes = 1_048_576;

/** How much the data grows when `head` replaces `replaced` as the latest state of the key. */
export function dataGrowthBytes(key: ByteString, replaced: LatestKeyMeta | undefined, head: LatestKeyMeta): number {
  const before = replaced === undefined || replaced.deleted ? 0 : entryDataBytes(key, replaced.valueBytes);
  return (head.deleted ? 0 : entryDataBytes(key, head.valueBytes)) - before;
}

/** What is known of the size before it is measured. */
export interface SizeEstimate {
  /** The last size that was saved, which an older release has not updated; 0 if there is none. */
  readonly staleSavedSizeBytes: number;
  /** The growth since the store was loaded. May be negative. */
  readonly growthBytes: number;
}

export class DataSize {
  /** The growth from the loaded state to the last entry that was applied in full. May be negative. */
  growthBytes = 0;
  staleSavedSizeBytes = 0;
  /** A scan has found the size, and no flush has saved it yet. */
  isUnsaved = false;
  /** The size of the loaded state; `undefined` until it is known. */
  private bytesAtLoad: number | undefined;

  get bytes(): number | undefined {
    return this.bytesAtLoad === undefined ? undefined : this.bytesAtLoad + this.growthBytes;
  }

  /** `applied` describes the store's state; it is `undefined` for a new store. Throws CORRUPT. */
  load(store: Pick<OrderedStore, 'getSync'>, applied: ContentHashFields | undefined): void {
    const isEmpty = applied === undefined || (applied.contentHashHigh === 0 && applied.contentHashLow === 0);
    const saved = isEmpty ? { dataBytes: 0, isCurrent: true } : readSavedSize(store.getSync(sizeKey), applied);
    if (saved?.isCurrent === true) this.bytesAtLoad = saved.dataBytes;
    else this.staleSavedSizeBytes = saved?.dataBytes ?? 0;
  }

  /** Adds the size, if it is known, to the batch of a flush. `content` is the current content hash. */
  save(operations: StoreOperation[], content: { high: number; low: number }): void {
    const { bytes } = this;
    if (bytes !== undefined) operations.push(putSizeOperation(bytes, content));
    this.isUnsaved = false;
  }

  /** Scans the keys at the current revision. Fails like a range read. */
  measure(source: ScanSource, throttle: Throttle, done: DoneCallback): void {
    let bytesAtLoad = -this.growthBytes;
    const visit: RecordVisitor = (key, { valueBytes }) => {
      bytesAtLoad += entryDataBytes(key, valueBytes);
      return true;
    };
    const span = { start: '', end: undefined };
    const revision = source.newestRevision();
    const limits = { sliceKeysMax, batchBytesMax: scanBatchBytes };
    scan(source, { span, reverse: false, revision, requiredData: 'heads', ...limits, throttle }, visit, (error) => {
      if (error === undefined) {
        this.bytesAtLoad = bytesAtLoad;
        this.isUnsaved = true;
      }
      done(error);
    });
  }
}
