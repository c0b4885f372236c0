// The codecs of all client operations, keyed by the operation kinds in `kv`. Numbers and flags never change
// their meaning. An invalid argument is a user error (`TOO_LARGE` or `INVALID_ARGUMENT`), whereas other
// malformed bytes are a client bug (`PROTOCOL`).

import { KvorumError } from '../../base/errors.js';
import { kvLimits, type ClientOperation } from '../../kv/commands.js';
import { changeAccessCodec } from './access.js';
import { keyCodecs } from './keys.js';
import { leaseCodecs } from './leases.js';
import {
  addFeature,
  checkAvailable,
  checkUint,
  throwMalformed,
  readUint,
  uintBytes,
  writeUint,
  type OperationCodec,
} from './layout.js';
import { transactionCodec } from './transactions.js';

type Operation<K extends ClientOperation['kind']> = Extract<ClientOperation, { readonly kind: K }>;

export const operationCodecs: { readonly [K in ClientOperation['kind']]: OperationCodec<Operation<K>> } = {
  ...keyCodecs,
  closeSession: {
    number: 4,
    flags: () => 0,
    sizeBytes: () => 0,
    write: () => undefined,
    check: (_bytes, at, _end, flags) =>
      flags === 0 ? at : throwMalformed(`a closeSession has invalid flags ${flags}`),
    read: () => ({ kind: 'closeSession' }),
  },
  transaction: transactionCodec,
  // u64 revision; flag 1: the changes of that revision are kept
  compact: {
    number: 8,
    flags: ({ keepsChanges }) => (keepsChanges === true ? 1 : 0),
    sizeBytes: () => uintBytes,
    write: (into, at, { revision }) => writeUint(into, at, revision),
    check: (bytes, at, end, flags, found) => {
      if (flags > 1) throwMalformed(`a compact has invalid flags ${flags}`);
      if (flags === 1) addFeature(found, 'etcdOption');
      checkAvailable(at, uintBytes, end);
      checkUint(bytes, at, 'revision', 1);
      return at + uintBytes;
    },
    read: (bytes, at, flags) => ({
      kind: 'compact',
      revision: readUint(bytes, at),
      ...(flags === 1 ? { keepsChanges: true } : {}),
    }),
  },
  beginRevisions: {
    number: 30,
    flags: () => 0,
    sizeBytes: () => 0,
    write: () => undefined,
    check: (_bytes, at, _end, flags) =>
      flags === 0 ? at : throwMalformed(`a beginRevisions has invalid flags ${flags}`),
    read: () => ({ kind: 'beginRevisions' }),
  },
  // u64 revision
  raiseRevision: {
    number: 14,
    flags: () => 0,
    sizeBytes: () => uintBytes,
    write: (into, at, { revision }) => writeUint(into, at, revision),
    check: (bytes, at, end, flags) => {
      if (flags !== 0) throwMalformed(`a raiseRevision has invalid flags ${flags}`);
      checkAvailable(at, uintBytes, end);
      checkUint(bytes, at, 'revision', 1);
      checkBumpedRevision(readUint(bytes, at));
      return at + uintBytes;
    },
    read: (bytes, at) => ({ kind: 'raiseRevision', revision: readUint(bytes, at) }),
  },
  ...leaseCodecs,
  changeAccess: changeAccessCodec,
};

/**
 * Throws `INVALID_ARGUMENT` if raising the store's revision to `revision` would leave too few revisions for
 * later writes.
 */
export function checkBumpedRevision(revision: number): void {
  if (revision <= kvLimits.raisedRevisionMax) return;
  throw new KvorumError(
    'INVALID_ARGUMENT',
    `cannot raise the revision to ${revision}: the limit is ${kvLimits.raisedRevisionMax}`,
  );
}
