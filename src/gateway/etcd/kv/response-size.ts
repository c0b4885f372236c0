// Finds out early that the ranges of a transaction exceed the limit of a response. A request of 2 kB can name the same keys
// 128 times, and reading them until the limit is reached would take seconds. The result is a lower bound, so no valid
// transaction is refused.

import type { ByteString } from '../../../base/bytes.js';
import type { KeySpan } from '../../../kv/commands.js';
import { parseSpan, recordOverheadBytes } from './keys.js';
import { effectiveLimit, hasFilters, passesFilters, selectReadView, type RangeRequest } from './range.js';
import type { LeafStep } from './txn-plan.js';
import type { ReadView } from './view.js';

/** A range whose response holds all its keys that pass its filters. */
interface WholeRange extends KeySpan {
  readonly request: RangeRequest;
  /** The fixed cost of its records has been added. */
  readonly isCounted: boolean;
}

/** Whether the responses to the ranges among the steps, which begin at `view`, certainly take more than `bytesMax` of memory. */
export async function rangesExceed(view: ReadView, steps: readonly LeafStep[], bytesMax: number): Promise<boolean> {
  const requests = steps.flatMap((step) => (step.kind === 'range' && !step.request.count_only ? step.request : []));
  if (requests.length < 2) return false;
  // Every range sees the keys that none of the steps writes.
  const written = steps.flatMap(findWrittenSpans);
  let bytes = 0;
  for (const [revision, group] of Map.groupBy(requests, (request) => Math.max(request.revision, 0))) {
    const omitted = revision === 0 ? written : [];
    const groupView = selectReadView({ revision }, view).without(omitted);
    bytes += await measureRanges(groupView, group, omitted.length === 0, bytesMax - bytes);
    if (bytes > bytesMax) return true;
  }
  return false;
}

function findWrittenSpans(step: LeafStep): KeySpan[] {
  if (step.kind === 'put') return [{ start: step.operation.key, end: `${step.operation.key}\0` }];
  return step.kind === 'delete' && step.span !== undefined ? [step.span] : [];
}

/** Stops once the result exceeds `bytesMax`. `isComplete` means that the view has all the keys that the ranges will see. */
async function measureRanges(
  view: ReadView,
  requests: readonly RangeRequest[],
  isComplete: boolean,
  bytesMax: number,
): Promise<number> {
  let bytes = 0;
  const wholeRanges: WholeRange[] = [];
  for (const request of requests) {
    const span = parseSpan(request.key, request.range_end);
    if (span === undefined) continue;
    const limit = effectiveLimit(request);
    // A count in an incomplete view would take one read for each gap.
    const count = isComplete && !hasFilters(request) ? await view.count(span) : undefined;
    bytes += Math.min(count ?? 0, limit) * recordOverheadBytes;
    if (bytes > bytesMax) return bytes;
    if ((count ?? Infinity) <= limit) wholeRanges.push({ ...span, request, isCounted: count !== undefined });
  }
  for (const { span, covering } of findOverlaps(wholeRanges)) {
    const keysOnly = covering.every(({ request }) => request.keys_only);
    for await (const page of view.scan(span, { reverse: false, keysOnly, limit: Infinity })) {
      for (const { request, isCounted } of covering) {
        const overheadBytes = isCounted ? 0 : recordOverheadBytes;
        for (const record of page)
          if (passesFilters(request, record))
            bytes += overheadBytes + record.key.length + (request.keys_only ? 0 : record.value.length);
      }
      if (bytes > bytesMax) return bytes;
    }
  }
  return bytes;
}

/** The spans that several ranges share, the most often repeated first. */
function findOverlaps(ranges: readonly WholeRange[]): { span: KeySpan; covering: WholeRange[] }[] {
  const bounds: ByteString[] = [
    ...new Set(ranges.flatMap(({ start, end }) => (end === undefined ? [start] : [start, end]))),
  ].sort();
  return bounds
    .map((start, at) => ({
      span: { start, end: bounds[at + 1] },
      covering: ranges.filter((range) => range.start <= start && (range.end === undefined || start < range.end)),
    }))
    .filter(({ covering }) => covering.length > 1)
    .sort((a, b) => b.covering.length - a.covering.length);
}
