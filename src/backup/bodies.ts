// Encodes and validates the bodies of the backup frames that follow the header. It must never return a key
// version that a store could not hold. All numbers are big-endian.
//
//   versions  0  8  revision        repeated until the end of the frame
//             8  4  sub             position among the revision's writes, from 0
//            12  1  kind            1: written, 2: deleted
//            13  2  key length in bytes
//            15     key
//            then, if written: u64 createRevision, u64 version, u64 leaseId, u32 length, value
//   times     u64 revision, u64 clusterTimeMs, u64 wallTimeMs, u64 supersededBytes, repeated
//   end       u64 versions, u64 deletions, u64 revision times, u64 bytes of keys and values

import { uint64At, writeByteString, putUint64, putUint32 } from '../base/bytes.js';
import { kvLimits } from '../kv/commands.js';
import type { HistoryPosition } from '../kv/records/schema.js';
import type { SavedVersion } from '../kv/backup/types.js';
import type { RevisionTime } from '../kv/tables/revision-times.js';

/** Counts of everything in a backup. */
export interface BackupTotals {
  /** Written versions, including superseded ones. */
  readonly versions: number;
  readonly deletions: number;
  readonly revisionTimes: number;
  /** Total size of keys and values. */
  readonly bytes: number;
}

export const zeroTotals: BackupTotals = { versions: 0, deletions: 0, revisionTimes: 0, bytes: 0 };

/** The totals in the unit of the header's `estimatedBytes`. */
export function estimatedBytesOf({ versions, deletions, bytes }: BackupTotals): number {
  return bytes + 64 * (versions + deletions);
}

const putVersionTag = 1;
const deleteVersionTag = 2;
const versionHeaderBytes = 15;
const putFieldsBytes = 28;
const revisionTimeBytes = 32;
const totalsBytes = 32;
const emptyBytes = new Uint8Array(0);

export function versionBytes({ key, deleted: isDeleted, value }: SavedVersion): number {
  return versionHeaderBytes + key.length + (isDeleted ? 0 : putFieldsBytes + value.length);
}

export function versionsBodyBytes(versions: readonly SavedVersion[]): number {
  return versions.reduce((bytes, version) => bytes + versionBytes(version), 0);
}

export function encodeVersions(
  versions: readonly SavedVersion[],
  body: Buffer = Buffer.allocUnsafe(versionsBodyBytes(versions)),
): Uint8Array {
  let at = 0;
  for (const version of versions) at = writeVersion(body, at, version);
  return body;
}

function writeVersion(body: Buffer, at: number, version: SavedVersion): number {
  const { revision, sub, key, value } = version;
  putUint64(body, revision, at);
  putUint32(body, sub, at + 8);
  body[at + 12] = version.deleted ? deleteVersionTag : putVersionTag;
  body.writeUInt16BE(key.length, at + 13);
  const next = writeByteString(body, at + versionHeaderBytes, key);
  if (version.deleted) return next;
  putUint64(body, version.createRevision, next);
  putUint64(body, version.version, next + 8);
  putUint64(body, version.leaseId, next + 16);
  putUint32(body, value.length, next + 24);
  body.set(value, next + putFieldsBytes);
  return next + putFieldsBytes + value.length;
}

/** Progress through the versions of a backup. */
export interface VersionCheckProgress {
  /** History position of the last version read. */
  readonly position: HistoryPosition;
  readonly totals: BackupTotals;
}

/**
 * Checks that the body holds only complete versions, in order after `before` and not above `revisionMax`.
 * Returns the new progress, or a description of the problem.
 */
export function checkVersions(
  body: Buffer,
  before: VersionCheckProgress,
  revisionMax: number,
  valueBytesMax: number,
): VersionCheckProgress | string {
  let { revision: last, sub: lastSub } = before.position;
  let { versions, deletions, bytes } = before.totals;
  for (let at = 0; at < body.length;) {
    const end = findVersionEnd(body, at, valueBytesMax);
    if (typeof end === 'string') return end;
    const revision = uint64At(body, at);
    const sub = body.readUInt32BE(at + 8);
    const follows = revision > last || (revision === last && sub > lastSub);
    if (!follows || revision > revisionMax)
      return `version ${revision}.${sub} is out of order: it comes after ${last}.${lastSub}`;
    const isDeleted = body[at + 12] === deleteVersionTag;
    if (isDeleted) deletions++;
    else versions++;
    bytes += end - at - versionHeaderBytes - (isDeleted ? 0 : putFieldsBytes);
    last = revision;
    lastSub = sub;
    at = end;
  }
  return {
    position: { revision: last, sub: lastSub },
    totals: { ...before.totals, versions, deletions, bytes },
  };
}

function findVersionEnd(body: Buffer, at: number, valueBytesMax: number): number | string {
  if (at + versionHeaderBytes > body.length) return 'the frame ends inside a version';
  const kind = body[at + 12];
  const keyBytes = body.readUInt16BE(at + 13);
  const next = at + versionHeaderBytes + keyBytes;
  if (kind !== putVersionTag && kind !== deleteVersionTag) return `a key version has the unknown kind ${kind}`;
  if (keyBytes > kvLimits.keyBytesMax) return `a key of ${keyBytes} bytes is over the limit`;
  if (next + (kind === putVersionTag ? putFieldsBytes : 0) > body.length) return 'the frame ends inside a key';
  if (kind === deleteVersionTag) return next;
  const valueBytes = body.readUInt32BE(next + 24);
  if (valueBytes > valueBytesMax) return `a value of ${valueBytes} bytes is over the limit`;
  const end = next + putFieldsBytes + valueBytes;
  return end > body.length ? 'the frame ends inside a value' : end;
}

/** Decodes a body that passed `checkVersions`. The values are views into it. */
export function decodeVersions(body: Buffer): SavedVersion[] {
  const versions: SavedVersion[] = [];
  for (let at = 0; at < body.length;) {
    const version = readVersion(body, at);
    versions.push(version);
    at += versionBytes(version);
  }
  return versions;
}

function readVersion(body: Buffer, at: number): SavedVersion {
  const revision = uint64At(body, at);
  const sub = body.readUInt32BE(at + 8);
  const next = at + versionHeaderBytes + body.readUInt16BE(at + 13);
  const key = body.toString('latin1', at + versionHeaderBytes, next);
  if (body[at + 12] === deleteVersionTag) {
    return { revision, sub, key, deleted: true, value: emptyBytes, createRevision: 0, version: 0, leaseId: 0 };
  }
  const end = next + putFieldsBytes + body.readUInt32BE(next + 24);
  // Avoid object spread here: it is ten times slower than listing the fields, and this function runs for
  // every key version.
  return {
    revision,
    sub,
    key,
    deleted: false,
    value: body.subarray(next + putFieldsBytes, end),
    createRevision: uint64At(body, next),
    version: uint64At(body, next + 8),
    leaseId: uint64At(body, next + 16),
  };
}

export function encodeRevisionTimes(revisionTimes: readonly RevisionTime[]): Uint8Array {
  const body = Buffer.allocUnsafe(revisionTimeBytes * revisionTimes.length);
  for (const [at, revisionTime] of revisionTimes.entries()) {
    putUint64(body, revisionTime.revision, revisionTimeBytes * at);
    putUint64(body, revisionTime.clusterTimeMs, revisionTimeBytes * at + 8);
    putUint64(body, revisionTime.wallTimeMs, revisionTimeBytes * at + 16);
    putUint64(body, revisionTime.supersededBytes, revisionTimeBytes * at + 24);
  }
  return body;
}

export function decodeRevisionTimes(body: Buffer): RevisionTime[] | string {
  if (body.length % revisionTimeBytes !== 0) return 'the frame ends inside a revision timestamp';
  return Array.from({ length: body.length / revisionTimeBytes }, (_, at) => ({
    revision: uint64At(body, revisionTimeBytes * at),
    clusterTimeMs: uint64At(body, revisionTimeBytes * at + 8),
    wallTimeMs: uint64At(body, revisionTimeBytes * at + 16),
    supersededBytes: uint64At(body, revisionTimeBytes * at + 24),
  }));
}

export function encodeTotals({ versions, deletions, revisionTimes, bytes }: BackupTotals): Uint8Array {
  const body = Buffer.allocUnsafe(totalsBytes);
  for (const [at, total] of [versions, deletions, revisionTimes, bytes].entries()) putUint64(body, total, 8 * at);
  return body;
}

export function decodeTotals(body: Buffer): BackupTotals | string {
  if (body.length !== totalsBytes) return `the end frame has ${body.length} bytes, not ${totalsBytes}`;
  const [versions = 0, deletions = 0, revisionTimes = 0, bytes = 0] = [0, 8, 16, 24].map((at) => uint64At(body, at));
  return { versions, deletions, revisionTimes, bytes };
}

/** Returns `totals` with `versions` counted in. */
export function addVersionsToTotals(totals: BackupTotals, versions: readonly SavedVersion[]): BackupTotals {
  let { deletions, bytes } = totals;
  for (const { deleted: isDeleted, key, value } of versions) {
    if (isDeleted) deletions++;
    bytes += key.length + value.length;
  }
  const count = totals.versions + totals.deletions + versions.length;
  return { ...totals, versions: count - deletions, deletions, bytes };
}
