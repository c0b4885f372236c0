// Encodes, validates and decodes commands. A client's bytes are validated on entry to the cluster and
// appended to the log verbatim. Every node, in every future version, must decode them to the same command
// (layout.ts). The limits are the store's, which are the same on every node.

import { asBuffer, allocatePooled, int32At, writeByteString, putUint32 } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { AccessReader } from '../../kv/access/encoding.js';
import {
  createClientCommand,
  usesSlot,
  type Authorization,
  type ClientCommand,
  type ClientOperation,
  type Command,
  type Guard,
  type IdSessionHeader,
  type LeaderCommand,
  type PrincipalName,
  type SessionHeader,
  type SlotSessionHeader,
} from '../../kv/commands.js';
import type { CommandFeature, LevelGatedKind } from '../../kv/format-level.js';
import { commandBytesMax } from '../limits.js';
import { encodeLogin, readLogin } from './access.js';
import {
  addFeature,
  kindsByNumber,
  checkAvailable,
  checkUint,
  uint32LeAt,
  throwMalformed,
  newCommandFeatures,
  readText,
  readUint,
  cachingTextReader,
  uintBytes,
  writeUint,
  writeUint32,
  type OperationCodec,
  type CommandFeatures,
} from './layout.js';
import { checkKey, tooLargeError } from './keys.js';
import { operationCodecs } from './operations.js';

interface LeaderCommandCodec<C extends LeaderCommand> {
  readonly number: number;
  /** The size of the fields that follow the command number. */
  readonly sizeBytes: number | ((command: C) => number);
  write(into: Buffer, command: C): void;
  /** Throws `PROTOCOL`. A codec without a fixed size must check that its fields end at `end`. */
  check(bytes: Buffer, at: number, end: number, found: CommandFeatures): void;
  read(bytes: Buffer, at: number): C;
}

/** The first byte of an unguarded client command that names its session by id. */
const clientCommandCode = 1;
// Field offsets in a client command.
const sessionIdOffset = 1;
const sessionCreatedTimeOffset = 17;
const sequenceOffset = 25;
const acknowledgedSequenceOffset = 33;
const operationFieldOffset = 41;
/**
 * The first byte of a guarded command, which is applied only while a given lock key exists. The guard
 * precedes the operation and takes `guardBytes` plus its key.
 */
const guardedCommandCode = 5;
const guardBytes = uintBytes + 2;
/**
 * The first byte of a command that names its session by its slot in the session table. The slot replaces the
 * session's id and creation time.
 */
const sessionSlotCommandCode = 7;
const guardedSessionSlotCommandCode = 8;
const sessionSlotOffset = 1;
const sessionEpochPositionOffset = 5;
const sessionEpochIndexOffset = 9;
const sessionIdFirstWordOffset = 17;
const sessionIdSecondWordOffset = 21;
/** An operation's number and flags, which precede its fields. */
const operationHeaderBytes = 2;

const leaderCodecs: {
  readonly [K in LeaderCommand['kind']]: LeaderCommandCodec<Extract<LeaderCommand, { readonly kind: K }>>;
} = {
  expireTables: {
    number: 2,
    sizeBytes: 0,
    write: () => undefined,
    check: () => undefined,
    read: () => ({ kind: 'expireTables' }),
  },
  // u8 level
  raiseFormat: {
    number: 3,
    sizeBytes: 1,
    write: (into, { level }) => void into.writeUInt8(level, 1),
    check: (bytes, at) => (bytes[at] === 0 ? throwMalformed('the target format level is 0') : undefined),
    read: (bytes, at) => ({ kind: 'raiseFormat', level: bytes[at] as number }),
  },
  // u64 revision
  compactHistory: {
    number: 4,
    sizeBytes: uintBytes,
    write: (into, { revision }) => writeUint(into, 1, revision),
    check: (bytes, at) => checkUint(bytes, at, 'revision'),
    read: (bytes, at) => ({ kind: 'compactHistory', revision: readUint(bytes, at) }),
  },
  expireLeases: {
    number: 6,
    sizeBytes: 0,
    write: () => undefined,
    check: () => undefined,
    read: () => ({ kind: 'expireLeases' }),
  },
  // u64 byMs
  ageTtlLeases: {
    number: 21,
    sizeBytes: uintBytes,
    write: (into, { byMs }) => writeUint(into, 1, byMs),
    check: (bytes, at) => checkUint(bytes, at, 'byMs'),
    read: (bytes, at) => ({ kind: 'ageTtlLeases', byMs: readUint(bytes, at) }),
  },
  // u64 byMs, u64 throughMs
  countOutage: {
    number: 22,
    sizeBytes: 2 * uintBytes,
    write: (into, { byMs, throughMs }) => {
      writeUint(into, 1, byMs);
      writeUint(into, 1 + uintBytes, throughMs);
    },
    check: (bytes, at) => {
      checkUint(bytes, at, 'byMs');
      checkUint(bytes, at + uintBytes, 'throughMs');
    },
    read: (bytes, at) => ({
      kind: 'countOutage',
      byMs: readUint(bytes, at),
      throughMs: readUint(bytes, at + uintBytes),
    }),
  },
  login: {
    number: 20,
    sizeBytes: (command) => encodeLogin(command).length,
    write: (into, command) => void writeByteString(into, 1, encodeLogin(command)),
    check: (bytes, at, end, found) => {
      const from = new AccessReader(bytes, at, end);
      if (readLogin(from).token.isSliding === true) addFeature(found, 'slidingLogin');
      if (from.offset !== end) throwMalformed(`the login has ${end - from.offset} unexpected trailing bytes`);
    },
    read: (bytes, at) => readLogin(new AccessReader(bytes, at, bytes.length)),
  },
};

const readSessionId = cachingTextReader();
const operationKinds = kindsByNumber(operationCodecs);
const leaderKinds = kindsByNumber(leaderCodecs);

/** Encodes a command without checking limits. Every decoder rejects one that exceeds them. */
export function encodeCommand(command: Command): Uint8Array {
  if (command.kind !== 'client') {
    const codec = leaderCodecs[command.kind] as LeaderCommandCodec<LeaderCommand>;
    const bytes = allocatePooled(
      1 + (typeof codec.sizeBytes === 'number' ? codec.sizeBytes : codec.sizeBytes(command)),
    );
    bytes[0] = codec.number;
    codec.write(bytes, command);
    return bytes;
  }
  const bytes = allocatePooled(clientCommandBytes(command));
  writeClientCommand(bytes, 0, command);
  return bytes;
}

/** The inputs for encoding a client command. */
export interface CommandParts extends Pick<ClientCommand, 'session' | 'operation'> {
  readonly guard?: Guard | undefined;
}

/** How many bytes `writeClientCommand` writes. */
export function clientCommandBytes({ operation, guard }: Omit<CommandParts, 'session'>): number {
  return operationOffset(guard) + operationHeaderBytes + getOperationCodec(operation.kind).sizeBytes(operation);
}

/** Like `encodeCommand`, into a buffer that the caller has sized. */
export function writeClientCommand(bytes: Buffer, at: number, command: CommandParts): void {
  const { session, operation, guard } = command;
  const codec = getOperationCodec(operation.kind);
  const numberAt = at + operationOffset(guard);
  writeSession(bytes, at, session, guard !== undefined);
  if (guard !== undefined) writeGuard(bytes, at + operationFieldOffset, guard);
  bytes[numberAt] = codec.number;
  bytes[numberAt + 1] = codec.flags(operation);
  codec.write(bytes, numberAt + operationHeaderBytes, operation);
}

function operationOffset(guard: Guard | undefined): number {
  return operationFieldOffset + (guard === undefined ? 0 : guardBytes + guard.key.length);
}

/**
 * Decodes a command. Values are views into `bytes`. Throws `TOO_LARGE`, with both sizes, for an oversized key
 * or value; `INVALID_ARGUMENT` for an empty key or an unknown condition; and `PROTOCOL` for anything
 * malformed. For bytes from a client, only a command of kind `client` may be used.
 */
export function decodeCommand(bytes: Uint8Array, principal?: PrincipalName, authorization?: Authorization): Command {
  if (bytes.length > commandBytesMax) throw tooLargeError('command', bytes.length, commandBytesMax);
  return readCommand(asBuffer(bytes), 0, bytes.length, principal, authorization);
}

/**
 * Like `decodeCommand`, for the bytes from `at` to `end`, sent by `principal`. The caller has checked the
 * command's size.
 */
export function readCommand(
  bytes: Buffer,
  at: number,
  end: number,
  principal?: PrincipalName,
  authorization?: Authorization,
): Command {
  const kind = checkCommand(bytes, at, end);
  const isGuarded = hasGuard(bytes, at);
  if (!isClientCommand(bytes, at)) {
    return leaderCodecs[kind as LeaderCommand['kind']].read(bytes, at + 1);
  }
  const numberAt = isGuarded ? guardEnd(bytes, at + operationFieldOffset) : at + operationFieldOffset;
  const flags = bytes[numberAt + 1] as number;
  const operation = getOperationCodec(kind as ClientOperation['kind']).read(
    bytes,
    numberAt + operationHeaderBytes,
    flags,
  );
  const session = hasSessionSlot(bytes, at) ? readSlotHeader(bytes, at) : readIdHeader(bytes, at);
  const guard = isGuarded ? readGuard(bytes, at + operationFieldOffset) : undefined;
  return createClientCommand(session, operation, guard, principal, authorization);
}

/** Like `decodeCommand`, for bytes from a client. Rejects leader-only commands with `PROTOCOL`. */
export function decodeClientCommand(
  bytes: Uint8Array,
  principal?: PrincipalName,
  authorization?: Authorization,
): ClientCommand {
  const command = decodeCommand(bytes, principal, authorization);
  if (command.kind === 'client') return command;
  throw new KvorumError('PROTOCOL', `a client must not send the command ${command.kind}`);
}

/**
 * Validates the command from `at` to `end` in place, fills in `found` and returns its kind. Throws like
 * `decodeCommand`: a command that passes can always be decoded.
 */
export function checkCommand(
  bytes: Buffer,
  at: number,
  end: number,
  found: CommandFeatures = newCommandFeatures(),
): Exclude<LevelGatedKind, CommandFeature> {
  checkAvailable(at, 1, end);
  if (!isClientCommand(bytes, at)) return checkLeaderCommand(bytes, at, end, found);
  found.isGuarded = hasGuard(bytes, at);
  found.usesSessionSlot = hasSessionSlot(bytes, at);
  const operation = found.isGuarded ? checkGuard(bytes, at + operationFieldOffset, end) : at + operationFieldOffset;
  const fields = operation + operationHeaderBytes;
  checkAvailable(at, fields - at, end);
  const kind = operationKinds[bytes[operation] as number];
  if (kind === undefined) throwMalformed(`unknown operation code ${bytes[operation]}`);
  if (found.usesSessionSlot) {
    // The state machine checks whether the slot exists when it applies the command.
    checkUint(bytes, at + sessionEpochIndexOffset, "the session's epoch index");
    checkUint(bytes, at + sequenceOffset, "the command's sequence number", 2);
  } else {
    checkUint(bytes, at + sessionCreatedTimeOffset, 'createdClusterTimeMs');
    checkUint(bytes, at + sequenceOffset, 'sequence', 1);
  }
  checkUint(bytes, at + acknowledgedSequenceOffset, 'acknowledgedThrough');
  const last = getOperationCodec(kind).check(bytes, fields, end, bytes[operation + 1] as number, found);
  if (last !== end) throwMalformed(`the ${kind} has ${end - last} unexpected trailing bytes`);
  return kind;
}

/** Reads what a scheduler needs from a client command without validating it. A malformed one may have no kind. */
export function peekCommand(encoded: Uint8Array): { kind: ClientOperation['kind'] | undefined; sequence: number } {
  const bytes = asBuffer(encoded);
  const isGuarded = hasGuard(bytes, 0);
  if (bytes.length <= operationFieldOffset + (isGuarded ? guardBytes : 0)) return { kind: undefined, sequence: 0 };
  const numberAt = isGuarded ? guardEnd(bytes, operationFieldOffset) : operationFieldOffset;
  return { kind: operationKinds[bytes[numberAt] ?? -1], sequence: readUint(bytes, sequenceOffset) };
}

/** Whether the validated command at `at` is a client command. */
export function isClientCommand(bytes: Buffer, at: number): boolean {
  return bytes[at] === clientCommandCode || bytes[at] === guardedCommandCode || hasSessionSlot(bytes, at);
}

function hasGuard(bytes: Buffer, at: number): boolean {
  return bytes[at] === guardedCommandCode || bytes[at] === guardedSessionSlotCommandCode;
}

function hasSessionSlot(bytes: Buffer, at: number): boolean {
  return bytes[at] === sessionSlotCommandCode || bytes[at] === guardedSessionSlotCommandCode;
}

/** The target level of the validated `raiseFormat` command at `at`. */
export function readUpgradeLevel(bytes: Buffer, at: number): number {
  return bytes[at + 1] as number;
}

function checkLeaderCommand(bytes: Buffer, at: number, end: number, found: CommandFeatures): LeaderCommand['kind'] {
  const number = bytes[at] as number;
  const kind = leaderKinds[number];
  if (kind === undefined) throwMalformed(`unknown command code ${number}`);
  const { sizeBytes, check } = leaderCodecs[kind];
  if (typeof sizeBytes === 'number' && at + 1 + sizeBytes !== end)
    throwMalformed(`a ${kind} has ${1 + sizeBytes} bytes, not ${end - at}`);
  check(bytes, at + 1, end, found);
  return kind;
}

function writeGuard(into: Buffer, at: number, { key, createRevision }: Guard): void {
  writeUint(into, at, createRevision);
  into.writeUInt16LE(key.length, at + uintBytes);
  writeByteString(into, at + guardBytes, key);
}

/** Returns the offset after the guard. */
function checkGuard(bytes: Buffer, at: number, end: number): number {
  checkAvailable(at, guardBytes, end);
  checkUint(bytes, at, 'createRevision of the guard', 1);
  const keyBytes = bytes.readUInt16LE(at + uintBytes);
  checkKey(keyBytes);
  checkAvailable(at, guardBytes + keyBytes, end);
  return guardEnd(bytes, at);
}

function guardEnd(bytes: Buffer, at: number): number {
  return at + guardBytes + bytes.readUInt16LE(at + uintBytes);
}

function readGuard(bytes: Buffer, at: number): Guard {
  return { key: readText(bytes, at + guardBytes, guardEnd(bytes, at)), createRevision: readUint(bytes, at) };
}

/** Writes the command number and the session header, which precede the guard or operation. */
function writeSession(into: Buffer, at: number, session: SessionHeader, isGuarded: boolean): void {
  if (usesSlot(session)) {
    into[at] = isGuarded ? guardedSessionSlotCommandCode : sessionSlotCommandCode;
    writeUint32(into, at + sessionSlotOffset, session.slot);
    writeUint32(into, at + sessionEpochPositionOffset, session.epochPosition);
    writeUint(into, at + sessionEpochIndexOffset, session.epochIndex);
    putUint32(into, session.sessionIdFirstInt32, at + sessionIdFirstWordOffset);
    putUint32(into, session.sessionIdSecondInt32, at + sessionIdSecondWordOffset);
  } else {
    into[at] = isGuarded ? guardedCommandCode : clientCommandCode;
    writeByteString(into, at + sessionIdOffset, session.sessionId);
    writeUint(into, at + sessionCreatedTimeOffset, session.createdClusterTimeMs);
  }
  writeUint(into, at + sequenceOffset, session.sequence);
  writeUint(into, at + acknowledgedSequenceOffset, session.acknowledgedThrough);
}

function readSlotHeader(bytes: Buffer, at: number): SlotSessionHeader {
  return {
    slot: uint32LeAt(bytes, at + sessionSlotOffset),
    epochIndex: readUint(bytes, at + sessionEpochIndexOffset),
    epochPosition: uint32LeAt(bytes, at + sessionEpochPositionOffset),
    sessionIdFirstInt32: int32At(bytes, at + sessionIdFirstWordOffset),
    sessionIdSecondInt32: int32At(bytes, at + sessionIdSecondWordOffset),
    sequence: readUint(bytes, at + sequenceOffset),
    acknowledgedThrough: readUint(bytes, at + acknowledgedSequenceOffset),
  };
}

function readIdHeader(bytes: Buffer, at: number): IdSessionHeader {
  return {
    sessionId: readSessionId(bytes, at + sessionIdOffset, at + sessionCreatedTimeOffset),
    createdClusterTimeMs: readUint(bytes, at + sessionCreatedTimeOffset),
    sequence: readUint(bytes, at + sequenceOffset),
    acknowledgedThrough: readUint(bytes, at + acknowledgedSequenceOffset),
  };
}

function getOperationCodec(kind: ClientOperation['kind']): OperationCodec<ClientOperation> {
  return operationCodecs[kind] as OperationCodec<ClientOperation>;
}
