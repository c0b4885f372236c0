// How commands are laid out in bytes. Every field stands where the lengths before it say, so that a command
// is looked at where it is: nothing is unpacked. Numbers are little-endian; there is one way to write each
// command, and what is written in another way is refused. These bytes are in the log for as long as the log
// is: a later format level adds numbers and flags and moves nothing.
//
//   command of a client:  u8 1, session id (16), u64 createdClusterTimeMs, u64 sequence,
//                         u64 acknowledgedThrough, then its operation
//   … under a guard:      u8 5, the same up to its operation, then the guard: u64 createRevision, u16
//                         length of the key, key; then its operation
//   … by slot:            u8 7, or 8 under a guard; in the 24 bytes of id and time: u32 slot, u32 position
//                         and u64 index of the epoch, the first 8 bytes of the id
//   of a leader:          u8 number, then its fields
//   operation:            u8 number, u8 flags, then its fields; those that a flag names are the last ones, in
//                         the order of the flags

import { assert } from '../../base/assert.js';
import { hasByteString, joinWords, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { ClientOperation, TransactionStep } from '../../kv/commands.js';

/** What is noticed of a command while it is looked over. */
export interface Findings {
  /** Compares and steps of transactions, those of transactions in them included. */
  operations: number;
  transactions: number;
  ranges: number;
  /** Something is written under a lease. */
  putsWithLease: boolean;
  isGuarded: boolean;
  isBySlot: boolean;
}

export function newFindings(): Findings {
  return {
    operations: 0,
    transactions: 0,
    ranges: 0,
    putsWithLease: false,
    isGuarded: false,
    isBySlot: false,
  };
}

/** All of it is about the fields of one operation: its number and flags stand before `at`. */
export interface Codec<O extends ClientOperation | TransactionStep> {
  readonly number: number;
  flags(operation: O): number;
  /** Bytes that the fields take. */
  size(operation: O): number;
  write(into: Buffer, at: number, operation: O): void;
  /**
   * Where the fields end. Looks at them in place and makes nothing but `found`. Throws for all that `write`
   * does not make of a sound operation.
   */
  check(bytes: Buffer, at: number, end: number, flags: number, found: Findings): number;
  /** Of fields that `check` has passed. Values are views into `bytes`. */
  read(bytes: Buffer, at: number, flags: number): O;
}

/** Of numbers that may be 0 .. 2^53-1. */
export const uintBytes = 8;
const highMax = 0x1f_ffff;

export function writeUint(into: Buffer, at: number, value: number): void {
  assert(Number.isSafeInteger(value) && value >= 0, 'a number of a command is no integer 0 .. 2^53-1');
  writeLittleWord(into, at, value | 0);
  writeLittleWord(into, at + 4, Math.floor(value / 0x1_0000_0000));
}

/** Of bytes that `checkUint` has passed. */
export function readUint(bytes: Buffer, at: number): number {
  return joinWords(littleWordAt(bytes, at + 4), littleWordAt(bytes, at));
}

export function writeUint32(into: Buffer, at: number, value: number): void {
  assert(value >>> 0 === value, 'a number of a command is no integer 0 .. 2^32-1');
  writeLittleWord(into, at, value);
}

/** Buffer's own methods look at their arguments, and take three times as long. */
export function littleWordAt(bytes: Buffer, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  const high = (bytes[at + 2] as number) | ((bytes[at + 3] as number) << 8);
  return ((high << 16) | low) >>> 0;
}

function writeLittleWord(into: Buffer, at: number, word: number): void {
  into[at] = word;
  into[at + 1] = word >> 8;
  into[at + 2] = word >> 16;
  into[at + 3] = word >> 24;
}

/** Throws `PROTOCOL` for a number of 2^53 or more. The caller has checked that there are enough bytes. */
export function checkUint(bytes: Buffer, at: number, name: string, min = 0): void {
  const isSafe = littleWordAt(bytes, at + 4) <= highMax;
  if (isSafe && (min === 0 || readUint(bytes, at) >= min)) return;
  malformed(`${name} must be an integer ${min} .. 2^53-1`);
}

/** Throws `PROTOCOL` unless so many bytes follow `at` before `end`. */
export function checkRoom(at: number, bytes: number, end: number): void {
  if (at + bytes > end) malformed('it ends too early');
}

export function readText(bytes: Buffer, at: number, end: number): ByteString {
  return bytes.toString('latin1', at, end);
}

/**
 * As `readText`, for a field that is mostly what it was in the command before: then it is the same string,
 * which is neither made nor hashed again when it is looked up.
 */
export function repeatedTextReader(): typeof readText {
  let last: ByteString = '';
  return (bytes, at, end) => {
    if (last.length !== end - at || !hasByteString(bytes, last, at)) last = readText(bytes, at, end);
    return last;
  };
}

export function malformed(what: string): never {
  throw new KvorumError('PROTOCOL', `malformed command: ${what}`);
}

/** The kinds of the codecs, each in the place of its number. */
export function byNumber<K extends string>(
  codecs: Readonly<Record<K, { readonly number: number }>>,
): readonly K[] {
  const kinds: K[] = [];
  for (const kind in codecs) kinds[codecs[kind].number] = kind;
  return kinds;
}
