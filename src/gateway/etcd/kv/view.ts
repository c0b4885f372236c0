// A consistent view of the keys on this node, for the reads of the etcd API: the state at one revision, or
// the state that a step of a transaction saw. Every read names its revision, so all pages and counts of a
// call agree. This node has applied that revision, so a read waits for its turn until the call's own deadline, as in etcd.
// A timeout after a write would make etcd's mutex abandon its key.

import type { ByteString } from '../../../base/bytes.js';
import { KvorumError } from '../../../base/errors.js';
import type { KeyRecord, KeySpan, Revision } from '../../../kv/commands.js';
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

export interface ScanOptions {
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
}

const serializableConsistency = { kind: 'serializable' } as const;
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

  /** The records of the span, a page at a time. */
  async *scan(span: KeySpan, { reverse, keysOnly, limit }: ScanOptions): AsyncGenerator<readonly KeyRecord[]> {
    const segments = this.splitAtWrites(span);
    let left = limit;
    for (const segment of reverse ? segments.reverse() : segments) {
      for (let rest: SpanAtRevision | undefined = segment; rest !== undefined && left > 0;) {
        await this.call.reservation?.waitForCapacity();
        const { records, more } = await this.readPage(rest, { reverse, keysOnly, limit: left });
        const last = records.at(-1)?.key;
        left -= records.length;
        yield records;
        rest = more && last !== undefined ? { ...segment, ...spanAfter(rest, last, reverse) } : undefined;
      }
    }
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
  async readPage(segment: SpanAtRevision, { reverse, keysOnly, limit }: ScanOptions): Promise<Page> {
    const { start, end, revision } = segment;
    const { backend } = this.context;
    const step = this.context.backendCallOptions(this.call);
    const { call } = this;
    const scanLimits = call.reservation?.isLikelyToWait === true ? { call, pageBytesMax: probeBytesMax } : { call };
    if (isOneKey(segment) && !keysOnly) {
      const { record } = await this.withCompactionCheck(
        backend.query({ kind: 'get', key: start, revision, scanLimits, consistency: serializableConsistency }, step),
      );
      return { records: record === undefined ? [] : [record], more: false };
    }
    const page = { start, end, reverse, keysOnly, limit: Math.min(limit, pageRecordsMax), scanLimits };
    return this.withCompactionCheck(
      backend.query({ kind: 'range', ...page, revision, consistency: serializableConsistency }, step),
    );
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

/** What remains of a span after a scan has reached `key`. */
export function spanAfter({ start, end }: KeySpan, key: ByteString, reverse: boolean): KeySpan {
  return reverse ? { start, end: key } : { start: `${key}\0`, end };
}

/**
 * Runs `read` on the latest revision, and again if it has to wait for its turn or compaction overtakes it. A
 * serializable read is local, but never older than a revision that this node has reported.
 */
export async function readLatest<T>(
  context: EtcdContext,
  call: EtcdCall,
  isSerializable: boolean,
  read: (view: ReadView) => Promise<T>,
): Promise<T> {
  const findRevision = async (): Promise<Revision> => {
    if (isSerializable) await awaitApplied(context, call, context.reportedRevision);
    return isSerializable ? context.cluster().revision : context.backend.readIndex(context.backendCallOptions(call));
  };
  let revision = await findRevision();
  return context.buildInTurn(call, async () => {
    for (;;) {
      try {
        return await read(new ReadView(context, call, revision, true));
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
