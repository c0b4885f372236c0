// The compact form in which the key index holds the head of a live key. It never leaves the process.
//
// A head is its hash in 8 bytes, and then varints: `modRevision`, `sub` and `valueBytes`. It ends there for a key that
// was written once and has no lease. Otherwise `createRevision`, `version`, `historyLength` and the head links follow,
// and last the lease, if there is one.

import { int32At, putUint32 } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import type { LatestKeyMeta } from '../records/schema.js';
import { headLinkCount, noSkipLinks, type SkipLink } from '../records/skip-list.js';

/** Enough for the largest safe integer in every field, and so for 17 head links. */
export const packedHeadBytesMax = 500;
const hashBytes = 8;

/** Where the next varint begins. Returning it with each value would allocate. */
let readOffset = 0;

/** Writes the head at the start of `target`, and returns its length. */
export function packHead(target: Buffer, head: LatestKeyMeta): number {
  const { modRevision, createRevision, version, historyLength, leaseId } = head;
  putUint32(target, head.hashHigh, 0);
  putUint32(target, head.hashLow, 4);
  let at = writeVarint(target, hashBytes, modRevision);
  at = writeVarint(target, at, head.sub);
  at = writeVarint(target, at, head.valueBytes);
  if (createRevision === modRevision && version === 1 && historyLength === 1 && leaseId === 0) return at;
  at = writeVarint(target, at, createRevision);
  at = writeVarint(target, at, version);
  at = writeVarint(target, at, historyLength);
  for (const link of head.headLinks) {
    at = writeVarint(target, at, link.revision);
    at = writeVarint(target, at, link.sub);
    at = writeVarint(target, at, link.valueBytes);
  }
  return leaseId === 0 ? at : writeVarint(target, at, leaseId);
}

export function unpackHead(source: Buffer, at: number, end: number): LatestKeyMeta {
  readOffset = at + hashBytes;
  const modRevision = readVarint(source);
  const sub = readVarint(source);
  const valueBytes = readVarint(source);
  const isShort = readOffset === end;
  const createRevision = isShort ? modRevision : readVarint(source);
  const version = isShort ? 1 : readVarint(source);
  const historyLength = isShort ? 1 : readVarint(source);
  const headLinks = readLinks(source, headLinkCount(historyLength));
  return {
    deleted: false,
    modRevision,
    sub,
    createRevision,
    version,
    leaseId: readOffset === end ? 0 : readVarint(source),
    valueBytes,
    hashHigh: int32At(source, at),
    hashLow: int32At(source, at + 4),
    historyLength,
    headLinks,
  };
}

/** Like `unpackHead`, for one field and without allocating. */
export function unpackCreateRevision(source: Buffer, at: number, end: number): Revision {
  readOffset = at + hashBytes;
  const modRevision = readVarint(source);
  readVarint(source);
  readVarint(source);
  return readOffset === end ? modRevision : readVarint(source);
}

function readLinks(source: Buffer, count: number): readonly SkipLink[] {
  if (count === 0) return noSkipLinks;
  const links: SkipLink[] = [];
  while (links.length < count)
    links.push({ revision: readVarint(source), sub: readVarint(source), valueBytes: readVarint(source) });
  return links;
}

// Revisions and lease ids exceed 32 bits, so these functions multiply and divide instead of shifting.

function writeVarint(target: Buffer, offset: number, value: number): number {
  let at = offset;
  let left = value;
  while (left > 0x7f) {
    target[at++] = (left & 0x7f) | 0x80;
    left = Math.floor(left / 0x80);
  }
  target[at] = left;
  return at + 1;
}

function readVarint(source: Buffer): number {
  let byte = source[readOffset++] as number;
  let value = byte & 0x7f;
  for (let weight = 0x80; byte > 0x7f; weight *= 0x80) {
    byte = source[readOffset++] as number;
    value += (byte & 0x7f) * weight;
  }
  return value;
}
