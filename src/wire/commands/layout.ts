// The binary layout of commands. Each field's offset follows from the preceding lengths, so a command is
// validated and read in place. Numbers are little-endian. Each command has one canonical encoding, and any
// other is rejected. These bytes are persistent: a later format level may add numbers and flags but never
// moves a field.
//
//   client command:  u8 1, session id (16), u64 createdClusterTimeMs, u64 sequence,
//                    u64 acknowledgedThrough, then the operation
//   … guarded:       u8 5, the same header, then the guard (u64 createRevision, u16 key length, key),
//                    then the operation
//   … by slot:       u8 7, or 8 if guarded; names the session by its slot in the session table. The id and
//                    time are replaced by u32 slot, the u32 position and u64 log index of the command that
//                    opened the session (its epoch), and the first 8 bytes of the id
//   leader command:  u8 number, then its fields
//   operation:       u8 number, u8 flags, then its fields; optional fields come last, in flag order

import { assert } from '../../base/assert.js';
import { matchesByteStringAt, joinUint32s, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { ClientOperation, TransactionStep } from '../../kv/commands.js';
import type { CommandFeature } from '../../kv/format-level.js';

/** Counts and features collected while a command is validated. */
export interface CommandFeatures {
  /** Compares and steps, including those of nested transactions. */
  operationCount: number;
  transactionCount: number;
  rangeCount: number;
  isGuarded: boolean;
  usesSessionSlot: boolean;
  /** The options and steps that are newer than their command. Most commands have none, and allocate no list. */
  laterFeatures: CommandFeature[] | undefined;
}

export function newCommandFeatures(): CommandFeatures {
  return {
    operationCount: 0,
    transactionCount: 0,
    rangeCount: 0,
    isGuarded: false,
    usesSessionSlot: false,
    laterFeatures: undefined,
  };
}

export function addFeature(found: CommandFeatures, feature: CommandFeature): void {
  if (found.laterFeatures === undefined) found.laterFeatures = [feature];
  else if (!found.laterFeatures.includes(feature)) found.laterFeatures.push(feature);
}

/** The codec for one operation's fields. Its number and flags precede `at`. */
export interface OperationCodec<O extends ClientOperation | TransactionStep> {
  readonly number: number;
  flags(operation: O): number;
  /** The encoded size of the fields. */
  sizeBytes(operation: O): number;
  write(into: Buffer, at: number, operation: O): void;
  /**
   * Validates the fields in place, updates `found` and returns the offset after them. Throws for any bytes
   * that `write` would not produce from a valid operation.
   */
  check(bytes: Buffer, at: number, end: number, flags: number, found: CommandFeatures): number;
  /** Decodes fields that passed `check`. Values are views into `bytes`. */
  read(bytes: Buffer, at: number, flags: number): O;
}

/** The encoded size of an integer in 0 .. 2^53-1. */
export const uintBytes = 8;
const highWordMax = 0x1f_ffff;

export function writeUint(into: Buffer, at: number, value: number): void {
  assert(Number.isSafeInteger(value) && value >= 0, 'a numeric field of a command is not an integer 0 .. 2^53-1');
  writeUint32Le(into, at, value | 0);
  writeUint32Le(into, at + 4, Math.floor(value / 0x1_0000_0000));
}

/** Reads an integer that passed `checkUint`. */
export function readUint(bytes: Buffer, at: number): number {
  return joinUint32s(uint32LeAt(bytes, at + 4), uint32LeAt(bytes, at));
}

export function writeUint32(into: Buffer, at: number, value: number): void {
  assert(value >>> 0 === value, 'a numeric field of a command is not an integer 0 .. 2^32-1');
  writeUint32Le(into, at, value);
}

/** Reads a little-endian u32. Buffer's own methods validate their arguments and are three times slower. */
export function uint32LeAt(bytes: Buffer, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  const high = (bytes[at + 2] as number) | ((bytes[at + 3] as number) << 8);
  return ((high << 16) | low) >>> 0;
}

function writeUint32Le(into: Buffer, at: number, word: number): void {
  into[at] = word;
  into[at + 1] = word >> 8;
  into[at + 2] = word >> 16;
  into[at + 3] = word >> 24;
}

/** Throws `PROTOCOL` for a number of 2^53 or more. The caller has checked that there are enough bytes. */
export function checkUint(bytes: Buffer, at: number, name: string, min = 0): void {
  const isSafe = uint32LeAt(bytes, at + 4) <= highWordMax;
  if (isSafe && (min === 0 || readUint(bytes, at) >= min)) return;
  throwMalformed(`${name} must be an integer ${min} .. 2^53-1`);
}

/** Throws `PROTOCOL` unless `bytes` bytes fit between `at` and `end`. */
export function checkAvailable(at: number, bytes: number, end: number): void {
  if (at + bytes > end) throwMalformed('the command is truncated');
}

export function readText(bytes: Buffer, at: number, end: number): ByteString {
  return bytes.toString('latin1', at, end);
}

/**
 * Creates a `readText` that caches its last result, for a field that usually repeats between commands.
 * Reusing the string avoids an allocation, and rehashing it in map lookups.
 */
export function cachingTextReader(): typeof readText {
  let last: ByteString = '';
  return (bytes, at, end) => {
    if (last.length !== end - at || !matchesByteStringAt(bytes, last, at)) last = readText(bytes, at, end);
    return last;
  };
}

export function throwMalformed(what: string): never {
  throw new KvorumError('PROTOCOL', `malformed command: ${what}`);
}

/** The codecs' kinds, indexed by their numbers. */
export function kindsByNumber<K extends string>(
  codecs: Readonly<Record<K, { readonly number: number }>>,
): readonly K[] {
  const kinds: K[] = [];
  for (const kind in codecs) kinds[codecs[kind].number] = kind;
  return kinds;
}
