// etcd's KV service: Range, RangeStream, Put, DeleteRange, Txn and Compact.

import { checkMayRead } from '../auth/caller.js';
import type { EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import type { MethodRequest, MethodResponse } from '../proto/methods.js';
import type { EtcdCall, Handlers, UnaryResult } from '../service.js';
import { checkDeleteLimits } from './delete-limits.js';
import { isOneKey, parseSpan } from './keys.js';
import {
  checkRange,
  bufferedResultBytesMax,
  buildChunkedResponse,
  isLocalRead,
  passesFilters,
  planFirstPage,
  buildRangeResponse,
  readRange,
  selectReadView,
  type RangeRequest,
  type RangeResponse,
} from './range.js';
import { streamRange } from './range-stream.js';
import { buildSharedRangeResponse } from './shared-listings.js';
import { runTxn } from './txn.js';
import { readLatest, ReadView, type Page } from './view.js';
import {
  checkNotLagging,
  toDeleteOperation,
  toPutOperation,
  readAfterWrite,
  readKeyValues,
  rethrowPutError,
  writeTimeoutMs,
} from './writes.js';

export class KvService {
  private readonly context: EtcdContext;

  constructor(context: EtcdContext) {
    this.context = context;
  }

  get handlers(): Handlers {
    return {
      'KV.Range': (request, call) => this.range(request, call),
      'KV.RangeStream': (request, call, out) => streamRange(this.context, request, call, out),
      'KV.Put': (request, call) => this.put(request, call),
      'KV.DeleteRange': (request, call) => this.deleteRange(request, call),
      'KV.Txn': (request, call) => this.txn(request, call),
      'KV.Compact': (request, call) => this.compact(request, call),
    };
  }

  async range(request: RangeRequest, call: EtcdCall): Promise<UnaryResult<'KV.Range'>> {
    const { context } = this;
    checkRange(request);
    const span = parseSpan(request.key, request.range_end);
    const isGet = span !== undefined && isOneKey(span) && !request.keys_only && !request.count_only;
    if (isGet && request.revision <= 0) return this.get(span.start, request, call);
    const read = async (latest: ReadView, firstPage?: Page): Promise<UnaryResult<'KV.Range'>> => {
      const view = selectReadView(request, latest);
      const result = await readRange(view, request, call.acceptsChunks ? bufferedResultBytesMax : Infinity, firstPage);
      // Kubernetes watches from this revision, so it must be the one that was read.
      const header = context.buildHeader(latest.revision);
      const isChunked = call.acceptsChunks && call.reservedMemoryBytes >= bufferedResultBytesMax;
      return isChunked
        ? buildChunkedResponse(header, request, result, view)
        : buildSharedRangeResponse(header, request, result);
    };
    const options = request.revision <= 0 ? planFirstPage(request) : undefined;
    const opening = span === undefined || options === undefined ? undefined : { span, options };
    return readLatest(context, call, isLocalRead(context, request), read, opening);
  }

  /** Reads the latest version of one key with a single query. */
  private async get(key: string, request: RangeRequest, call: EtcdCall): Promise<RangeResponse> {
    const { context } = this;
    const query = request.serializable
      ? ({
          kind: 'get',
          key,
          consistency: { kind: 'serializable' },
          minRevision: context.reportedRevision,
        } as const)
      : ({ kind: 'get', key } as const);
    const { revision, record } = await context.buildInTurn(call, async () => {
      const found = await context.backend.query(query, context.backendCallOptions(call));
      call.reservation?.resize(found.record?.value.length ?? 0);
      return found;
    });
    const records = record !== undefined && passesFilters(request, record) ? [record] : [];
    return buildRangeResponse(context.buildHeader(revision), request, {
      records,
      more: false,
      count: record === undefined ? 0 : 1,
    });
  }

  async put(request: MethodRequest<'KV.Put'>, call: EtcdCall): Promise<MethodResponse<'KV.Put'>> {
    const { context } = this;
    const operation = toPutOperation(context, request);
    if (request.prev_kv) await checkMayRead(context, call, [parseSpan(request.key, '')]);
    if (request.prev_kv) checkNotLagging(context);
    const { revision } = await context.backend
      .execute({ kind: 'write', operation }, context.backendCallOptions(call))
      .catch(rethrowPutError);
    const header = context.buildHeader(revision);
    if (!request.prev_kv) return { header };
    const span = { start: request.key, end: `${request.key}\0` };
    const before = new ReadView(context, call, revision - 1);
    const [previous] = await readAfterWrite(context, call, revision, () => readKeyValues(before, span));
    return { header, prev_kv: previous };
  }

  async deleteRange(
    request: MethodRequest<'KV.DeleteRange'>,
    call: EtcdCall,
  ): Promise<MethodResponse<'KV.DeleteRange'>> {
    const { context } = this;
    if (request.key === '') throw etcdErrors.emptyKey;
    const span = parseSpan(request.key, request.range_end);
    if (span === undefined)
      return { header: context.buildHeader(await context.backend.readIndex(context.backendCallOptions(call))) };
    if (request.prev_kv) await checkMayRead(context, call, [span]);
    if (request.prev_kv) checkNotLagging(context);
    if (!isOneKey(span)) await checkDeleteLimits(context, call, [span], () => Promise.resolve([span]));
    const command = { kind: 'write', operation: toDeleteOperation(span) } as const;
    const { revision, count: deleted } = await context.backend.execute(
      command,
      context.backendCallOptions(call, writeTimeoutMs([span])),
    );
    const header = context.buildHeader(revision);
    if (!request.prev_kv || deleted === 0) return { header, deleted };
    const before = new ReadView(context, call, revision - 1);
    return {
      header,
      deleted,
      prev_kvs: await readAfterWrite(context, call, revision, () => readKeyValues(before, span)),
    };
  }

  txn(request: MethodRequest<'KV.Txn'>, call: EtcdCall): Promise<MethodResponse<'KV.Txn'>> {
    return runTxn(this.context, request, call);
  }

  async compact(request: MethodRequest<'KV.Compact'>, call: EtcdCall): Promise<MethodResponse<'KV.Compact'>> {
    const { context } = this;
    if (request.revision <= 0) throw etcdErrors.compacted;
    if (!Number.isSafeInteger(request.revision)) throw etcdErrors.futureRevision;
    const operation = { kind: 'compact', revision: request.revision, keepsChanges: true } as const;
    const { revision, count } = await context.backend.execute(
      { kind: 'write', operation },
      context.backendCallOptions(call),
    );
    if (count === 0) throw etcdErrors.compacted;
    // The client's next watch on this node must see the compaction. A compaction creates no revision to wait
    // for, so use a ReadIndex.
    await readAfterWrite(context, call, 0, () => context.backend.readIndex(context.backendCallOptions(call)));
    return { header: context.buildHeader(revision) };
  }
}
