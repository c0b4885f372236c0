// Spans in which ascending scans found nothing but recently deleted keys, such as the head of a queue. The store has
// those keys until the next flush, so each scan would otherwise fetch them again. The spans never affect results.

import type { ByteString } from '../base/bytes.js';
import type { Revision } from './commands.js';
import type { LatestKeyMeta, Version } from './records/schema.js';

interface DeletedSpan {
  readonly start: ByteString;
  /** Exclusive. */
  end: ByteString;
  /** The span has no live key at this revision or at any later one. */
  sinceRevision: Revision;
  wasUsed: boolean;
}

/** Every put is compared with every span. Beyond this number, the oldest span is dropped. */
const spansMax = 32;
/** The deleted keys that start a new span. A scan for one key examines two. */
const newSpanKeysMin = 2;

export class DeletedSpans {
  private spans: DeletedSpan[] = [];
  /** The revision of the last write, which readers may not see yet. */
  private writtenRevision: Revision = 0;

  /** Where a scan from `start` may begin at that revision. */
  skip(start: ByteString, revision: Revision): ByteString {
    const span = this.findReaching(start);
    if (span === undefined || revision < span.sinceRevision) return start;
    span.wasUsed = true;
    return span.end;
  }

  /** Receives the latest states of all keys from `start` on, in ascending order, as far as a slice reaches. */
  onSliceMerged(
    start: ByteString,
    slice: readonly { readonly key: ByteString; readonly latestMeta: LatestKeyMeta }[],
    newestRevision: Revision,
  ): void {
    const firstLive = slice.findIndex(({ latestMeta }) => !latestMeta.deleted);
    const deletedCount = firstLive === -1 ? slice.length : firstLive;
    const lastDeleted = slice[deletedCount - 1];
    if (lastDeleted === undefined) return;
    const end = `${lastDeleted.key}\x00`;
    const sinceRevision = Math.max(newestRevision, this.writtenRevision);
    const span = this.findReaching(start);
    if (span !== undefined) {
      if (end > span.end) Object.assign(span, { end, sinceRevision });
    } else if (deletedCount >= newSpanKeysMin) {
      if (this.spans.length === spansMax) this.spans.shift();
      this.spans.push({ start, end, sinceRevision, wasUsed: true });
    }
  }

  /** Must be called for every write. */
  onWrite({ key, deleted, modRevision }: Version): void {
    this.writtenRevision = modRevision;
    if (deleted) return;
    for (const span of this.spans) if (key < span.end && key >= span.start) span.end = key;
  }

  /** Drops the spans that no scan has used since the last call. */
  dropUnused(): void {
    this.spans = this.spans.filter(({ wasUsed }) => wasUsed);
    for (const span of this.spans) span.wasUsed = false;
  }

  /** A span that contains `key` or ends there. */
  private findReaching(key: ByteString): DeletedSpan | undefined {
    return this.spans.find(({ start, end }) => start <= key && key <= end);
  }
}
