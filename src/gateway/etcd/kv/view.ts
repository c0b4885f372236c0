// A consistent view of the keys on this node, for the reads of the etcd API: the state at one revision, or
// the state that a step of a transaction saw. Every read names its revision, so all pages and counts of a
// call agree. This node has applied that revision, so a read waits for its turn until the call's own deadline, as in etcd.
// A timeout after a write would make etcd's mutex abandon its key.

import { assertDefined } from '../../../base/assert.js';
import type { ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import type { KeyRecord, KeySpan, Revision } from '../../../kv/commands.js';
import type { ScanLimits } from '../../backend.js';
import { smallResponseBytesMax } from '../../response-budget.js';
import type { EtcdContext } from '../context.js';
import type { EtcdCall } from '../service.js';
import { isOneKey, recordMemoryBytes } from './keys.js';

/**
 * Thrown when the revision that a read chose as the latest has been compacted meanwhile. The read can start
 * again.
 */
export class CompactedDuringReadError extends Error {}

/** A part of a span that is read at one revision. */
interface SpanAtRevision extends KeySpan {
  readonly revision: Revision;
}

export interface ScanOptions extends Pick<ScanLimits, 'wantsCount' | 'firstByCreation'> {
  readonly reverse: boolean;
  readonly keysOnly: boolean;
  /** The number of records after which the scan ends. */
  readonly limit: number;
}

/** The keys that a transaction's earlier steps wrote. `revision` is `undefined` if they were deleted. */
interface WrittenSpan extends KeySpan {
  readonly revision: Revision | undefined;
}

export interface Page {
  readonly records: readonly KeyRecord[];
  readonly more: boolean;
  /** The number of keys in the whole span, if the node knew it without a scan. */
  readonly count?: number | undefined;
}

const serializableConsistency = { kind: 'serializable' } as const;
const linearizableConsistency = { kind: 'linearizable' } as const;
const pageRecordsMax = 10_000;
/** One such page shows whether a response needs a turn. */
const probeBytesMax = 2 * smallResponseBytesMax;

export class ReadView {
  readonly context: EtcdContext;
  readonly call: EtcdCall;
  readonly revision: Revision;
  private readonly isLatest: boolean;
  private readonly writtenSpans: WrittenSpan[] = [];
  private finalRevision: Revision | undefined;

  /** This node must have applied `revision`. With `isLatest`, compaction raises `CompactedDuringReadError`. */
  constructor(context: EtcdContext, call: EtcdCall, revision: Revision, isLatest = false) {
    this.context = context;
    this.call = call;
    this.revision = revision;
    this.isLatest = isLatest;
  }

  /** From now on the key is read at the revision that put it. A transaction writes each key at most once. */
  recordPut(key: ByteString, revision: Revision): void {
    this.writtenSpans.push({ start: key, end: `${key}\0`, revision });
  }

  /** From now on every key is read at the transaction's revision, so no range is split at the written keys. */
  recordLastWrite(revision: Revision): void {
    this.finalRevision = revision;
  }

  recordDelete({ start, end }: KeySpan): void {
    this.writtenSpans.push({ start, end, revision: undefined });
  }

  /** A view that lacks the keys of the spans. Call it before `recordLastWrite`. */
  without(spans: readonly KeySpan[]): ReadView {
    if (spans.length === 0) return this;
    const view = new ReadView(this.context, this.call, this.revision, this.isLatest);
    view.writtenSpans.push(...this.writtenSpans);
    for (const span of spans) view.recordDelete(span);
    return view;
  }

  /** The records of the span, a page at a time. `firstPage` is one that has been read already. */
  async *scan(
    span: KeySpan,
    { reverse, keysOnly, limit }: ScanOptions,
    firstPage?: Page,
  ): AsyncGenerator<readonly KeyRecord[]> {
    const segments = this.splitAtWrites(span);
    let left = limit;
    let known = firstPage;
    for (const segment of reverse ? segments.reverse() : segments) {
      for (let rest: SpanAtRevision | undefined = segment; rest !== undefined && left > 0;) {
        await this.call.reservation?.waitForCapacity();
        const page: Page = known ?? (await this.readPage(rest, { reverse, keysOnly, limit: left }));
        const { records, more } = page;
        known = undefined;
        const last = records.at(-1)?.key;
        left -= records.length;
        yield records;
        rest = more && last !== undefined ? { ...segment, ...spanAfter(rest, last, reverse) } : undefined;
      }
    }
  }

  /** The first page of the span; `undefined` if a transaction's writes have divided the span. */
  async readFirstPage(span: KeySpan, options: ScanOptions): Promise<Page | undefined> {
    const [segment] = this.splitAtWrites(span);
    if (segment?.start !== span.start || segment.end !== span.end) return undefined;
    await this.call.reservation?.waitForCapacity();
    return this.readPage(segment, options);
  }

  async readKey(key: ByteString, keysOnly: boolean): Promise<KeyRecord | undefined> {
    for await (const [record] of this.scan({ start: key, end: `${key}\0` }, { reverse: false, keysOnly, limit: 1 }))
      return record;
    return undefined;
  }

  /** The number of keys that the view has in the span. */
  async count(span: KeySpan): Promise<number> {
    let count = 0;
    for (const segment of this.splitAtWrites(span)) count += await this.countSegment(segment);
    return count;
  }

  /** Throws if the view's revision is compacted. */
  async checkRevision(): Promise<void> {
    await this.countSegment({ start: '\0', end: '\0', revision: this.revision });
  }

  /** Splits the span at the earlier writes, in ascending order. Deleted parts are left out. */
  private splitAtWrites(span: KeySpan): SpanAtRevision[] {
    if (this.finalRevision !== undefined) return [{ ...span, revision: this.finalRevision }];
    const segments: SpanAtRevision[] = [];
    let { start } = span;
    for (const written of this.writtenSpans.sort((a, b) => (a.start < b.start ? -1 : 1))) {
      if (span.end !== undefined && written.start >= span.end) break;
      if (written.end !== undefined && written.end <= start) continue;
      if (written.start > start) segments.push({ start, end: written.start, revision: this.revision });
      if (written.revision !== undefined) segments.push({ ...written, revision: written.revision });
      if (written.end === undefined) return segments;
      start = written.end;
    }
    if (span.end === undefined || start < span.end) segments.push({ start, end: span.end, revision: this.revision });
    return segments;
  }

  private async countSegment({ start, end, revision }: SpanAtRevision): Promise<number> {
    const scanLimits = { call: this.call };
    const query = { kind: 'count', start, end, revision, scanLimits, consistency: serializableConsistency } as const;
    const counting = this.context.backend.query(query, this.context.backendCallOptions(this.call));
    return (await this.withCompactionCheck(counting)).count;
  }

  /** Reads one page at the segment's revision, without regard to the writes of a transaction. */
  async readPage(segment: SpanAtRevision, options: ScanOptions): Promise<Page> {
    const { context, call } = this;
    if (!isOneKey(segment) || options.keysOnly)
      return this.withCompactionCheck(queryPage(context, call, segment, options, serializableConsistency));
    const { start: key, revision } = segment;
    const query = { kind: 'get', key, revision, scanLimits: { call }, consistency: serializableConsistency } as const;
    const { record } = await this.withCompactionCheck(context.backend.query(query, context.backendCallOptions(call)));
    return { records: record === undefined ? [] : [record], more: false };
  }

  /** Reads a page that is sent on its own, as the whole of the call's reservation. Call it within `buildInTurn`. */
  async readPageToSend(segment: SpanAtRevision, options: ScanOptions): Promise<Page> {
    const page = await this.readPage(segment, options);
    this.call.reservation?.resize(page.records.reduce((sum, record) => sum + recordMemoryBytes(record), 0));
    return page;
  }

  private async withCompactionCheck<T>(reading: Promise<T>): Promise<T> {
    try {
      return await reading;
    } catch (error) {
      throw this.isLatest && KvorumError.is(error, 'COMPACTED') ? new CompactedDuringReadError() : error;
    }
  }
}

function queryPage(
  context: EtcdContext,
  call: EtcdCall,
  { start, end, revision }: SpanAtRevision,
  options: ScanOptions,
  consistency: typeof serializableConsistency | typeof linearizableConsistency,
): Promise<Page & { readonly revision: Revision }> {
  const { reverse, keysOnly, wantsCount, firstByCreation } = options;
  const limit = Math.min(options.limit, pageRecordsMax);
  const pageBytesMax = call.reservation?.isLikelyToWait === true ? probeBytesMax : undefined;
  const scanLimits = { call, pageBytesMax, wantsCount, firstByCreation };
  const query = { kind: 'range', start, end, reverse, keysOnly, limit, revision, scanLimits, consistency } as const;
  return context.backend.query(query, context.backendCallOptions(call));
}

/** What remains of a span after a scan has reached `key`. */
export function spanAfter({ start, end }: KeySpan, key: ByteString, reverse: boolean): KeySpan {
  return reverse ? { start, end: key } : { start: `${key}\0`, end };
}

/**
 * Runs `read` on the latest revision, and again if it has to wait for its turn or compaction overtakes it. A
 * serializable read is local, but never older than a revision that this node has reported. With `opening`, the
 * revision is that of this page, which saves a query. `read` gets the page on its first run.
 */
export async function readLatest<T>(
  context: EtcdContext,
  call: EtcdCall,
  isSerializable: boolean,
  read: (view: ReadView, firstPage?: Page) => Promise<T>,
  opening?: { readonly span: KeySpan; readonly options: ScanOptions },
): Promise<T> {
  const findRevision = async (): Promise<Revision> => {
    if (isSerializable) await awaitApplied(context, call, context.reportedRevision);
    return isSerializable ? context.cluster().revision : context.backend.readIndex(context.backendCallOptions(call));
  };
  const readOpeningPage = async ({ span, options }: NonNullable<typeof opening>): ReturnType<typeof queryPage> => {
    if (isSerializable) await awaitApplied(context, call, context.reportedRevision);
    const consistency = isSerializable ? serializableConsistency : linearizableConsistency;
    return queryPage(context, call, { start: span.start, end: span.end, revision: 0 }, options, consistency);
  };
  let revision = opening === undefined ? await findRevision() : undefined;
  return context.buildInTurn(call, async () => {
    for (;;) {
      try {
        const page = revision === undefined ? await readOpeningPage(assertDefined(opening, 'the opening')) : undefined;
        revision = assertDefined(page?.revision ?? revision, 'the revision of the read');
        return await read(new ReadView(context, call, revision, true), page);
      } catch (error) {
        if (!(error instanceof CompactedDuringReadError)) throw error;
        context.reserveBytes(call, -call.reservedMemoryBytes);
        revision = await findRevision();
      }
    }
  });
}

export async function awaitApplied(context: EtcdContext, call: EtcdCall, revision: Revision): Promise<void> {
  if (context.cluster().revision < revision)
    await context.backend.waitForRevision(revision, context.backendCallOptions(call));
}
