// Encodes log entry payloads: command batches and the bootstrap record (entry 1). These bytes are persistent,
// so the header layout never changes, and an entry with an unknown format level is rejected. All numbers are
// little-endian.
//
//   batch:    u8 formatLevel, f64 clusterTimeMs, f64 wallTimeMs, u32 count, then the commands
//   command:  u32 length of the command, u8 length of the principal tag, the tag (principal.ts), the command
//
// The leader adds the principal tag and leaves the client's bytes unchanged.

import { assert } from '../../base/assert.js';
import { asBuffer } from '../../base/bytes.js';
import type { NodeId } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import type { Authorization, Command, EntryTimes, PrincipalName } from '../../kv/commands.js';
import { checkSupportedLevel, type FormatSupport } from '../../kv/format-level.js';
import { arrayAt, asciiAt, bytesAt, checkArity, hexAt, listAt, nodeIdAt, uintAt } from '../checks.js';
import { packValue, unpackArray } from '../codec.js';
import {
  commandBytesMax,
  entryHeaderBytes,
  commandHeaderBytes,
  entryLimits,
  fieldLimits,
  principalTagBytesMax,
} from '../limits.js';
import { describeValue, type WireValue } from '../values.js';
import { decodeInitialAccess } from './access.js';
import { readCommand } from './command-codec.js';
import { tooLargeError } from './keys.js';
import { checkPrincipalTag, principalTagBytes, PrincipalTagReader, PrincipalTagWriter } from './principal.js';

/** The record's format version for a cluster that was founded closed, for a restored one and for any other. */
const bootstrapFormatVersions = { closed: 4, restored: 3, plain: 2 } as const;

export interface EntryContent {
  /** The format level that a reader must support. */
  readonly formatLevel: number;
  readonly times: EntryTimes;
  readonly commands: Command[];
}

export interface BootstrapMember {
  readonly nodeId: NodeId;
  /** Identifies the node's data directory at bootstrap; 32 hexadecimal digits. */
  readonly instanceId: string;
  /** host:port */
  readonly address: string;
}

/** The bootstrap record, entry 1 of every log: the cluster's id and its founding members. */
export interface BootstrapRecord {
  readonly clusterId: string;
  readonly members: readonly BootstrapMember[];
  /** The initial format level, which every founding member supported. At least 1. */
  readonly formatLevel: number;
  /** The clusters that this one was restored from, newest last; absent if there are none. */
  readonly earlierIds?: readonly string[] | undefined;
  /** If the cluster was founded closed: the result of `encodeInitialAccess`. A restore puts it in the store instead. */
  readonly initialAccess?: string | undefined;
}

/**
 * Copies the commands verbatim into a new payload. `level` is the format level of the state they apply to.
 * `principals` has each command's authenticated sender, and may be omitted if all are anonymous.
 * `authorizations` needs `principals`, and may be omitted while access control is off. The caller must
 * respect `entryLimits` and pass integer times in 0 .. 2^53-1; both are asserted.
 */
export function encodeEntryPayload(
  times: EntryTimes,
  level: number,
  commands: readonly Uint8Array[],
  principals?: readonly (PrincipalName | undefined)[],
  authorizations?: readonly (Authorization | undefined)[],
): Uint8Array {
  let commandBytes = 0;
  for (const command of commands) commandBytes += command.length;
  const tagBytes = principals === undefined ? 0 : totalPrincipalTagBytes(principals, authorizations);
  const bytesMax = commands.length > 1 ? entryLimits.bytesMax - tagBytes : commandBytesMax;
  assert(
    commands.length <= entryLimits.commandsMax && commandBytes <= bytesMax,
    () => `an entry of ${commands.length} commands and ${commandBytes + tagBytes} bytes is over its limits`,
  );
  assert(
    isValidTimestamp(times.clusterTimeMs) && isValidTimestamp(times.wallTimeMs),
    () => `the timestamps of an entry must be integers 0 .. 2^53-1, not ${times.clusterTimeMs} and ${times.wallTimeMs}`,
  );
  assert(isValidFormatLevel(level), () => `the format level of an entry must be 1 .. 255, not ${level}`);
  // Avoid Buffer's shared pool: entries stay cached for a long time and would pin it.
  const payload = Buffer.allocUnsafeSlow(
    entryHeaderBytes + commands.length * commandHeaderBytes + tagBytes + commandBytes,
  );
  payload[0] = level;
  payload.writeDoubleLE(times.clusterTimeMs, 1);
  payload.writeDoubleLE(times.wallTimeMs, 9);
  payload.writeUInt32LE(commands.length, 17);
  const tags = tagBytes === 0 ? undefined : new PrincipalTagWriter(payload);
  let offset = entryHeaderBytes;
  for (let i = 0; i < commands.length; i++) {
    const command = commands[i] as Uint8Array;
    const tagAt = offset + commandHeaderBytes;
    const start = tags?.write(tagAt, principals?.[i], authorizations?.[i]) ?? tagAt;
    payload.writeUInt32LE(command.length, offset);
    payload[offset + 4] = start - tagAt;
    payload.set(command, start);
    offset = start + command.length;
  }
  return payload;
}

function totalPrincipalTagBytes(
  principals: readonly (PrincipalName | undefined)[],
  authorizations: readonly (Authorization | undefined)[] | undefined,
): number {
  let sum = 0;
  for (let i = 0; i < principals.length; i++) {
    const principal = principals[i];
    const bytes = principalTagBytes(principal);
    if (bytes === 1 || bytes > principalTagBytesMax)
      assert(false, `a principal tag of ${bytes} bytes is outside its limits`);
    sum += principalTagBytes(principal, authorizations?.[i]);
  }
  return sum;
}

/**
 * Decodes a payload's level, times and commands. Values are views into `payload`. Throws `FORMAT` for an
 * unsupported level, and `CORRUPT`, with offset and reason, for bytes that `encodeEntryPayload` cannot have
 * produced from valid commands.
 */
export function decodeEntryPayload(
  payload: Uint8Array,
  software: Pick<FormatSupport, 'formatLevelMax' | 'commandLevels'>,
): EntryContent {
  const times = decodeEntryTimes(payload);
  const formatLevel = payload[0] as number;
  checkSupportedLevel(formatLevel, software, 'the entry has');
  const buffer = asBuffer(payload);
  const count = buffer.readUInt32LE(17);
  if (count > entryLimits.commandsMax) throw corruptEntryError(`it has ${count} commands, over the limit`, 17);
  const commands: Command[] = [];
  const tags = new PrincipalTagReader(buffer);
  let offset = entryHeaderBytes;
  for (let i = 0; i < count; i++) {
    if (offset + commandHeaderBytes > buffer.length)
      throw corruptEntryError(`it is truncated before command ${i}`, offset);
    const start = offset + commandHeaderBytes + (buffer[offset + 4] as number);
    const end = start + buffer.readUInt32LE(offset);
    if (end > buffer.length) throw corruptEntryError(`it is truncated inside command ${i}`, offset);
    try {
      commands.push(readLoggedCommand(buffer, offset, start, end, software, tags));
    } catch (error) {
      // Commands are validated before they are appended, so any error now means that the log is corrupt.
      if (!KvorumError.is(error)) throw error;
      throw corruptEntryError(`command ${i}: ${error.message}`, offset, error);
    }
    offset = end;
  }
  if (offset !== buffer.length)
    throw corruptEntryError(`it has ${buffer.length - offset} unexpected trailing bytes`, offset);
  return { formatLevel, times, commands };
}

/** Decodes only the times of a payload, at any format level. Throws `CORRUPT` for an invalid header. */
export function decodeEntryTimes(payload: Uint8Array): EntryTimes {
  const buffer = asBuffer(payload);
  if (buffer.length < entryHeaderBytes)
    throw corruptEntryError(`it has ${buffer.length} bytes, less than the header size`, 0);
  if (buffer[0] === 0) throw corruptEntryError('the format level is 0', 0);
  const clusterTimeMs = buffer.readDoubleLE(1);
  const wallTimeMs = buffer.readDoubleLE(9);
  if (!isValidTimestamp(clusterTimeMs)) throw corruptEntryError(`the cluster time is ${clusterTimeMs}`, 1);
  if (!isValidTimestamp(wallTimeMs)) throw corruptEntryError(`the wall time is ${wallTimeMs}`, 9);
  return { clusterTimeMs, wallTimeMs };
}

/** Encodes entry 1. The caller must validate the members, because every decoder rejects invalid ones. */
export function encodeBootstrap(bootstrap: BootstrapRecord): Uint8Array {
  const members: WireValue[] = [];
  for (const member of bootstrap.members) members.push(member.nodeId, member.instanceId, member.address);
  const { clusterId, formatLevel, earlierIds, initialAccess } = bootstrap;
  const { closed, restored, plain } = bootstrapFormatVersions;
  if (initialAccess !== undefined)
    return packValue([closed, clusterId, members, formatLevel, Buffer.from(initialAccess, 'base64')]);
  return packValue(
    earlierIds === undefined
      ? [plain, clusterId, members, formatLevel]
      : [restored, clusterId, members, formatLevel, [...earlierIds]],
  );
}

/** Throws `CORRUPT`, with location and reason, for an invalid bootstrap record or a newer format. */
export function decodeBootstrap(payload: Uint8Array): BootstrapRecord {
  if (payload.length > entryLimits.bootstrapBytesMax) {
    throw corruptBootstrapError(`${payload.length} bytes are over the limit of ${entryLimits.bootstrapBytesMax}`);
  }
  try {
    return readBootstrap(payload);
  } catch (error) {
    if (!KvorumError.is(error, 'PROTOCOL')) throw error;
    throw corruptBootstrapError(error.message, error);
  }
}

function readBootstrap(payload: Uint8Array): BootstrapRecord {
  const positions = unpackArray(payload);
  const version = positions[0];
  if (typeof version !== 'number') throw corruptBootstrapError(`its version is ${describeValue(version)}`);
  const { closed, restored, plain } = bootstrapFormatVersions;
  if (version !== closed && version !== restored && version !== plain) throw unknownVersionError(version);
  checkArity(positions, version === plain ? 4 : 5, 'bootstrap');
  const clusterId = asciiAt(positions, 1, 'clusterId', fieldLimits.clusterIdLengthMax);
  const list = listAt(positions, 2, 'members', 3, fieldLimits.membersMax);
  const members: BootstrapMember[] = [];
  const seen = new Set<NodeId>();
  for (let i = 0; i < list.length; i += 3) {
    const nodeId = nodeIdAt(list, i, 'member, nodeId');
    if (seen.has(nodeId)) throw corruptBootstrapError(`member ${nodeId} is listed twice`);
    seen.add(nodeId);
    const instanceId = hexAt(list, i + 1, 'member, instanceId', 32);
    members.push({
      nodeId,
      instanceId,
      address: asciiAt(list, i + 2, 'address', fieldLimits.addressLengthMax),
    });
  }
  if (members.length === 0) throw corruptBootstrapError('it has no members');
  const formatLevel = uintAt(positions, 3, 'formatLevel', fieldLimits.formatLevelMax, 1);
  if (version === plain) return { clusterId, members, formatLevel };
  if (version === closed) return { clusterId, members, formatLevel, initialAccess: readInitialAccess(positions) };
  const earlier = arrayAt(positions, 4, 'earlierIds', fieldLimits.earlierClustersMax);
  const earlierIds = earlier.map((_, i) => asciiAt(earlier, i, 'earlierIds', fieldLimits.clusterIdLengthMax));
  return { clusterId, members, formatLevel, earlierIds };
}

function readInitialAccess(positions: ReturnType<typeof unpackArray>): string {
  const text = asBuffer(bytesAt(positions, 4, 'initialAccess', entryLimits.initialAccessBytesMax)).toString('base64');
  try {
    decodeInitialAccess(text);
  } catch (error) {
    throw KvorumError.is(error)
      ? corruptBootstrapError(`its initial access is invalid: ${error.message}`, error)
      : error;
  }
  return text;
}

/** The two lengths are at `offset`, followed by the principal tag. The command spans `start` to `end`. */
function readLoggedCommand(
  payload: Buffer,
  offset: number,
  start: number,
  end: number,
  software: Pick<FormatSupport, 'commandLevels'>,
  tags: PrincipalTagReader,
): Command {
  if (end - start > commandBytesMax) throw tooLargeError('command', end - start, commandBytesMax);
  const tagAt = offset + commandHeaderBytes;
  if (tagAt === start) return readCommand(payload, start, end);
  checkPrincipalTag(payload, tagAt, start, payload[0] as number, software);
  tags.read(tagAt, start);
  return readCommand(payload, start, end, tags.principal, tags.authorization);
}

function isValidFormatLevel(level: number): boolean {
  return Number.isInteger(level) && level >= 1 && level <= fieldLimits.formatLevelMax;
}

export function isValidTimestamp(value: number): boolean {
  return Number.isSafeInteger(value) && value >= 0 && !Object.is(value, -0);
}

function corruptEntryError(what: string, offset: number, cause?: Error): KvorumError {
  return new KvorumError('CORRUPT', `corrupt log entry: ${what} (byte ${offset} of its payload)`, {
    details: { offset },
    cause,
  });
}

function corruptBootstrapError(what: string, cause?: Error): KvorumError {
  return new KvorumError('CORRUPT', `corrupt cluster bootstrap record: ${what}`, { cause });
}

function unknownVersionError(version: number): KvorumError {
  const known = bootstrapFormatVersions.closed;
  return new KvorumError(
    'CORRUPT',
    version > known
      ? `the cluster bootstrap record has format version ${version}, but this node supports up to ${known}: it was written by a newer kvorum; upgrade this node`
      : `the cluster bootstrap record has the invalid format version ${version} (the latest is ${known}): it is corrupt`,
  );
}
