// The principal tag that precedes a client command in the log and records its authenticated sender. These
// bytes are persistent. The tag starts with a kind, so that a later format level can add others. An anonymous
// command has no tag.
//
//   u8 1, then the principal's name up to the end of the tag

import { writeByteString } from '../../base/bytes.js';
import type { PrincipalName } from '../../kv/commands.js';
import type { Software } from '../../kv/format-level.js';
import { principalTagBytesMax } from '../limits.js';
import { isClientCommand } from './command-codec.js';
import { malformed, repeatedTextReader } from './layout.js';

const principalKind = 1;
const readName = repeatedTextReader();

/** The size of the tag. */
export function principalTagBytes(principal: PrincipalName | undefined): number {
  return principal === undefined ? 0 : 1 + principal.length;
}

/** Returns the offset after the tag. */
export function writePrincipalTag(into: Buffer, at: number, principal: PrincipalName | undefined): number {
  if (principal === undefined) return at;
  into[at] = principalKind;
  return writeByteString(into, at + 1, principal);
}

/**
 * Validates the non-empty tag from `at` up to the command at `end`. `level` is the entry's format level.
 * Throws `PROTOCOL`: a tag that passes can always be decoded.
 */
export function checkPrincipalTag(
  bytes: Buffer,
  at: number,
  end: number,
  level: number,
  { commandLevels }: Pick<Software, 'commandLevels'>,
): void {
  const needed = commandLevels.principal;
  if (level < needed) malformed(`it has a principal tag, which needs format level ${needed}`);
  if (bytes[at] !== principalKind) malformed(`its principal tag has the unknown kind ${bytes[at]}`);
  if (end - at === 1) malformed('its principal tag has an empty name');
  if (end - at > principalTagBytesMax) malformed(`its principal tag has ${end - at} bytes, over the limit`);
  if (!isClientCommand(bytes, end)) malformed('it has a principal tag, which only client commands may have');
}

/** Reads a tag that passed `checkPrincipalTag`. */
export function readPrincipalTag(bytes: Buffer, at: number, end: number): PrincipalName {
  return readName(bytes, at + 1, end);
}
