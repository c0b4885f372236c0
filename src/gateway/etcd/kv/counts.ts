// Remembers recent counts of key ranges for etcd's Range call. Every page of a range reports the count of all
// that remains, so counting anew for each page would make paging quadratic (etcd#16510). A count at a
// revision never changes.

import type { KeySpan } from '../../../kv/commands.js';
import type { SpanAtRevision, ReadView } from './view.js';

interface CountedSegment extends SpanAtRevision {
  /** A count is reused only for the principal that was allowed to read its span. */
  readonly principal: string;
  readonly count: number;
}

/**
 * The most counts that are remembered. About this many paged listings can be in progress at once without
 * recounting.
 */
const cachedSegmentsMax = 256;

export class CountCache {
  /** Oldest first. */
  private readonly cachedSegments: CountedSegment[] = [];

  /** The number of keys that the view has in the span. */
  async count(view: ReadView, span: KeySpan): Promise<number> {
    let count = 0;
    for (const segment of view.splitAtWrites(span)) count += await this.countSegment(view, segment);
    return count;
  }

  /** Records that `rest`, the part of `span` after a page, has `count` keys. The next page then counts nothing. */
  cacheRemainder(view: ReadView, span: KeySpan, rest: KeySpan, count: number): void {
    const [segment] = view.splitAtWrites(span);
    // If the span has several segments, the view includes writes of a transaction. It is then not the state
    // at any revision, so its count cannot be reused.
    const isWhole = segment?.start === span.start && segment.end === span.end;
    if (!isWhole) return;
    const at = this.cachedSegments.findLastIndex((known) => isUnchanged(view, known, segment));
    // The first page's count stays, for other clients that list at the same revision.
    const isLaterPage =
      at >= 0 && this.cachedSegments.some((known) => findExtraSegment(view, known, segment) !== undefined);
    if (isLaterPage) this.cachedSegments.splice(at, 1);
    this.cacheSegment(view, { ...rest, revision: segment.revision }, count);
  }

  private async countSegment(view: ReadView, segment: SpanAtRevision): Promise<number> {
    const same = this.cachedSegments.findLast((known) => isUnchanged(view, known, segment));
    if (same !== undefined) return same.count;
    let nearest: { readonly count: number; readonly gap: SpanAtRevision } | undefined;
    for (const known of this.cachedSegments) {
      const gap = findExtraSegment(view, known, segment);
      if (gap !== undefined && known.count < (nearest?.count ?? Infinity)) nearest = { count: known.count, gap };
    }
    const count = nearest === undefined ? await view.count(segment) : nearest.count - (await view.count(nearest.gap));
    this.cacheSegment(view, segment, count);
    return count;
  }

  private cacheSegment(view: ReadView, { start, end, revision }: SpanAtRevision, count: number): void {
    this.cachedSegments.push({ start, end, revision, count, principal: view.call.principal.name });
    if (this.cachedSegments.length > cachedSegmentsMax) this.cachedSegments.shift();
  }
}

function isUsable(view: ReadView, known: CountedSegment, { revision }: SpanAtRevision): boolean {
  return known.revision === revision && known.principal === view.call.principal.name;
}

function isUnchanged(view: ReadView, known: CountedSegment, segment: SpanAtRevision): boolean {
  return isUsable(view, known, segment) && known.start === segment.start && known.end === segment.end;
}

/** If the known span extends the segment at exactly one end, returns that extension. */
function findExtraSegment(view: ReadView, known: CountedSegment, segment: SpanAtRevision): SpanAtRevision | undefined {
  if (!isUsable(view, known, segment)) return undefined;
  const { start, end, revision } = segment;
  if (known.end === end && known.start < start) return { start: known.start, end: start, revision };
  const endsLater = end !== undefined && (known.end === undefined || known.end > end);
  return known.start === start && endsLater ? { start: end, end: known.end, revision } : undefined;
}
