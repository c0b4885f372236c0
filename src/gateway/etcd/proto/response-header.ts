// The fast path for the header with which every response begins. It gives the same bytes as `encodeMessage`.

import { allocatePooled } from '../../../base/bytes.js';
import { encodeMessage } from './binary.js';
import { bytesUnlessZero, isCount, lengthTag, nestedBytes, varintTag, writeField, writeUnlessZero } from './fields.js';
import type { MessageInit } from './schema.js';

type Header = MessageInit<'ResponseHeader'>;

const headerTag = lengthTag(1);
const revisionTag = varintTag(3);
const termTag = varintTag(4);

/** The ids in the last header and their encoding. They are the same in all responses of a node. */
let lastIds: { readonly header: Header; readonly bytes: Uint8Array } | undefined;

/**
 * Returns a buffer with `prefixBytes` zeros, the header, and `bodyBytes` uninitialized bytes that the caller must
 * fill. Returns `undefined` if the header needs the general encoder.
 */
export function tryBeginResponse(
  header: Header | undefined,
  prefixBytes: number,
  bodyBytes: number,
): Buffer | undefined {
  if (header === undefined) return undefined;
  const { revision = 0, raft_term = 0 } = header;
  if (!isCount(revision) || !isCount(raft_term)) return undefined;
  const ids = encodeIds(header);
  const headerBytes = ids.length + bytesUnlessZero(revision) + bytesUnlessZero(raft_term);
  const target = allocatePooled(prefixBytes + nestedBytes(headerBytes) + bodyBytes);
  let at = 0;
  while (at < prefixBytes) target[at++] = 0;
  at = writeField(target, at, headerTag, headerBytes);
  target.set(ids, at);
  at = writeUnlessZero(target, at + ids.length, revisionTag, revision);
  writeUnlessZero(target, at, termTag, raft_term);
  return target;
}

function encodeIds({ cluster_id, member_id }: Header): Uint8Array {
  if (lastIds === undefined || lastIds.header.cluster_id !== cluster_id || lastIds.header.member_id !== member_id) {
    const header = { cluster_id, member_id };
    lastIds = { header, bytes: encodeMessage('ResponseHeader', header) };
  }
  return lastIds.bytes;
}
