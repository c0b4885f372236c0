// Builds range pages on top of a scan. A range read returns at most one page and does not wait
// for the rest of the range.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { KeyRecord, Revision } from '../commands.js';
import { toRecord } from './reads.js';
import { scan, type Throttle, type ScanPlan, type ScanSource, type RecordVisitor } from './scan.js';
import type { LatestKeyMeta } from '../records/schema.js';

export interface RangeQuery {
  readonly start: ByteString;
  /** Exclusive; `undefined`: to the last key. */
  readonly end: ByteString | undefined;
  /** Records wanted, 1 or more; a page has at most `pageRecordsMax`. */
  readonly limit: number;
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  /** 0 means the current revision. */
  readonly revision: Revision;
  /** 1 or more. */
  readonly pageRecordsMax: number;
  /** Bytes of keys and values of a page; one larger record is allowed. */
  readonly pageBytesMax: number;
}

export interface RangePage {
  readonly revision: Revision;
  /** In the requested order. */
  readonly records: readonly KeyRecord[];
  /** The range has further records at this revision. */
  readonly more: boolean;
}

/**
 * The most keys in one slice of a scan. Decoding this many keys takes far less than one time slice of the
 * event loop. A page of 500, as Kubernetes requests, fits with the keys that show whether there are more.
 */
export const sliceKeysMax = 512;

/** See `StateMachine.range`. */
export function readPage(
  source: ScanSource,
  query: RangeQuery,
  throttle: Throttle,
  done: (error: Error | undefined, page: RangePage) => void,
): void {
  const page = new RangePageBuilder(source, query);
  scan(source, page.buildScanPlan(throttle), page.visit, (error) => {
    if (wasCompactedDuringRead(query, error)) return readPage(source, query, throttle, done);
    const response = page.toResponse(error);
    if (response.more && !query.reverse)
      source.memtables.countCache.recordPage(response.revision, query.start, response.records);
    done(error, response);
  });
}

/**
 * Whether a read of the current revision was overtaken by compaction. It can then restart at the new current
 * revision.
 */
export function wasCompactedDuringRead(
  { revision }: { readonly revision: Revision },
  error: Error | undefined,
): boolean {
  return revision === 0 && KvorumError.is(error, 'COMPACTED');
}

class RangePageBuilder {
  readonly revision: Revision;
  private readonly query: RangeQuery;
  private readonly recordsMax: number;
  private readonly records: KeyRecord[] = [];
  private bytes = 0;
  private more = false;

  constructor(source: ScanSource, query: RangeQuery) {
    this.query = query;
    this.revision = query.revision === 0 ? source.newestRevision() : query.revision;
    this.recordsMax = Math.min(query.limit, query.pageRecordsMax);
  }

  buildScanPlan(throttle: Throttle): ScanPlan {
    const { start, end, reverse, keysOnly, pageBytesMax } = this.query;
    return {
      span: { start, end },
      reverse,
      revision: this.revision,
      requiredData: keysOnly ? 'heads' : 'values',
      sliceKeysMax,
      // One extra key shows whether there are more.
      visitsExpected: this.recordsMax + 1,
      batchBytesMax: pageBytesMax,
      throttle,
    };
  }

  readonly visit: RecordVisitor = (key: ByteString, head: LatestKeyMeta, value: Uint8Array | undefined): boolean => {
    const { keysOnly, pageBytesMax } = this.query;
    const recordBytes = key.length + (keysOnly ? 0 : head.valueBytes);
    const fits = this.records.length < this.recordsMax && this.bytes + recordBytes <= pageBytesMax;
    // An oversized record gets its own page. Otherwise no client could read past it.
    if (!fits && this.records.length > 0) {
      this.more = true;
      return false;
    }
    this.bytes += recordBytes;
    this.records.push(toRecord(key, head, keysOnly ? undefined : value));
    return true;
  };

  toResponse(error: Error | undefined): RangePage {
    const { revision, records, more } = this;
    return error === undefined ? { revision, records, more } : { revision, records: [], more: false };
  }
}
