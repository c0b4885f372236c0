// etcd's RangeStream call: the response of Range, as one message for each page of the store. The next page is read
// only when the client has taken the previous one, so a call holds one page however large its range is.

import type { KeySpan } from '../../../kv/commands.js';
import type { EtcdContext } from '../context.js';
import { EtcdError, grpcCodes } from '../errors.js';
import type { MethodResponse } from '../proto/methods.js';
import type { EtcdCall, ResponseStream } from '../service.js';
import { parseSpan, toKeyValue } from './keys.js';
import {
  buildRangeResponse,
  checkRange,
  effectiveLimit,
  hasFilters,
  isLocalRead,
  readRange,
  selectReadView,
  type RangeRequest,
} from './range.js';
import { readLatest, ReadView, spanAfter } from './view.js';

type Output = ResponseStream<MethodResponse<'KV.RangeStream'>>;

/** What remains to be sent. */
interface Remainder {
  readonly span: KeySpan;
  readonly sentCount: number;
}

const sortOrderError = new EtcdError(grpcCodes.UNIMPLEMENTED, 'RangeStream does not support custom sort orders');
const filtersError = new EtcdError(grpcCodes.UNIMPLEMENTED, 'RangeStream does not support revision filters');

export async function streamRange(
  context: EtcdContext,
  request: RangeRequest,
  call: EtcdCall,
  out: Output,
): Promise<void> {
  checkRange(request);
  if (request.sort_target !== 'KEY' || request.sort_order === 'DESCEND') throw sortOrderError;
  if (hasFilters(request)) throw filtersError;
  const span = parseSpan(request.key, request.range_end);
  // Until its first message is sent, a call that compaction overtakes starts again at the latest revision.
  const first = await readLatest(context, call, isLocalRead(context, request), async (latest) => {
    const view = selectReadView(request, latest);
    const sender = new PageSender(request, latest.revision, out);
    if (span !== undefined && !request.count_only)
      return { sender, revision: view.revision, remainder: await sender.send(view, { span, sentCount: 0 }) };
    const result = await readRange(view, request);
    out.send({ range_response: buildRangeResponse(context.buildHeader(latest.revision), request, result) });
    return undefined;
  });
  if (first === undefined) return;
  const view = new ReadView(context, call, first.revision);
  for (let { remainder } = first; remainder !== undefined;) {
    const rest: Remainder = remainder;
    await out.waitForDrain();
    remainder = await context.buildInTurn(call, () => first.sender.send(view, rest), true);
  }
}

class PageSender {
  private readonly request: RangeRequest;
  private readonly headerRevision: number;
  private readonly out: Output;

  constructor(request: RangeRequest, headerRevision: number, out: Output) {
    this.request = request;
    this.headerRevision = headerRevision;
    this.out = out;
  }

  /** Sends the next message. Returns `undefined` if it was the last. */
  async send(view: ReadView, { span, sentCount }: Remainder): Promise<Remainder | undefined> {
    const { keys_only: keysOnly } = this.request;
    const limit = effectiveLimit(this.request) - sentCount;
    const page = await view.readPageToSend({ ...span, revision: view.revision }, { reverse: false, keysOnly, limit });
    const kvs = page.records.map((record) => toKeyValue(record, keysOnly));
    const lastKey = page.records.at(-1)?.key;
    const rest = page.more && lastKey !== undefined ? spanAfter(span, lastKey, false) : undefined;
    if (rest !== undefined && kvs.length < limit) {
      this.out.send({ range_response: { kvs } });
      return { span: rest, sentCount: sentCount + kvs.length };
    }
    const unsentCount = rest === undefined ? 0 : await view.count(rest);
    const header = view.context.buildHeader(this.headerRevision);
    const count = sentCount + kvs.length + unsentCount;
    this.out.send({ range_response: { header, kvs, more: unsentCount > 0, count } });
    return undefined;
  }
}
