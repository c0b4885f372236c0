// Decodes the store records of the first release (store format 2), so that its data can be migrated.
// All numbers are big endian, and every record's checksum is verified.

import { uint64At, type ByteString } from '../base/bytes.js';
import { KvorumError } from '../base/errors.js';
import { Hash64 } from '../base/hash.js';
import type { SavedVersion } from '../kv/backup/types.js';
import { hashDeletion, formatHashHex, hashRecord } from '../kv/state-hash.js';
import type { LegacySession } from './sessions.js';

export interface LegacyAppliedState {
  readonly index: number;
  readonly term: number;
  readonly contentHash: string;
  readonly revision: number;
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
}

export const appliedKey: ByteString = 'M/applied';
export const historyRange = { start: 'V/', end: 'V0' } as const;
export const sessionRange = { start: 'S/', end: 'S0' } as const;

const storeFormatVersion = 2;
const checksumBytes = 4;

/** u32 format, u64 index, u64 term, u64 state hash, u64 content hash, u64 revision, u64 and u64 times. */
export function decodeApplied(record: Buffer): LegacyAppliedState {
  if (record.length !== 64 || !hasValidChecksum(record)) throw corruptRecordError(appliedKey);
  const format = record.readUInt32BE(0);
  if (format !== storeFormatVersion) {
    throw new KvorumError(
      'FORMAT',
      `the store's records have layout ${format}, but those of the first release (data format 1) have layout ${storeFormatVersion}; only that release's data can be migrated`,
    );
  }
  return {
    index: uint64At(record, 4),
    term: uint64At(record, 12),
    contentHash: formatHashHex(record.readUInt32BE(28), record.readUInt32BE(32)),
    revision: uint64At(record, 36),
    clusterTimeMs: uint64At(record, 44),
    wallTimeMs: uint64At(record, 52),
  };
}

/**
 * Key: `V/`, u64 revision, u32 sub. Record: u8 kind (1: put, 2: deletion), u64 previous revision, u32 previous
 * sub, u64 createRevision, u64 version, u64 leaseId (always 0), u16 key length, u32 check, key, value.
 */
export function decodeVersion(storeKey: Buffer, record: Buffer): SavedVersion {
  if (storeKey.length !== 14 || record.length < 43) throw corruptRecordError(storeKey.toString('latin1'));
  const [revision, sub] = [uint64At(storeKey, 2), storeKey.readUInt32BE(10)];
  const valueAt = 43 + record.readUInt16BE(37);
  const key = record.toString('latin1', 43, valueAt);
  const value = record.subarray(valueAt);
  const deleted = record[0] === 2;
  const [createRevision, version] = [uint64At(record, 13), uint64At(record, 21)];
  const [high, low] = deleted
    ? hashDeletion(key, revision)
    : hashRecord(key, value, createRevision, revision, version, 0);
  const check = new Hash64(high, low)
    .addNumber(uint64At(record, 1))
    .addNumber(record.readUInt32BE(9))
    .addNumber(deleted ? -key.length - 1 : key.length);
  if (check.toWords()[1] !== record.readUInt32BE(39)) throw corruptRecordError(`V/${revision}.${sub}`);
  return { revision, sub, key, deleted, value, createRevision, version, leaseId: 0 };
}

/**
 * u64 created, u64 deadline, u64 acknowledgedThrough, u8 closed, u32 count, then 15 bytes per outcome, which
 * begin with its sequence as a u16 above acknowledgedThrough.
 */
export function decodeSession(storeKey: ByteString, record: Buffer): LegacySession {
  if (record.length < 29 + checksumBytes || !hasValidChecksum(record)) throw corruptRecordError(storeKey);
  const acknowledgedThrough = uint64At(record, 16);
  const executedSequences = new Set<number>();
  for (let at = 29; at < record.length - checksumBytes; at += 15) {
    executedSequences.add(acknowledgedThrough + record.readUInt16BE(at));
  }
  return {
    createdMs: uint64At(record, 0),
    deadlineMs: uint64At(record, 8),
    acknowledgedThrough,
    isClosed: record[24] === 1,
    executedSequences,
  };
}

function hasValidChecksum(record: Buffer): boolean {
  const end = record.length - checksumBytes;
  return record.readUInt32BE(end) === new Hash64().addBytes(record.subarray(0, end)).toWords()[1];
}

function corruptRecordError(name: ByteString): KvorumError {
  return new KvorumError('CORRUPT', `the record ${JSON.stringify(name)} does not match its checksum`);
}
