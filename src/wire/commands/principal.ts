// The principal tag that precedes a client command in the log and records its authenticated sender. These
// bytes are persistent. The tag starts with a kind, so that a later format level can add others. An anonymous
// command has no tag, unless it was authorized.
//
//   u8 1, then the principal's name up to the end of the tag
//   u8 2, u8 1 for a root user or 0, u64 accessRevision, then the name, which is empty if it is anonymous

import { writeByteString } from '../../base/bytes.js';
import type { Authorization, PrincipalName } from '../../kv/commands.js';
import type { Software } from '../../kv/format-level.js';
import { authorizationBytes, principalTagBytesMax } from '../limits.js';
import { isClientCommand } from './command-codec.js';
import { checkUint, malformed, readUint, repeatedTextReader, writeUint } from './layout.js';

const principalKind = 1;
const authorizedKind = 2;
const readName = repeatedTextReader();

/** The size of the tag. */
export function principalTagBytes(
  principal: PrincipalName | undefined,
  authorization?: Authorization,
): number {
  if (authorization !== undefined) return 1 + authorizationBytes + (principal?.length ?? 0);
  return principal === undefined ? 0 : 1 + principal.length;
}

/** Returns the offset after the tag. */
export function writePrincipalTag(
  into: Buffer,
  at: number,
  principal: PrincipalName | undefined,
  authorization?: Authorization,
): number {
  if (authorization !== undefined) {
    into[at] = authorizedKind;
    into[at + 1] = authorization.isRoot ? 1 : 0;
    writeUint(into, at + 2, authorization.accessRevision);
    return writeByteString(into, at + 1 + authorizationBytes, principal ?? '');
  }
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
  const isAuthorized = bytes[at] === authorizedKind && level >= commandLevels.changeAccess;
  if (isAuthorized) checkAuthorization(bytes, at, end);
  else if (bytes[at] !== principalKind) malformed(`its principal tag has the unknown kind ${bytes[at]}`);
  if (end - at === 1) malformed('its principal tag has an empty name');
  if (end - at > principalTagBytesMax + (isAuthorized ? authorizationBytes : 0))
    malformed(`its principal tag has ${end - at} bytes, over the limit`);
  if (!isClientCommand(bytes, end)) malformed('it has a principal tag, which only client commands may have');
}

function checkAuthorization(bytes: Buffer, at: number, end: number): void {
  if (end - at < 1 + authorizationBytes) malformed('its authorization is truncated');
  if ((bytes[at + 1] as number) > 1) malformed(`its authorization has invalid flags ${bytes[at + 1]}`);
  checkUint(bytes, at + 2, 'the access revision');
}

/** Reads the authorization, if there is one, of a tag that passed `checkPrincipalTag`. */
export function readAuthorization(bytes: Buffer, at: number): Authorization | undefined {
  if (bytes[at] !== authorizedKind) return undefined;
  return { accessRevision: readUint(bytes, at + 2), isRoot: bytes[at + 1] === 1 };
}

/** Reads the principal of a tag that passed `checkPrincipalTag`. */
export function readPrincipalTag(bytes: Buffer, at: number, end: number): PrincipalName | undefined {
  const nameAt = at + 1 + (bytes[at] === authorizedKind ? authorizationBytes : 0);
  return nameAt === end ? undefined : readName(bytes, nameAt, end);
}
