// The stamp around a client's command in the log: what the leader knows of its sender. A kind comes first, so
// that a later format level can say more in another one. These bytes are in the log for as long as the log
// is.
//
//   u8 1, the name of the principal, up to the end of the stamp
//
// An anonymous command has no stamp.

import { writeByteString } from '../../base/bytes.js';
import type { PrincipalName } from '../../kv/commands.js';
import type { Software } from '../../kv/format-level.js';
import { stampBytesMax } from '../limits.js';
import { isOfClient } from './command-codec.js';
import { malformed, repeatedTextReader } from './layout.js';

const principalKind = 1;
const readName = repeatedTextReader();

/** Length of the stamp, bytes. */
export function stampBytes(principal: PrincipalName | undefined): number {
  return principal === undefined ? 0 : 1 + principal.length;
}

/** Returns where it ends. */
export function writeStamp(into: Buffer, at: number, principal: PrincipalName | undefined): number {
  if (principal === undefined) return at;
  into[at] = principalKind;
  return writeByteString(into, at + 1, principal);
}

/**
 * Looks over the stamp, of one byte or more, from `at` up to the command at `end`. `level`: of their entry.
 * Throws `PROTOCOL`: whatever passes here can be read.
 */
export function checkStamp(
  bytes: Buffer,
  at: number,
  end: number,
  level: number,
  { commandLevels }: Pick<Software, 'commandLevels'>,
): void {
  const needed = commandLevels.principal;
  if (level < needed) malformed(`it has a stamp, which belongs to format level ${needed}`);
  if (bytes[at] !== principalKind) malformed(`its stamp is of the unknown kind ${bytes[at]}`);
  if (end - at === 1) malformed('its stamp names nobody');
  if (end - at > stampBytesMax) malformed(`its stamp has ${end - at} bytes, over the limit`);
  if (!isOfClient(bytes, end)) malformed('it has a stamp, which only commands of clients have');
}

/** Of a stamp that `checkStamp` has passed. */
export function readStamp(bytes: Buffer, at: number, end: number): PrincipalName {
  return readName(bytes, at + 1, end);
}
