// The principal tag that precedes a client command in the log and records its authenticated sender. These
// bytes are persistent. The tag starts with a kind, so that a later format level can add others. An anonymous
// command has no tag, unless it was authorized.
//
//   u8 1, then the principal's name up to the end of the tag
//   u8 2, u8 1 for a root user or 0, u64 accessRevision, then the name, which is empty if it is anonymous

import { writeByteString } from '../../base/bytes.js';
import type { Authorization, PrincipalName } from '../../kv/commands.js';
import type { FormatSupport } from '../../kv/format-level.js';
import { authorizationBytes, principalTagBytesMax } from '../limits.js';
import { isClientCommand } from './command-codec.js';
import { checkUint, throwMalformed, readUint, cachingTextReader, writeUint } from './layout.js';

const principalTagKind = 1;
const authorizedTagKind = 2;
const readName = cachingTextReader();

/** The size of the tag. */
export function principalTagBytes(principal: PrincipalName | undefined, authorization?: Authorization): number {
  if (authorization !== undefined) return 1 + authorizationBytes + (principal?.length ?? 0);
  return principal === undefined ? 0 : 1 + principal.length;
}

/**
 * Writes the tags of one entry. Consecutive commands usually have the same tag, and copying it word by word is
 * several times faster than encoding it again.
 */
export class PrincipalTagWriter {
  private readonly payload: Buffer;
  private readonly view: DataView;
  /** The last tag, and its position. */
  private principal: PrincipalName | undefined = undefined;
  private authorization: Authorization | undefined = undefined;
  private lastOffset = 0;
  private lastTagBytes = 0;

  constructor(payload: Buffer) {
    this.payload = payload;
    this.view = new DataView(payload.buffer, payload.byteOffset, payload.length);
  }

  /** Returns the offset after the tag. */
  write(at: number, principal: PrincipalName | undefined, authorization: Authorization | undefined): number {
    const { view, lastOffset, lastTagBytes } = this;
    if (principal !== this.principal || authorization !== this.authorization) {
      this.principal = principal;
      this.authorization = authorization;
      this.lastOffset = at;
      this.lastTagBytes = writePrincipalTag(this.payload, at, principal, authorization) - at;
      return at + this.lastTagBytes;
    }
    let i = 0;
    for (; i + 4 <= lastTagBytes; i += 4) view.setInt32(at + i, view.getInt32(lastOffset + i, true), true);
    for (; i < lastTagBytes; i++) view.setUint8(at + i, view.getUint8(lastOffset + i));
    return at + lastTagBytes;
  }
}

/** Returns the offset after the tag. */
function writePrincipalTag(
  into: Buffer,
  at: number,
  principal: PrincipalName | undefined,
  authorization?: Authorization,
): number {
  if (authorization !== undefined) {
    into[at] = authorizedTagKind;
    into[at + 1] = authorization.isRoot ? 1 : 0;
    writeUint(into, at + 2, authorization.accessRevision);
    return writeByteString(into, at + 1 + authorizationBytes, principal ?? '');
  }
  if (principal === undefined) return at;
  into[at] = principalTagKind;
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
  { commandLevels }: Pick<FormatSupport, 'commandLevels'>,
): void {
  const needed = commandLevels.principal;
  if (level < needed) throwMalformed(`it has a principal tag, which needs format level ${needed}`);
  const isAuthorized = bytes[at] === authorizedTagKind && level >= commandLevels.changeAccess;
  if (isAuthorized) checkAuthorization(bytes, at, end);
  else if (bytes[at] !== principalTagKind) throwMalformed(`its principal tag has the unknown kind ${bytes[at]}`);
  if (end - at === 1) throwMalformed('its principal tag has an empty name');
  if (end - at > principalTagBytesMax + (isAuthorized ? authorizationBytes : 0))
    throwMalformed(`its principal tag has ${end - at} bytes, over the limit`);
  if (!isClientCommand(bytes, end)) throwMalformed('it has a principal tag, which only client commands may have');
}

function checkAuthorization(bytes: Buffer, at: number, end: number): void {
  if (end - at < 1 + authorizationBytes) throwMalformed('its authorization is truncated');
  if ((bytes[at + 1] as number) > 1) throwMalformed(`its authorization has invalid flags ${bytes[at + 1]}`);
  checkUint(bytes, at + 2, 'the access revision');
}

/** Reads the tags of one entry. A tag that repeats the previous one is not decoded again. */
export class PrincipalTagReader {
  /** The content of the last tag. */
  principal: PrincipalName | undefined = undefined;
  authorization: Authorization | undefined = undefined;
  private readonly payload: Buffer;
  /** Created for the second tag, so that an entry without tags does not pay for it. */
  private view: DataView | undefined = undefined;
  private lastOffset = 0;
  private lastTagBytes = 0;

  constructor(payload: Buffer) {
    this.payload = payload;
  }

  /** The tag must have passed `checkPrincipalTag`. */
  read(at: number, end: number): void {
    if (end - at === this.lastTagBytes && this.isRepeatedAt(at)) return;
    const { payload } = this;
    const isAuthorized = payload[at] === authorizedTagKind;
    const nameAt = at + 1 + (isAuthorized ? authorizationBytes : 0);
    this.principal = nameAt === end ? undefined : readName(payload, nameAt, end);
    this.authorization = isAuthorized
      ? { accessRevision: readUint(payload, at + 2), isRoot: payload[at + 1] === 1 }
      : undefined;
    this.lastOffset = at;
    this.lastTagBytes = end - at;
  }

  private isRepeatedAt(at: number): boolean {
    const { payload, lastOffset, lastTagBytes } = this;
    const view = (this.view ??= new DataView(payload.buffer, payload.byteOffset, payload.length));
    let i = 0;
    for (; i + 4 <= lastTagBytes; i += 4)
      if (view.getInt32(at + i, true) !== view.getInt32(lastOffset + i, true)) return false;
    for (; i < lastTagBytes; i++) if (payload[at + i] !== payload[lastOffset + i]) return false;
    return true;
  }
}
