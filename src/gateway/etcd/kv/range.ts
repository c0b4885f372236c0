// Evaluates etcd's Range request on a consistent view of the keys (see `view.ts`): filters, sorting, the
// limit and the count.

import { assertDefined } from '../../../base/assert.js';
import { asBuffer } from '../../../base/bytes.js';
import type { KeyRecord, KeySpan } from '../../../kv/commands.js';
import type { EtcdContext, Header } from '../context.js';
import { etcdErrors } from '../errors.js';
import { encodeMessage } from '../proto/binary.js';
import type { Message, MessageInit } from '../proto/schema.js';
import { ChunkedResponse } from '../service.js';
import { BestRecords } from './best-records.js';
import { encodedRecordBytes, recordMemoryBytes, toKeyValue, parseSpan } from './keys.js';
import { spanAfter, ReadView, type Page, type ScanOptions } from './view.js';

export type RangeRequest = Message<'RangeRequest'>;
export type RangeResponse = MessageInit<'RangeResponse'>;

export interface RangeResult {
  /** The selected records, except those of `remainder`. */
  readonly records: KeyRecord[];
  readonly more: boolean;
  readonly count: number;
  /** The rest of a large result, which was measured and must be read again to be sent. */
  readonly remainder?: { readonly span: KeySpan; readonly length: number; readonly bytes: number } | undefined;
}

/** A result in key order is kept in memory up to this size, if the transport can send the rest in parts. */
export const bufferedResultBytesMax = 4 * 1_048_576;
const chunkRecordsMax = 1_000;
/** Up to this limit, a sorted range scans without values, and then reads only those of its result. */
const lateValuesMax = 16;

export function checkRange({ key, sort_order, sort_target }: RangeRequest): void {
  if (key === '') throw etcdErrors.emptyKey;
  if (typeof sort_order === 'number' || typeof sort_target === 'number') throw etcdErrors.invalidSortOption;
}

/** A revision beyond this node's may be in the future, or the node may lag. Only a ReadIndex can tell which. */
export function isLocalRead(context: EtcdContext, request: RangeRequest): boolean {
  return request.serializable && request.revision <= context.cluster().revision;
}

/** `latest` is the view of the present. A request that names a revision reads that revision instead. */
export function selectReadView(request: Pick<RangeRequest, 'revision'>, latest: ReadView): ReadView {
  if (request.revision <= 0) return latest;
  if (request.revision > latest.revision) throw etcdErrors.futureRevision;
  return new ReadView(latest.context, latest.call, request.revision);
}

/** How the first page of a range is read. `undefined` if no page can be expected to be the whole response. */
export function planFirstPage(request: RangeRequest): ScanOptions | undefined {
  const { sort_target: target, keys_only: keysOnly, min_mod_revision, max_mod_revision } = request;
  const isDescending = request.sort_order === 'DESCEND';
  if (request.count_only) return undefined;
  if (target === 'KEY' && !hasFilters(request))
    return { reverse: isDescending, keysOnly, limit: effectiveLimit(request), wantsCount: true };
  if (target !== 'CREATE' || request.limit !== 1 || min_mod_revision !== 0 || max_mod_revision !== 0) return undefined;
  const firstByCreation = {
    isNewestFirst: isDescending,
    createRevisionMin: request.min_create_revision,
    createRevisionMax: request.max_create_revision || Infinity,
  };
  return { reverse: false, keysOnly: true, limit: Infinity, firstByCreation };
}

/** `firstPage` has been read in the view as `planFirstPage` says. */
export async function readRange(
  view: ReadView,
  request: RangeRequest,
  bytesMax = Infinity,
  firstPage?: Page,
): Promise<RangeResult> {
  const span = parseSpan(request.key, request.range_end);
  if (span === undefined) {
    // A compacted revision is an error even if no key is selected.
    if (request.revision > 0) await view.checkRevision();
    return { records: [], more: false, count: 0 };
  }
  if (request.count_only) return { records: [], more: false, count: await view.count(span) };
  const plan = planFirstPage(request);
  const page = firstPage ?? (plan === undefined ? undefined : await view.readFirstPage(span, plan));
  if (page !== undefined && isWholeResult(request, page)) {
    const { records, more } = page;
    view.context.reserveBytes(
      view.call,
      records.reduce((sum, record) => sum + recordMemoryBytes(record), 0),
    );
    return { records: [...records], more, count: page.count ?? (more ? await view.count(span) : records.length) };
  }
  return request.sort_target === 'KEY'
    ? readInKeyOrder(view, span, request, bytesMax, page)
    : readSorted(view, span, request, page);
}

function isWholeResult(request: RangeRequest, { records, more, count }: Page): boolean {
  return request.sort_target === 'KEY' ? !more || records.length === request.limit : count !== undefined;
}

async function readInKeyOrder(
  view: ReadView,
  span: KeySpan,
  request: RangeRequest,
  bytesMax: number,
  firstPage: Page | undefined,
): Promise<RangeResult> {
  const { keys_only: keysOnly } = request;
  const reverse = request.sort_order === 'DESCEND';
  const limit = effectiveLimit(request);
  const records: KeyRecord[] = [];
  const unread = { span, length: 0, bytes: 0 };
  let keptBytes = 0;
  /** The keys read so far, whether or not they pass the filters. */
  let scanned = 0;
  let more = false;
  // One record beyond the limit shows whether there are more.
  const scanLimit = hasFilters(request) ? Infinity : limit + 1;
  for await (const page of view.scan(span, { reverse, keysOnly, limit: scanLimit }, firstPage)) {
    for (const record of page) {
      const isSelected = passesFilters(request, record);
      more = isSelected && records.length + unread.length === limit;
      if (more) break;
      scanned++;
      if (!isSelected) continue;
      if (keptBytes < bytesMax) {
        view.context.reserveBytes(view.call, recordMemoryBytes(record));
        keptBytes += recordMemoryBytes(record);
        records.push(record);
        if (keptBytes >= bytesMax) unread.span = spanAfter(span, record.key, reverse);
      } else {
        unread.length++;
        unread.bytes += encodedRecordBytes(record, keysOnly);
      }
    }
    if (more) break;
  }
  const count = more ? await view.count(span) : scanned;
  return { records, more, count, remainder: unread.length > 0 ? unread : undefined };
}

/** Scans the whole span and keeps the best records. Ties stay in key order. */
async function readSorted(
  view: ReadView,
  span: KeySpan,
  request: RangeRequest,
  firstPage: Page | undefined,
): Promise<RangeResult> {
  const limit = effectiveLimit(request);
  const keysOnly = request.sort_target !== 'VALUE' && (request.keys_only || limit <= lateValuesMax);
  const reserve = (bytes: number): void => view.context.reserveBytes(view.call, bytes);
  const best = new BestRecords(limit, createComparator(request), reserve);
  let count = 0;
  let selected = 0;
  for await (const page of view.scan(span, { reverse: false, keysOnly, limit: Infinity }, firstPage)) {
    const passed = hasFilters(request) ? page.filter((record) => passesFilters(request, record)) : page;
    count += page.length;
    selected += passed.length;
    best.addPage(passed);
  }
  const records = best.finish();
  if (keysOnly && !request.keys_only) {
    for (const [at, { key }] of records.entries()) {
      const record = assertDefined(await view.readKey(key, false), 'a key that the scan has found');
      reserve(record.value.length);
      records[at] = record;
    }
  }
  return { records, more: selected > limit, count };
}

function createComparator({ sort_target, sort_order }: RangeRequest): (a: KeyRecord, b: KeyRecord) => number {
  const sign = sort_order === 'DESCEND' ? -1 : 1;
  if (sort_target === 'VALUE') return (a, b) => sign * asBuffer(a.value).compare(b.value);
  const field = sort_target === 'VERSION' ? 'version' : sort_target === 'CREATE' ? 'createRevision' : 'modRevision';
  return (a, b) => sign * (a[field] - b[field]);
}

export function effectiveLimit({ limit }: RangeRequest): number {
  return limit > 0 ? limit : Infinity;
}

export function hasFilters(request: RangeRequest): boolean {
  const { min_mod_revision, max_mod_revision, min_create_revision, max_create_revision } = request;
  return (min_mod_revision || max_mod_revision || min_create_revision || max_create_revision) !== 0;
}

/** A bound of 0 is no bound. */
export function passesFilters(request: RangeRequest, { modRevision, createRevision }: KeyRecord): boolean {
  return (
    modRevision >= request.min_mod_revision &&
    modRevision <= (request.max_mod_revision || Infinity) &&
    createRevision >= request.min_create_revision &&
    createRevision <= (request.max_create_revision || Infinity)
  );
}

export function buildRangeResponse(
  header: Header,
  request: RangeRequest,
  { records, more, count }: RangeResult,
): RangeResponse {
  return { header, kvs: records.map((record) => toKeyValue(record, request.keys_only)), more, count };
}

/**
 * A large response, which is encoded, and for its `remainder` also read, as the client receives it. Records are
 * removed from `result` as they are sent.
 */
export function buildChunkedResponse(
  header: Header,
  request: RangeRequest,
  result: RangeResult,
  view: ReadView,
): ChunkedResponse<RangeResponse> {
  const { records, more, count, remainder } = result;
  const { keys_only: keysOnly } = request;
  let byteLength = encodeMessage('RangeResponse', { header, more, count }).length + (remainder?.bytes ?? 0);
  for (const record of records) byteLength += encodedRecordBytes(record, keysOnly);
  async function* parts(): AsyncGenerator<RangeResponse> {
    yield { header };
    while (records.length > 0) yield* yieldPart(records.splice(0, chunkRecordsMax), keysOnly);
    view.call.reservedMemoryBytes = 0;
    if (remainder !== undefined) yield* readRemainder(view, request, remainder);
    yield { more, count };
  }
  return new ChunkedResponse(byteLength, parts());
}

/** Each page takes a turn of its own, so that a long response does not hold up the others. */
async function* readRemainder(
  { context, call, revision }: ReadView,
  request: RangeRequest,
  remainder: NonNullable<RangeResult['remainder']>,
): AsyncGenerator<RangeResponse> {
  // Use a new view, in which a compaction fails the call. The caller's view would restart the read, which
  // is impossible once bytes have been sent.
  const view = new ReadView(context, call, revision);
  const reverse = request.sort_order === 'DESCEND';
  let { span, length: left } = remainder;
  const readNext = async (): Promise<KeyRecord[]> => {
    const limit = hasFilters(request) ? Infinity : left;
    const { records } = await view.readPageToSend(
      { ...span, revision },
      { reverse, keysOnly: request.keys_only, limit },
    );
    const selected = records.filter((record) => passesFilters(request, record)).slice(0, left);
    span = spanAfter(span, assertDefined(records.at(-1), 'a record that was measured').key, reverse);
    left -= selected.length;
    return selected;
  };
  while (left > 0) yield* yieldPart(await context.buildInTurn(call, readNext, true), request.keys_only);
}

/** Empties the records once their part is encoded, so that a call holds none while it waits for its next turn. */
function* yieldPart(records: KeyRecord[], keysOnly: boolean): Generator<RangeResponse> {
  const kvs = records.map((record) => toKeyValue(record, keysOnly));
  yield { kvs };
  records.length = kvs.length = 0;
}
