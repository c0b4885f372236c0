// Codecs for the access commands. The changes and the token use the encoding of kv/access/encoding.ts.
//
//   changeAccess:  flag 1: it has `ifVersion`; flag 2: `force`. u16 count, the changes, then u64 ifVersion if flagged
//   login:         the token, then the password hash

import { writeByteString, type ByteString } from '../../base/bytes.js';
import { AccessReader, AccessWriter } from '../../kv/access/encoding.js';
import { accessLimits, type AccessChange } from '../../kv/access/model.js';
import type { ChangeAccessOperation, LoginCommand } from '../../kv/commands.js';
import { extendsLogins } from '../../kv/format-level.js';
import { addFeature, throwMalformed, type OperationCodec } from './layout.js';

const hasIfVersionFlag = 1;
const forceFlag = 2;

export const changeAccessCodec: OperationCodec<ChangeAccessOperation> = {
  number: 20,
  flags: ({ ifVersion, force }) => (ifVersion === undefined ? 0 : hasIfVersionFlag) | (force ? forceFlag : 0),
  sizeBytes: (operation) => encodeChangeAccess(operation).length,
  write: (into, at, operation) => void writeByteString(into, at, encodeChangeAccess(operation)),
  check: (bytes, at, end, flags, found) => {
    if (flags > (hasIfVersionFlag | forceFlag)) throwMalformed(`a changeAccess has invalid flags ${flags}`);
    const from = new AccessReader(bytes, at, end);
    if (extendsLogins(readChangeAccess(from, flags))) addFeature(found, 'slidingLogin');
    if (flags & forceFlag) addFeature(found, 'forcedAccess');
    return from.offset;
  },
  read: (bytes, at, flags) => readChangeAccess(new AccessReader(bytes, at, bytes.length), flags),
};

function encodeChangeAccess({ changes, ifVersion }: ChangeAccessOperation): ByteString {
  const into = new AccessWriter().writeUint(changes.length, 2);
  for (const change of changes) into.writeChange(change);
  return (ifVersion === undefined ? into : into.writeUint(ifVersion, 8)).bytes;
}

function readChangeAccess(from: AccessReader, flags: number): ChangeAccessOperation {
  const changes = Array.from({ length: from.readUint(2, accessLimits.changesMax) }, () => from.readCheckedChange());
  return {
    kind: 'changeAccess',
    changes,
    ...(flags & hasIfVersionFlag ? { ifVersion: from.readUint(8) } : {}),
    ...(flags & forceFlag ? { force: true } : {}),
  };
}

/** The initial access of a bootstrap record: the fields of a `changeAccess`, as base64. */
export function encodeInitialAccess(changes: readonly AccessChange[]): string {
  return Buffer.from(encodeChangeAccess({ kind: 'changeAccess', changes }), 'latin1').toString('base64');
}

/** Throws a `KvorumError` for malformed text. */
export function decodeInitialAccess(text: string): readonly AccessChange[] {
  const bytes = Buffer.from(text, 'base64');
  const from = new AccessReader(bytes, 0, bytes.length);
  const { changes } = readChangeAccess(from, 0);
  if (from.offset !== bytes.length) throwMalformed('the initial access has trailing bytes');
  return changes;
}

/** The bytes after the command number. */
export function encodeLogin({ token, passwordHash }: LoginCommand): ByteString {
  return new AccessWriter().writeToken(token).writeFixed(passwordHash).bytes;
}

/** Reads and validates the fields of a login. */
export function readLogin(from: AccessReader): LoginCommand {
  const token = from.readToken();
  if (!token.isLogin) throwMalformed('a login must make a login token');
  return { kind: 'login', token, passwordHash: from.readFixed(accessLimits.passwordHashBytes) };
}
