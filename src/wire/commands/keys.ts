// Codecs for put, delete and deleteRange, used both as operations and as transaction steps.

import { writeByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import {
  kvLimits,
  type Condition,
  type DeleteOperation,
  type DeleteRangeOperation,
  type LeaseId,
  type PutOperation,
} from '../../kv/commands.js';
import { fieldLimits } from '../limits.js';
import {
  addFeature,
  checkAvailable,
  checkUint,
  throwMalformed,
  readText,
  readUint,
  uintBytes,
  writeUint,
  type OperationCodec,
  type CommandFeatures,
} from './layout.js';

type KeyOperation = PutOperation | DeleteOperation | DeleteRangeOperation;

/** Flag: a condition follows, which is the key's expected revision. */
export const conditionFlag = 1;
/** Flag of a put: a lease id follows the condition. */
export const leaseFlag = 2;
/** Flags of a put: the key keeps its value, or its lease. */
const keepValueFlag = 4;
const keepLeaseFlag = 8;
const keepValueOrLeaseFlags = keepValueFlag | keepLeaseFlag;
/** Flag of a range: it has an end key. */
export const endKeyFlag = 1;
/** Flag of a range delete: the bulk limits apply. */
const bulkDeleteFlag = 2;

export const keyCodecs: {
  readonly [K in KeyOperation['kind']]: OperationCodec<Extract<KeyOperation, { readonly kind: K }>>;
} = {
  // u16 length of the key, u32 length of the value, key, value
  put: {
    number: 1,
    flags: ({ condition, leaseId, keepValue, keepLease }) =>
      (condition === undefined ? 0 : conditionFlag) |
      (leaseId === undefined ? 0 : leaseFlag) |
      (keepValue === true ? keepValueFlag : 0) |
      (keepLease === true ? keepLeaseFlag : 0),
    sizeBytes: ({ key, value, condition, leaseId }) =>
      6 + key.length + value.length + conditionBytes(condition) + leaseBytes(leaseId),
    write: (into, at, { key, value, condition, leaseId }) => {
      into.writeUInt16LE(key.length, at);
      into.writeUInt32LE(value.length, at + 2);
      const valueAt = writeByteString(into, at + 6, key);
      into.set(value, valueAt);
      const conditionAt = valueAt + value.length;
      writeCondition(into, conditionAt, condition);
      if (leaseId !== undefined) writeUint(into, conditionAt + conditionBytes(condition), leaseId);
    },
    check: (bytes, at, end, flags, found) => {
      checkAvailable(at, 6, end);
      const keyBytes = bytes.readUInt16LE(at);
      const valueBytes = bytes.readUInt32LE(at + 2);
      checkKey(keyBytes);
      checkValue('value', valueBytes, found);
      if ((flags & keepValueOrLeaseFlags) !== 0) checkKeepFlags(flags, valueBytes, found);
      checkAvailable(at, 6 + keyBytes + valueBytes, end);
      const next = checkCondition(
        bytes,
        at + 6 + keyBytes + valueBytes,
        end,
        flags & ~(leaseFlag | keepValueOrLeaseFlags),
      );
      return checkLease(bytes, next, end, flags, found);
    },
    read: readPut,
  },
  // u16 length of the key, key
  delete: {
    number: 2,
    flags: ({ condition }) => (condition === undefined ? 0 : conditionFlag),
    sizeBytes: ({ key, condition }) => 2 + key.length + conditionBytes(condition),
    write: (into, at, { key, condition }) => {
      into.writeUInt16LE(key.length, at);
      writeCondition(into, writeByteString(into, at + 2, key), condition);
    },
    check: (bytes, at, end, flags) => {
      checkAvailable(at, 2, end);
      const keyBytes = bytes.readUInt16LE(at);
      checkKey(keyBytes);
      checkAvailable(at, 2 + keyBytes, end);
      return checkCondition(bytes, at + 2 + keyBytes, end, flags);
    },
    read: (bytes, at, flags) => {
      const keyEnd = at + 2 + bytes.readUInt16LE(at);
      const key = readText(bytes, at + 2, keyEnd);
      return flags === 0 ? { kind: 'delete', key } : { kind: 'delete', key, condition: readCondition(bytes, keyEnd) };
    },
  },
  // u16 length of the start, u16 length of the end, start, end
  deleteRange: {
    number: 3,
    flags: ({ end, bulk }) => (end === undefined ? 0 : endKeyFlag) | (bulk === true ? bulkDeleteFlag : 0),
    sizeBytes: ({ start, end }) => 4 + start.length + (end?.length ?? 0),
    write: (into, at, { start, end = '' }) => {
      into.writeUInt16LE(start.length, at);
      into.writeUInt16LE(end.length, at + 2);
      writeByteString(into, writeByteString(into, at + 4, start), end);
    },
    check: (bytes, at, end, flags, found) => {
      if (flags > (endKeyFlag | bulkDeleteFlag)) throwMalformed(`a deleteRange has invalid flags ${flags}`);
      if ((flags & bulkDeleteFlag) !== 0) addFeature(found, 'etcdOption');
      checkAvailable(at, 4, end);
      const startBytes = bytes.readUInt16LE(at);
      const endBytes = bytes.readUInt16LE(at + 2);
      checkLength('start of the range', startBytes, fieldLimits.rangeBoundBytesMax);
      checkLength('end of the range', endBytes, fieldLimits.rangeBoundBytesMax);
      if ((flags & endKeyFlag) === 0 && endBytes > 0) throwMalformed('a range has an end key but no end flag');
      checkAvailable(at, 4 + startBytes + endBytes, end);
      return at + 4 + startBytes + endBytes;
    },
    read: (bytes, at, flags) => {
      const startEnd = at + 4 + bytes.readUInt16LE(at);
      const end =
        (flags & endKeyFlag) === 0 ? undefined : readText(bytes, startEnd, startEnd + bytes.readUInt16LE(at + 2));
      const start = readText(bytes, at + 4, startEnd);
      return (flags & bulkDeleteFlag) === 0
        ? { kind: 'deleteRange', start, end }
        : { kind: 'deleteRange', start, end, bulk: true };
    },
  },
};

function readPut(bytes: Buffer, at: number, flags: number): PutOperation {
  if ((flags & keepValueOrLeaseFlags) !== 0) {
    return {
      ...readPut(bytes, at, flags & ~keepValueOrLeaseFlags),
      ...((flags & keepValueFlag) === 0 ? {} : { keepValue: true }),
      ...((flags & keepLeaseFlag) === 0 ? {} : { keepLease: true }),
    };
  }
  const valueAt = at + 6 + bytes.readUInt16LE(at);
  const valueEnd = valueAt + bytes.readUInt32LE(at + 2);
  const key = readText(bytes, at + 6, valueAt);
  const value = bytes.subarray(valueAt, valueEnd);
  if (flags === 0) return { kind: 'put', key, value };
  const condition = readCondition(bytes, valueEnd);
  if (flags === conditionFlag) return { kind: 'put', key, value, condition };
  if (flags === leaseFlag) return { kind: 'put', key, value, leaseId: readUint(bytes, valueEnd) };
  return { kind: 'put', key, value, condition, leaseId: readUint(bytes, valueEnd + uintBytes) };
}

function checkKeepFlags(flags: number, valueBytes: number, found: CommandFeatures): void {
  if ((flags & keepValueFlag) !== 0 && valueBytes > 0) throwMalformed('a put keeps the value and also has one');
  if ((flags & keepLeaseFlag) !== 0 && (flags & leaseFlag) !== 0)
    throwMalformed('a put keeps the lease and also has one');
  addFeature(found, 'etcdOption');
}

/** Validates the length of a value that may be large. */
export function checkValue(what: string, bytes: number, found: CommandFeatures): void {
  if (bytes <= kvLimits.valueBytesMax) return;
  checkLength(what, bytes, kvLimits.largeValueBytesMax);
  addFeature(found, 'etcdOption');
}

function conditionBytes(condition: Condition | undefined): number {
  return condition === undefined ? 0 : uintBytes;
}

export function leaseBytes(leaseId: LeaseId | undefined): number {
  return leaseId === undefined ? 0 : uintBytes;
}

/** Validates the optional lease id at `at`. Returns the offset after it. */
export function checkLease(bytes: Buffer, at: number, end: number, flags: number, found: CommandFeatures): number {
  if ((flags & leaseFlag) === 0) return at;
  checkAvailable(at, uintBytes, end);
  checkUint(bytes, at, 'leaseId', 1);
  addFeature(found, 'putWithLease');
  return at + uintBytes;
}

function writeCondition(into: Buffer, at: number, condition: Condition | undefined): void {
  if (condition !== undefined) writeUint(into, at, condition.revision);
}

/** Validates the optional condition at `at`. Returns the offset after it. */
function checkCondition(bytes: Buffer, at: number, end: number, flags: number): number {
  if (flags === 0) return at;
  if (flags !== conditionFlag) {
    throw new KvorumError('INVALID_ARGUMENT', 'the condition is not supported by this version');
  }
  checkAvailable(at, uintBytes, end);
  checkUint(bytes, at, 'the revision of a condition');
  return at + uintBytes;
}

function readCondition(bytes: Buffer, at: number): Condition {
  return { kind: 'modRevision', revision: readUint(bytes, at) };
}

export function checkKey(bytes: number): void {
  if (bytes === 0) {
    throw new KvorumError('INVALID_ARGUMENT', 'the key is empty; a key has 1 .. 4096 bytes');
  }
  checkLength('key', bytes, kvLimits.keyBytesMax);
}

export function checkLength(what: string, bytes: number, bytesMax: number): void {
  if (bytes > bytesMax) throw tooLargeError(what, bytes, bytesMax);
}

export function tooLargeError(what: string, bytes: number, bytesMax: number): KvorumError {
  return new KvorumError('TOO_LARGE', `the ${what} has ${bytes} bytes, over the limit of ${bytesMax}; store less`, {
    details: { bytes, bytesMax },
  });
}
