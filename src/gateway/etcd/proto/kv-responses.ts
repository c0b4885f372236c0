// The fast paths for the responses to Range and Put. They give the same bytes as `encodeMessage`, after `prefixBytes`
// zeros, and return `undefined` if the response needs the general encoder.

import { bytesUnlessZero, isCount, varintTag, writeUnlessZero } from './fields.js';
import { hasEncodableNumbers, keyValuesBytes, writeKeyValues } from './key-values.js';
import { tryBeginResponse } from './response-header.js';
import type { MessageInit } from './schema.js';

const keyValuesField = 2;
const moreTag = varintTag(3);
const countTag = varintTag(4);

export function tryEncodeRangeResponse(
  response: MessageInit<'RangeResponse'>,
  prefixBytes: number,
): Buffer | undefined {
  const { header, kvs = [], more = false, count = 0 } = response;
  if (!isCount(count) || !kvs.every(hasEncodableNumbers)) return undefined;
  const bodyBytes = keyValuesBytes(kvs) + bytesUnlessZero(Number(more)) + bytesUnlessZero(count);
  const target = tryBeginResponse(header, prefixBytes, bodyBytes);
  if (target === undefined) return undefined;
  let at = writeKeyValues(target, target.length - bodyBytes, keyValuesField, kvs);
  at = writeUnlessZero(target, at, moreTag, Number(more));
  writeUnlessZero(target, at, countTag, count);
  return target;
}

export function tryEncodePutResponse(response: MessageInit<'PutResponse'>, prefixBytes: number): Buffer | undefined {
  return response.prev_kv === undefined ? tryBeginResponse(response.header, prefixBytes, 0) : undefined;
}
