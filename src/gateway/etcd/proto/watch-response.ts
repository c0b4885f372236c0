// The fast path for the part of a `WatchResponse` that each watch has for itself: its header, id and flags. It gives
// the same bytes as `encodeMessage`.

import { bytesUnlessZero, isCount, varintTag, writeUnlessZero } from './fields.js';
import { tryBeginResponse } from './response-header.js';
import type { MessageInit } from './schema.js';

const watchIdTag = varintTag(2);
const createdTag = varintTag(3);
const canceledTag = varintTag(4);
const fragmentTag = varintTag(7);

/**
 * Encodes the response after `prefixBytes` zeros. Returns `undefined` if it needs the general encoder, as a response
 * with events or with the details of a cancellation does.
 */
export function tryEncodeWatchResponse(
  response: MessageInit<'WatchResponse'>,
  prefixBytes: number,
): Buffer | undefined {
  const { header, watch_id = 0n, created, canceled, fragment, compact_revision, cancel_reason, events } = response;
  const watchId = Number(watch_id);
  if ((compact_revision ?? cancel_reason ?? events) !== undefined || !isCount(watchId)) return undefined;
  const bodyBytes = bytesUnlessZero(watchId) + 2 * (toBit(created) + toBit(canceled) + toBit(fragment));
  const target = tryBeginResponse(header, prefixBytes, bodyBytes);
  if (target === undefined) return undefined;
  let at = writeUnlessZero(target, target.length - bodyBytes, watchIdTag, watchId);
  at = writeUnlessZero(target, at, createdTag, toBit(created));
  at = writeUnlessZero(target, at, canceledTag, toBit(canceled));
  writeUnlessZero(target, at, fragmentTag, toBit(fragment));
  return target;
}

function toBit(flag: boolean | undefined): number {
  return flag === true ? 1 : 0;
}
