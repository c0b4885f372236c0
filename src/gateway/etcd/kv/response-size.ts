// Finds out early that the ranges of a transaction exceed the limit of a response. A request of 2 kB can name the same keys
// 128 times, and reading them until the limit is reached would take seconds. The result is a lower bound, so no valid
// transaction is refused.

import type { ByteString } from '../../../base/bytes.js';
import type { KeySpan } from '../../../kv/commands.js';
import { parseSpan, recordOverheadBytes } from './keys.js';
import { effectiveLimit, hasFilters, type RangeRequest } from './range.js';
import type { ReadView } from './view.js';

/** A range whose response holds all its keys. */
interface WholeRange extends KeySpan {
  readonly hasValues: boolean;
}

/** Whether the responses to the ranges, which all read `view`, certainly take more than `bytesMax` of memory. */
export async function rangesExceed(
  view: ReadView,
  requests: readonly RangeRequest[],
  bytesMax: number,
): Promise<boolean> {
  let bytes = 0;
  const wholeRanges: WholeRange[] = [];
  for (const request of requests) {
    const span = parseSpan(request.key, request.range_end);
    if (span === undefined || request.count_only || request.revision > 0 || hasFilters(request)) continue;
    const [count, limit] = [await view.count(span), effectiveLimit(request)];
    bytes += Math.min(count, limit) * recordOverheadBytes;
    if (bytes > bytesMax) return true;
    if (count <= limit) wholeRanges.push({ ...span, hasValues: !request.keys_only });
  }
  for (const { span, keyCopies, valueCopies } of findOverlaps(wholeRanges)) {
    for await (const page of view.scan(span, { reverse: false, keysOnly: valueCopies === 0, limit: Infinity })) {
      for (const { key, value } of page) bytes += keyCopies * key.length + valueCopies * value.length;
      if (bytes > bytesMax) return true;
    }
  }
  return false;
}

/** The spans that several ranges share, the most often repeated first. */
function findOverlaps(ranges: readonly WholeRange[]): { span: KeySpan; keyCopies: number; valueCopies: number }[] {
  const bounds: ByteString[] = [
    ...new Set(ranges.flatMap(({ start, end }) => (end === undefined ? [start] : [start, end]))),
  ].sort();
  return bounds
    .map((start, at) => {
      const covering = ranges.filter((range) => range.start <= start && (range.end === undefined || start < range.end));
      const valueCopies = covering.filter(({ hasValues }) => hasValues).length;
      return { span: { start, end: bounds[at + 1] }, keyCopies: covering.length, valueCopies };
    })
    .filter(({ keyCopies }) => keyCopies > 1)
    .sort((a, b) => b.keyCopies - a.keyCopies);
}
