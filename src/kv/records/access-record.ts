// The store records of the access table. Each holds one item in the encoding of access/encoding.ts, followed
// by a checksum:
//   A/r<name>   a role
//   A/s         the switch and the counters
//   A/t<id>     a token
//   A/u<name>   a user and its password hash

import { assertNever } from '../../base/assert.js';
import { asBuffer, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { AccessReader, AccessWriter } from '../access/encoding.js';
import type { AccessState, Role, Token, User } from '../access/model.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from './checksum.js';
import type { RecordKind } from './record-kind.js';
import { accessPrefix, checksumError, corruptRecordError } from './schema.js';

export type AccessItem =
  | { readonly kind: 'role'; readonly role: Role }
  | { readonly kind: 'state'; readonly state: AccessState }
  | { readonly kind: 'token'; readonly token: Token }
  | { readonly kind: 'user'; readonly user: User };

const keyLetterByKind = { role: 'r', state: 's', token: 't', user: 'u' } as const;

/** `name` is the name of a user or role, or the id of a token. */
export function accessKey(kind: AccessItem['kind'], name = ''): ByteString {
  return accessPrefix + keyLetterByKind[kind] + name;
}

export function itemStoreKey(item: AccessItem): ByteString {
  switch (item.kind) {
    case 'role':
      return accessKey('role', item.role.name);
    case 'state':
      return accessKey('state');
    case 'token':
      return accessKey('token', item.token.id);
    case 'user':
      return accessKey('user', item.user.name);
    default:
      return assertNever(item);
  }
}

function writeItem(into: AccessWriter, item: AccessItem): AccessWriter {
  switch (item.kind) {
    case 'role':
      return into.writeRole(item.role);
    case 'state': {
      const { isEnabled, version, accessRevision } = item.state;
      into.writeUint(isEnabled ? 1 : 0, 1);
      return into.writeUint(version, 8).writeUint(accessRevision, 8);
    }
    case 'token':
      return into.writeToken(item.token);
    case 'user':
      return into.writeUser(item.user).writePasswordHash(item.user.passwordHash);
    default:
      return assertNever(item);
  }
}

function readItem(from: AccessReader, letter: string | undefined): AccessItem | undefined {
  if (letter === keyLetterByKind.role) return { kind: 'role', role: from.readRole() };
  if (letter === keyLetterByKind.token) return { kind: 'token', token: from.readToken() };
  if (letter === keyLetterByKind.user) {
    return { kind: 'user', user: { ...from.readUser(), passwordHash: from.readPasswordHash() } };
  }
  if (letter !== keyLetterByKind.state) return undefined;
  const isEnabled = from.readUint(1, 1) === 1;
  return { kind: 'state', state: { isEnabled, version: from.readUint(8), accessRevision: from.readUint(8) } };
}

/** Throws CORRUPT. */
function decodeItem(storeKey: ByteString, record: Uint8Array): AccessItem {
  if (!hasValidChecksum(record)) throw checksumError(storeKey);
  const end = record.length - checksumBytes;
  const from = new AccessReader(asBuffer(record), 0, end);
  let item: AccessItem | undefined;
  try {
    item = readItem(from, storeKey[accessPrefix.length]);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    throw corruptRecordError(storeKey, `cannot be decoded: ${error.message}`);
  }
  if (item !== undefined && from.offset === end && itemStoreKey(item) === storeKey) return item;
  throw corruptRecordError(storeKey, 'does not hold the access item that its key names');
}

export const accessRecord: RecordKind<AccessItem> = {
  keyOrPrefix: accessPrefix,
  snapshotRole: 'table',
  encode: (item) => {
    const { bytes } = writeItem(new AccessWriter(), item);
    return writeChecksum(Buffer.from(bytes + '\0'.repeat(checksumBytes), 'latin1'));
  },
  decode: decodeItem,
};
