// Validates a Raft log entry before a member appends it. Every entry passes through here on every member, so
// the payload is checked in place, with no unpacking and no object per command. An entry that passes can
// always be decoded. An undecodable entry would crash every member that applies it, on every restart.

import { asBuffer } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { checkSupportedLevel, type FormatSupport } from '../../kv/format-level.js';
import { commandBytesMax, commandHeaderBytes, entryHeaderBytes, entryLimits } from '../limits.js';
import { checkCommand, readUpgradeLevel } from './command-codec.js';
import { isValidTimestamp } from './entry-codec.js';
import { newCommandFeatures, type CommandFeatures } from './layout.js';
import { checkPrincipalTag } from './principal.js';

/**
 * Throws `FORMAT` if the entry or one of its commands has a format level that this software does not support.
 * Throws `PROTOCOL`, with the offset, if the payload is malformed or has a command above the entry's level.
 */
export function checkEntryPayload(payload: Uint8Array, software: FormatSupport): void {
  const buffer = asBuffer(payload);
  const { length } = buffer;
  if (length < entryHeaderBytes) throwMalformed(`it has ${length} bytes, less than the header size`, 0);
  const level = buffer[0] as number;
  if (level === 0) throwMalformed('the format level is 0', 0);
  checkSupportedLevel(level, software, 'the entry has');
  if (!isValidTimestamp(buffer.readDoubleLE(1))) throwMalformed('the cluster time is invalid', 1);
  if (!isValidTimestamp(buffer.readDoubleLE(9))) throwMalformed('the wall time is invalid', 9);
  const count = buffer.readUInt32LE(17);
  if (count > entryLimits.commandsMax) throwMalformed(`it has ${count} commands, over the limit`, 17);
  let offset = entryHeaderBytes;
  for (let i = 0; i < count; i++) {
    const tagAt = offset + commandHeaderBytes;
    if (tagAt > length) throwMalformed(`it is truncated before command ${i}`, offset);
    const bytes = buffer.readUInt32LE(offset);
    const start = tagAt + (buffer[offset + 4] as number);
    if (bytes > commandBytesMax) throwMalformed(`command ${i} has ${bytes} bytes, over the limit`, offset);
    if (start + bytes > length) throwMalformed(`it is truncated inside command ${i}`, offset);
    checkCommandLevel(buffer, start, start + bytes, level, software);
    if (start > tagAt) checkPrincipalTagAt(buffer, tagAt, start, level, software);
    offset = start + bytes;
  }
  if (offset !== length) throwMalformed(`it has ${length - offset} unexpected trailing bytes`, offset);
}

function checkCommandLevel(
  payload: Buffer,
  start: number,
  end: number,
  entryLevel: number,
  software: FormatSupport,
): void {
  const found = newCommandFeatures();
  const kind = checkCommandAt(payload, start, end, found);
  const { commandLevels } = software;
  let level = commandLevels[kind];
  if (found.laterFeatures !== undefined) {
    for (const feature of found.laterFeatures) level = Math.max(level, commandLevels[feature]);
  }
  if (found.isGuarded) level = Math.max(level, commandLevels.guard);
  if (found.usesSessionSlot) level = Math.max(level, commandLevels.sessionSlot);
  checkSupportedLevel(level, software, 'a command in the entry has');
  if (level > entryLevel) {
    throwMalformed(`${kind} needs format level ${level}, but its entry has level ${entryLevel}`, start);
  }
  // The target level must equal the entry's level. Otherwise applying the entry would upgrade to a level that
  // was not checked here.
  if (kind === 'raiseFormat' && readUpgradeLevel(payload, start) !== entryLevel) {
    throwMalformed('raiseFormat and its entry have different format levels', start);
  }
}

function checkCommandAt(
  payload: Buffer,
  start: number,
  end: number,
  found: CommandFeatures,
): ReturnType<typeof checkCommand> {
  try {
    return checkCommand(payload, start, end, found);
  } catch (error) {
    return rethrowWithOffset(error, start);
  }
}

function checkPrincipalTagAt(
  payload: Buffer,
  at: number,
  end: number,
  entryLevel: number,
  software: FormatSupport,
): void {
  try {
    checkPrincipalTag(payload, at, end, entryLevel, software);
  } catch (error) {
    rethrowWithOffset(error, at);
  }
}

/** Rethrows a command's error with its offset in the payload. */
function rethrowWithOffset(error: unknown, offset: number): never {
  if (!KvorumError.is(error)) throw error;
  return throwMalformed(error.message, offset);
}

function throwMalformed(what: string, offset: number): never {
  throw new KvorumError('PROTOCOL', `malformed log entry: ${what} (byte ${offset} of its payload)`, {
    details: { offset },
  });
}
