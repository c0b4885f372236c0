// The fast path for the part of a `WatchResponse` that each watch has for itself: its header, id and flags. It gives
// the same bytes as `encodeMessage`.

import { allocatePooled } from '../../../base/bytes.js';
import { encodeMessage } from './binary.js';
import { bytesUnlessZero, lengthTag, nestedBytes, varintTag, writeField, writeUnlessZero } from './fields.js';
import type { MessageInit } from './schema.js';

type Header = MessageInit<'ResponseHeader'>;

const headerTag = lengthTag(1);
const revisionTag = varintTag(3);
const termTag = varintTag(4);
const watchIdTag = varintTag(2);
const createdTag = varintTag(3);
const canceledTag = varintTag(4);
const fragmentTag = varintTag(7);

/** The ids in the last header and their encoding. They are the same in all responses of a node. */
let lastIds: { readonly header: Header; readonly bytes: Uint8Array } | undefined;

/**
 * Encodes the response after `prefixBytes` zeros. Returns `undefined` if it needs the general encoder, as a response
 * with events or with the details of a cancellation does.
 */
export function tryEncodeWatchResponse(
  response: MessageInit<'WatchResponse'>,
  prefixBytes: number,
): Buffer | undefined {
  const { header, watch_id = 0n, created, canceled, fragment, compact_revision, cancel_reason, events } = response;
  if (header === undefined || (compact_revision ?? cancel_reason ?? events) !== undefined) return undefined;
  const { revision = 0, raft_term = 0 } = header;
  const watchId = Number(watch_id);
  if (!isCount(revision) || !isCount(raft_term) || !isCount(watchId)) return undefined;
  const ids = encodeIds(header);
  const headerBytes = ids.length + bytesUnlessZero(revision) + bytesUnlessZero(raft_term);
  const flagBytes = 2 * (toBit(created) + toBit(canceled) + toBit(fragment));
  const target = allocatePooled(prefixBytes + nestedBytes(headerBytes) + bytesUnlessZero(watchId) + flagBytes);
  let at = 0;
  while (at < prefixBytes) target[at++] = 0;
  at = writeField(target, at, headerTag, headerBytes);
  target.set(ids, at);
  at = writeUnlessZero(target, at + ids.length, revisionTag, revision);
  at = writeUnlessZero(target, at, termTag, raft_term);
  at = writeUnlessZero(target, at, watchIdTag, watchId);
  at = writeUnlessZero(target, at, createdTag, toBit(created));
  at = writeUnlessZero(target, at, canceledTag, toBit(canceled));
  writeUnlessZero(target, at, fragmentTag, toBit(fragment));
  return target;
}

function encodeIds({ cluster_id, member_id }: Header): Uint8Array {
  if (lastIds === undefined || lastIds.header.cluster_id !== cluster_id || lastIds.header.member_id !== member_id) {
    const header = { cluster_id, member_id };
    lastIds = { header, bytes: encodeMessage('ResponseHeader', header) };
  }
  return lastIds.bytes;
}

function isCount(number: number): boolean {
  return Number.isSafeInteger(number) && number >= 0;
}

function toBit(flag: boolean | undefined): number {
  return flag === true ? 1 : 0;
}
