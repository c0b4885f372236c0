// The codec for transactions. A step is encoded like a standalone operation, including its number and flags.
// Read-only steps take their numbers from the same sequence.
//
//   transaction:  u16 compares, u16 success steps, u16 failure steps, then all of them in this order
//   compare:      u8 number, u8 flags, u16 start length, u16 end length, start, end; then a u64
//                 number, or a u32 length and the value. A single key is a start without the span flag.
//   get:          u16 key length, key
//   range:        u64 limit, u16 start length, u16 end length, start, end
//   mutate:       like a put; the flags select the mutation, and the value is the operand; then, with flag 128,
//                 a u64 leaseId; with flag 32, an i64 min; with flag 64, an i64 max
//   putStamped:   like a put, with the prefix as its key
//   readable:     u64 revision

import { asBuffer, writeByteString, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { namesByCode } from '../../base/enum-codes.js';
import {
  counterMax,
  kvLimits,
  type Compare,
  type KeySpan,
  type MutateStep,
  type CompareOperator,
  type TransactionOperation,
  type TransactionStep,
} from '../../kv/commands.js';
import { stepLevels } from '../../kv/format-level.js';
import { fieldLimits } from '../limits.js';
import {
  checkKey,
  checkLease,
  checkLength,
  checkValue,
  conditionFlag,
  endKeyFlag,
  leaseFlag,
  keyCodecs,
  leaseBytes,
} from './keys.js';
import {
  addFeature,
  kindsByNumber,
  checkAvailable,
  checkUint,
  throwMalformed,
  newCommandFeatures,
  readText,
  readUint,
  uintBytes,
  writeUint,
  type OperationCodec,
  type CommandFeatures,
} from './layout.js';

const compareAndStepCountsBytes = 6;
/** The number and flags of a compare or a step. */
const headerBytes = 2;

const compareNumbers: Readonly<Record<Compare['kind'], number>> = {
  version: 1,
  createRevision: 2,
  modRevision: 3,
  leaseId: 4,
  value: 5,
  unchanged: 6,
};
const compareKinds = namesByCode(compareNumbers);
/** In the two lowest bits of a compare's flags. */
const operatorNumbers: Readonly<Record<CompareOperator, number>> = { '=': 0, '!=': 1, '<': 2, '>': 3 };
const operatorsByNumber = namesByCode(operatorNumbers);
const compareOperatorMask = 3;
const spanFlag = 4;
const spanEndFlag = 8;

const reverseFlag = 2;
const keysOnlyFlag = 4;

/** The flags of a mutate. */
const mutationNumbers: Readonly<Record<MutateStep['how'], number>> = {
  increment: 0,
  min: 1,
  max: 2,
  append: 3,
};
const mutationsByNumber = namesByCode(mutationNumbers);
const minFlag = 32;
const maxFlag = 64;
const mutationLeaseFlag = 128;
const boundBytes = 8;

type Step<K extends TransactionStep['kind']> = Extract<TransactionStep, { readonly kind: K }>;
type StepCodec<S extends TransactionStep> = Omit<OperationCodec<S>, 'check'> & {
  check(bytes: Buffer, at: number, end: number, flags: number, found: CommandFeatures, depth: number): number;
};

const stepCodecs: { readonly [K in TransactionStep['kind']]: StepCodec<Step<K>> } = {
  put: { ...keyCodecs.put, check: withoutCondition(keyCodecs.put) },
  delete: { ...keyCodecs.delete, check: withoutCondition(keyCodecs.delete) },
  deleteRange: {
    ...keyCodecs.deleteRange,
    check: (bytes, at, end, flags, found) => {
      countRangeAgainstLimit(found);
      return keyCodecs.deleteRange.check(bytes, at, end, flags, found);
    },
  },
  get: {
    number: 6,
    flags: () => 0,
    sizeBytes: ({ key }) => 2 + key.length,
    write: (into, at, { key }) => {
      into.writeUInt16LE(key.length, at);
      writeByteString(into, at + 2, key);
    },
    check: (bytes, at, end, flags) => {
      if (flags !== 0) throwMalformed(`a get has invalid flags ${flags}`);
      checkAvailable(at, 2, end);
      const keyBytes = bytes.readUInt16LE(at);
      checkKey(keyBytes);
      checkAvailable(at, 2 + keyBytes, end);
      return at + 2 + keyBytes;
    },
    read: (bytes, at) => ({ kind: 'get', key: readText(bytes, at + 2, at + 2 + bytes.readUInt16LE(at)) }),
  },
  range: {
    number: 7,
    flags: ({ end, reverse, keysOnly }) =>
      (end === undefined ? 0 : endKeyFlag) | (reverse ? reverseFlag : 0) | (keysOnly ? keysOnlyFlag : 0),
    sizeBytes: ({ start, end = '' }) => 4 + uintBytes + start.length + end.length,
    write: (into, at, { start, end = '', limit }) => {
      writeUint(into, at, limit);
      writeSpan(into, at + uintBytes, start, end);
    },
    check: (bytes, at, end, flags, found) => {
      if (flags > (endKeyFlag | reverseFlag | keysOnlyFlag)) throwMalformed(`a range has invalid flags ${flags}`);
      countRangeAgainstLimit(found);
      checkAvailable(at, uintBytes, end);
      checkUint(bytes, at, 'limit', 1);
      return checkSpan(bytes, at + uintBytes, end, (flags & endKeyFlag) !== 0);
    },
    read: (bytes, at, flags) => ({
      kind: 'range',
      ...readSpan(bytes, at + uintBytes, (flags & endKeyFlag) !== 0),
      limit: readUint(bytes, at),
      reverse: (flags & reverseFlag) !== 0,
      keysOnly: (flags & keysOnlyFlag) !== 0,
    }),
  },
  mutate: {
    number: 9,
    flags: ({ how, leaseId, min, max }) =>
      mutationNumbers[how] |
      (leaseId === undefined ? 0 : mutationLeaseFlag) |
      (min === undefined ? 0 : minFlag) |
      (max === undefined ? 0 : maxFlag),
    sizeBytes: mutateStepBytes,
    write: writeMutateStep,
    check: checkMutateStep,
    read: readMutateStep,
  },
  putStamped: {
    number: 10,
    flags: ({ leaseId }) => (leaseId === undefined ? 0 : leaseFlag),
    sizeBytes: ({ prefix, value, leaseId }) => keyValueBytes(prefix, value) + leaseBytes(leaseId),
    write: (into, at, { prefix, value, leaseId }) => {
      writeKeyValue(into, at, prefix, value);
      if (leaseId !== undefined) writeUint(into, at + keyValueBytes(prefix, value), leaseId);
    },
    check: (bytes, at, end, flags, found) => {
      if ((flags & ~leaseFlag) !== 0) throwMalformed(`a putStamped has invalid flags ${flags}`);
      const next = checkKeyValue(bytes, at, end, 0, kvLimits.keyBytesMax - kvLimits.stampBytes);
      return checkLease(bytes, next, end, flags, found);
    },
    read: (bytes, at, flags) => {
      const [prefix, value] = readKeyValue(bytes, at);
      if (flags === 0) return { kind: 'putStamped', prefix, value };
      return {
        kind: 'putStamped',
        prefix,
        value,
        leaseId: readUint(bytes, at + keyValueBytes(prefix, value)),
      };
    },
  },
  readable: {
    number: 31,
    flags: () => 0,
    sizeBytes: () => uintBytes,
    write: (into, at, { revision }) => writeUint(into, at, revision),
    check: (bytes, at, end, flags) => {
      if (flags !== 0) throwMalformed(`a readable has invalid flags ${flags}`);
      checkAvailable(at, uintBytes, end);
      checkUint(bytes, at, 'revision', 1);
      return at + uintBytes;
    },
    read: (bytes, at) => ({ kind: 'readable', revision: readUint(bytes, at) }),
  },
  transaction: {
    number: 5,
    flags: () => 0,
    sizeBytes: transactionBytes,
    write: writeTransaction,
    check: checkTransaction,
    read: (bytes, at) => readTransaction(bytes, at).transaction,
  },
};
const stepKinds = kindsByNumber(stepCodecs);

export const transactionCodec: OperationCodec<TransactionOperation> = {
  ...stepCodecs.transaction,
  check: (bytes, at, end, flags, found) => checkTransaction(bytes, at, end, flags, found, 1),
};

/** Encodes a read-only transaction, which is sent without a command header. */
export function encodeTransaction(transaction: TransactionOperation): Uint8Array {
  const bytes = Buffer.allocUnsafe(transactionBytes(transaction));
  writeTransaction(bytes, 0, transaction);
  return bytes;
}

/** Throws as `decodeCommand`. Values are views into `bytes`. */
export function decodeTransaction(bytes: Uint8Array): TransactionOperation {
  const buffer = asBuffer(bytes);
  const end = transactionCodec.check(buffer, 0, buffer.length, 0, newCommandFeatures());
  if (end !== buffer.length) throwMalformed(`the transaction has ${buffer.length - end} unexpected trailing bytes`);
  return readTransaction(buffer, 0).transaction;
}

/** Throws `PROTOCOL` if the flags name no mutation. */
function readMutation(flags: number): MutateStep['how'] {
  return (
    mutationsByNumber[flags & ~(minFlag | maxFlag | mutationLeaseFlag)] ??
    throwMalformed(`a mutate has invalid flags ${flags}`)
  );
}

function writeMutateStep(into: Buffer, at: number, { key, operand, leaseId, min, max }: MutateStep): void {
  writeKeyValue(into, at, key, operand);
  let next = at + keyValueBytes(key, operand);
  if (leaseId !== undefined) writeUint(into, next, leaseId);
  next += leaseBytes(leaseId);
  if (min !== undefined) next = into.writeBigInt64LE(min, next);
  if (max !== undefined) into.writeBigInt64LE(max, next);
}

function checkMutateStep(bytes: Buffer, at: number, end: number, flags: number, found: CommandFeatures): number {
  const how = readMutation(flags);
  let next = checkKeyValue(bytes, at, end, 1, kvLimits.keyBytesMax);
  if ((flags & mutationLeaseFlag) !== 0) {
    addFeature(found, 'ttlLease');
    next = checkLease(bytes, next, end, leaseFlag, found);
  }
  if ((flags & (minFlag | maxFlag)) === 0) return next;
  if (how !== 'increment') throwMalformed(`a mutate has invalid flags ${flags}`);
  addFeature(found, 'boundedIncrement');
  if ((flags & minFlag) !== 0) next = checkBound(bytes, next, end);
  return (flags & maxFlag) === 0 ? next : checkBound(bytes, next, end);
}

function checkBound(bytes: Buffer, at: number, end: number): number {
  checkAvailable(at, boundBytes, end);
  const bound = bytes.readBigInt64LE(at);
  if (bound > counterMax || bound < -counterMax) throwMalformed(`the bound ${bound} has more than 18 digits`);
  return at + boundBytes;
}

function readMutateStep(bytes: Buffer, at: number, flags: number): MutateStep {
  const [key, operand] = readKeyValue(bytes, at);
  let step: MutateStep = { kind: 'mutate', key, how: readMutation(flags), operand };
  // Each optional field begins where the fields before it end.
  if ((flags & mutationLeaseFlag) !== 0) step = { ...step, leaseId: readUint(bytes, at + mutateStepBytes(step)) };
  if ((flags & minFlag) !== 0) step = { ...step, min: bytes.readBigInt64LE(at + mutateStepBytes(step)) };
  if ((flags & maxFlag) !== 0) step = { ...step, max: bytes.readBigInt64LE(at + mutateStepBytes(step)) };
  return step;
}

function mutateStepBytes({ key, operand, leaseId, min, max }: MutateStep): number {
  const boundsBytes = (min === undefined ? 0 : boundBytes) + (max === undefined ? 0 : boundBytes);
  return keyValueBytes(key, operand) + leaseBytes(leaseId) + boundsBytes;
}

function getStepCodec(kind: TransactionStep['kind']): StepCodec<TransactionStep> {
  return stepCodecs[kind] as StepCodec<TransactionStep>;
}

// ---- transactions

/** The encoded size of the transaction. */
export function transactionBytes({ compare, success, failure }: TransactionOperation): number {
  let bytes = compareAndStepCountsBytes;
  for (const one of compare) bytes += encodedCompareSizeBytes(one);
  for (const steps of [success, failure]) {
    for (const step of steps) bytes += headerBytes + getStepCodec(step.kind).sizeBytes(step);
  }
  return bytes;
}

function writeTransaction(into: Buffer, at: number, transaction: TransactionOperation): void {
  const { compare, success, failure } = transaction;
  into.writeUInt16LE(compare.length, at);
  into.writeUInt16LE(success.length, at + 2);
  into.writeUInt16LE(failure.length, at + 4);
  let next = at + compareAndStepCountsBytes;
  for (const one of compare) {
    writeCompare(into, next, one);
    next += encodedCompareSizeBytes(one);
  }
  for (const steps of [success, failure]) {
    for (const step of steps) {
      const codec = getStepCodec(step.kind);
      into[next] = codec.number;
      into[next + 1] = codec.flags(step);
      codec.write(into, next + headerBytes, step);
      next += headerBytes + codec.sizeBytes(step);
    }
  }
}

/** Throws `TOO_LARGE` if a count exceeds its per-command limit, and otherwise like `checkCommand`. */
function checkTransaction(
  bytes: Buffer,
  at: number,
  end: number,
  flags: number,
  found: CommandFeatures,
  depth: number,
): number {
  const { transactionOperationsMax, transactionsMax, transactionDepthMax } = kvLimits;
  if (flags !== 0) throwMalformed(`a transaction has invalid flags ${flags}`);
  checkCount('transactions', ++found.transactionCount, transactionsMax);
  checkCount('levels of nesting', depth, transactionDepthMax);
  checkAvailable(at, compareAndStepCountsBytes, end);
  const compares = bytes.readUInt16LE(at);
  const steps = bytes.readUInt16LE(at + 2) + bytes.readUInt16LE(at + 4);
  found.operationCount += compares + steps;
  checkCount('compares and steps', found.operationCount, transactionOperationsMax);
  let next = at + compareAndStepCountsBytes;
  for (let i = 0; i < compares; i++) next = checkCompare(bytes, next, end, found);
  for (let i = 0; i < steps; i++) {
    checkAvailable(next, headerBytes, end);
    const kind = stepKinds[bytes[next] as number];
    if (kind === undefined) throwMalformed(`unknown transaction step code ${bytes[next]}`);
    const stepFlags = bytes[next + 1] as number;
    next = getStepCodec(kind).check(bytes, next + headerBytes, end, stepFlags, found, depth + 1);
    const feature = stepLevels[kind === 'mutate' ? readMutation(stepFlags) : kind];
    if (feature !== 'transaction') addFeature(found, feature);
  }
  return next;
}

function readTransaction(
  bytes: Buffer,
  at: number,
): { readonly transaction: TransactionOperation; readonly end: number } {
  let next = at + compareAndStepCountsBytes;
  const compare: Compare[] = [];
  for (let left = bytes.readUInt16LE(at); left > 0; left--) {
    const one = readCompare(bytes, next);
    compare.push(one);
    next += encodedCompareSizeBytes(one);
  }
  const readSteps = (count: number): TransactionStep[] => {
    const steps: TransactionStep[] = [];
    for (let left = count; left > 0; left--) {
      const codec = getStepCodec(stepKinds[bytes[next] as number] as TransactionStep['kind']);
      if (codec.number === stepCodecs.transaction.number) {
        const { transaction, end } = readTransaction(bytes, next + headerBytes);
        steps.push(transaction);
        next = end;
      } else {
        const step = codec.read(bytes, next + headerBytes, bytes[next + 1] as number);
        steps.push(step);
        next += headerBytes + codec.sizeBytes(step);
      }
    }
    return steps;
  };
  const success = readSteps(bytes.readUInt16LE(at + 2));
  const failure = readSteps(bytes.readUInt16LE(at + 4));
  return { transaction: { kind: 'transaction', compare, success, failure }, end: next };
}

// ---- compares

function encodedCompareSizeBytes(compare: Compare): number {
  const { start, end = '' } = toSpan(compare.of);
  const operand = compare.kind === 'value' ? 4 + compare.value.length : uintBytes;
  return headerBytes + 4 + start.length + end.length + operand;
}

function writeCompare(into: Buffer, at: number, compare: Compare): void {
  const { of } = compare;
  const { start, end } = toSpan(of);
  const ofWhat = typeof of === 'string' ? 0 : spanFlag | (end === undefined ? 0 : spanEndFlag);
  into[at] = compareNumbers[compare.kind];
  into[at + 1] = ofWhat | (compare.kind === 'unchanged' ? 0 : operatorNumbers[compare.relation]);
  const operandAt = writeSpan(into, at + headerBytes, start, end ?? '');
  if (compare.kind === 'value') {
    into.writeUInt32LE(compare.value.length, operandAt);
    into.set(compare.value, operandAt + 4);
  } else {
    writeUint(into, operandAt, compare.kind === 'unchanged' ? compare.since : compare.number);
  }
}

function checkCompare(bytes: Buffer, at: number, end: number, found: CommandFeatures): number {
  checkAvailable(at, headerBytes, end);
  const kind = compareKinds[bytes[at] as number];
  if (kind === undefined) throwMalformed(`unknown transaction compare code ${bytes[at]}`);
  const flags = bytes[at + 1] as number;
  const isSpan = (flags & spanFlag) !== 0;
  const isKnown = flags <= (compareOperatorMask | spanFlag | spanEndFlag) && (isSpan || flags < spanEndFlag);
  if (!isKnown || (kind === 'unchanged' && (!isSpan || (flags & compareOperatorMask) !== 0))) {
    throwMalformed(`a compare of ${kind} has invalid flags ${flags}`);
  }
  if (isSpan) countRangeAgainstLimit(found);
  const operandAt = checkSpan(bytes, at + headerBytes, end, (flags & spanEndFlag) !== 0);
  if (!isSpan) checkKey(bytes.readUInt16LE(at + headerBytes));
  if (kind !== 'value') {
    checkAvailable(operandAt, uintBytes, end);
    checkUint(bytes, operandAt, `the operand of a ${kind} compare`);
    return operandAt + uintBytes;
  }
  checkAvailable(operandAt, 4, end);
  const valueBytes = bytes.readUInt32LE(operandAt);
  checkValue('value compared', valueBytes, found);
  checkAvailable(operandAt, 4 + valueBytes, end);
  return operandAt + 4 + valueBytes;
}

function readCompare(bytes: Buffer, at: number): Compare {
  const kind = compareKinds[bytes[at] as number] as Compare['kind'];
  const flags = bytes[at + 1] as number;
  const span = readSpan(bytes, at + headerBytes, (flags & spanEndFlag) !== 0);
  const operandAt = at + headerBytes + 4 + span.start.length + (span.end?.length ?? 0);
  if (kind === 'unchanged') return { kind, of: span, since: readUint(bytes, operandAt) };
  const of = (flags & spanFlag) === 0 ? span.start : span;
  const relation = operatorsByNumber[flags & compareOperatorMask] as CompareOperator;
  if (kind !== 'value') return { kind, of, relation, number: readUint(bytes, operandAt) };
  const valueEnd = operandAt + 4 + bytes.readUInt32LE(operandAt);
  return { kind, of, relation, value: bytes.subarray(operandAt + 4, valueEnd) };
}

// ---- a key and a value

function keyValueBytes(key: ByteString, value: Uint8Array): number {
  return 6 + key.length + value.length;
}

function writeKeyValue(into: Buffer, at: number, key: ByteString, value: Uint8Array): void {
  into.writeUInt16LE(key.length, at);
  into.writeUInt32LE(value.length, at + 2);
  into.set(value, writeByteString(into, at + 6, key));
}

function checkKeyValue(bytes: Buffer, at: number, end: number, keyBytesMin: number, keyBytesMax: number): number {
  checkAvailable(at, 6, end);
  const keyBytes = bytes.readUInt16LE(at);
  const valueBytes = bytes.readUInt32LE(at + 2);
  if (keyBytes < keyBytesMin) checkKey(keyBytes);
  checkLength('key', keyBytes, keyBytesMax);
  checkLength('value', valueBytes, kvLimits.valueBytesMax);
  checkAvailable(at, 6 + keyBytes + valueBytes, end);
  return at + 6 + keyBytes + valueBytes;
}

function readKeyValue(bytes: Buffer, at: number): [key: ByteString, value: Uint8Array] {
  const valueAt = at + 6 + bytes.readUInt16LE(at);
  const valueEnd = valueAt + bytes.readUInt32LE(at + 2);
  return [readText(bytes, at + 6, valueAt), bytes.subarray(valueAt, valueEnd)];
}

// ---- shared by compares and steps

function toSpan(of: ByteString | KeySpan): KeySpan {
  return typeof of === 'string' ? { start: of, end: undefined } : of;
}

/** Returns the offset after the span. */
function writeSpan(into: Buffer, at: number, start: ByteString, end: ByteString): number {
  into.writeUInt16LE(start.length, at);
  into.writeUInt16LE(end.length, at + 2);
  return writeByteString(into, writeByteString(into, at + 4, start), end);
}

function checkSpan(bytes: Buffer, at: number, end: number, withEnd: boolean): number {
  checkAvailable(at, 4, end);
  const startBytes = bytes.readUInt16LE(at);
  const endBytes = bytes.readUInt16LE(at + 2);
  checkLength('start of the range', startBytes, fieldLimits.rangeBoundBytesMax);
  checkLength('end of the range', endBytes, fieldLimits.rangeBoundBytesMax);
  if (!withEnd && endBytes > 0) throwMalformed('a range has an end key but no end flag');
  checkAvailable(at, 4 + startBytes + endBytes, end);
  return at + 4 + startBytes + endBytes;
}

function readSpan(bytes: Buffer, at: number, withEnd: boolean): KeySpan {
  const startEnd = at + 4 + bytes.readUInt16LE(at);
  const start = readText(bytes, at + 4, startEnd);
  return {
    start,
    end: withEnd ? readText(bytes, startEnd, startEnd + bytes.readUInt16LE(at + 2)) : undefined,
  };
}

function withoutCondition<S extends TransactionStep>(codec: OperationCodec<S>): StepCodec<S>['check'] {
  return (bytes, at, end, flags, found) => {
    if ((flags & conditionFlag) === 0) return codec.check(bytes, at, end, flags, found);
    const message = "a transaction step cannot have its own condition; add the condition to the transaction's compares";
    throw new KvorumError('INVALID_ARGUMENT', message);
  };
}

function countRangeAgainstLimit(found: CommandFeatures): void {
  checkCount('ranges', ++found.rangeCount, kvLimits.transactionRangesMax);
}

function checkCount(what: string, count: number, max: number): void {
  if (count <= max) return;
  const message = `the transaction has ${count} ${what}, over the limit of ${max}; split it into smaller transactions`;
  throw new KvorumError('TOO_LARGE', message, { details: { count, max } });
}
