// Codecs for the lease operations.
//
//   grantLease:   u64 leaseId, u64 ttlMs; flag 1: the lease is shared, or flag 2: it is a TTL lease
//   keepLeases:   u16 count, then `count` u64 leaseIds
//   revokeLease:  u64 leaseId

import { KvorumError } from '../../base/errors.js';
import {
  kvLimits,
  leaseTtlLimitMs,
  type GrantLeaseOperation,
  type RenewLeasesOperation,
  type RevokeLeaseOperation,
} from '../../kv/commands.js';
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

type LeaseOperation = GrantLeaseOperation | RenewLeasesOperation | RevokeLeaseOperation;

const sharedLeaseFlag = 1;
const ttlLeaseFlag = 2;

export const leaseCodecs: {
  readonly [K in LeaseOperation['kind']]: OperationCodec<Extract<LeaseOperation, { readonly kind: K }>>;
} = {
  grantLease: {
    number: 11,
    flags: ({ shared, holdsTtlKeys }) =>
      (shared === true ? sharedLeaseFlag : 0) | (holdsTtlKeys === true ? ttlLeaseFlag : 0),
    sizeBytes: () => 2 * uintBytes,
    write: (into, at, { leaseId, ttlMs }) => {
      writeUint(into, at, leaseId);
      writeUint(into, at + uintBytes, ttlMs);
    },
    check: (bytes, at, end, flags, found) => {
      if (flags > ttlLeaseFlag) throwMalformed(`a grantLease has invalid flags ${flags}`);
      if (flags === sharedLeaseFlag) addFeature(found, 'etcdOption');
      checkAvailable(at, 2 * uintBytes, end);
      checkUint(bytes, at, 'leaseId', 1);
      checkUint(bytes, at + uintBytes, 'ttlMs');
      const ttlMs = readUint(bytes, at + uintBytes);
      checkTtl(ttlMs, leaseTtlLimitMs(readLeaseKind(flags)));
      if (flags === ttlLeaseFlag) addFeature(found, ttlMs > kvLimits.leaseTtlMsMax ? 'longTtl' : 'ttlLease');
      return at + 2 * uintBytes;
    },
    read: (bytes, at, flags) => ({
      kind: 'grantLease',
      leaseId: readUint(bytes, at),
      ttlMs: readUint(bytes, at + uintBytes),
      ...readLeaseKind(flags),
    }),
  },
  keepLeases: {
    number: 12,
    flags: () => 0,
    sizeBytes: ({ leaseIds }) => 2 + leaseIds.length * uintBytes,
    write: (into, at, { leaseIds }) => {
      into.writeUInt16LE(leaseIds.length, at);
      for (const [i, id] of leaseIds.entries()) writeUint(into, at + 2 + i * uintBytes, id);
    },
    check: (bytes, at, end, flags) => {
      if (flags !== 0) throwMalformed(`a keepLeases has invalid flags ${flags}`);
      checkAvailable(at, 2, end);
      const count = bytes.readUInt16LE(at);
      const { keptLeasesMax } = kvLimits;
      if (count > keptLeasesMax)
        throwMalformed(`the keep-alive renews ${count} leases, over the limit of ${keptLeasesMax}`);
      checkAvailable(at, 2 + count * uintBytes, end);
      for (let i = 0; i < count; i++) checkUint(bytes, at + 2 + i * uintBytes, 'leaseId', 1);
      return at + 2 + count * uintBytes;
    },
    read: (bytes, at) => ({
      kind: 'keepLeases',
      leaseIds: Array.from({ length: bytes.readUInt16LE(at) }, (_, i) => readUint(bytes, at + 2 + i * uintBytes)),
    }),
  },
  revokeLease: {
    number: 13,
    flags: () => 0,
    sizeBytes: () => uintBytes,
    write: (into, at, { leaseId }) => writeUint(into, at, leaseId),
    check: (bytes, at, end, flags) => {
      if (flags !== 0) throwMalformed(`a revokeLease has invalid flags ${flags}`);
      checkAvailable(at, uintBytes, end);
      checkUint(bytes, at, 'leaseId', 1);
      return at + uintBytes;
    },
    read: (bytes, at) => ({ kind: 'revokeLease', leaseId: readUint(bytes, at) }),
  },
};

function readLeaseKind(flags: number): Pick<GrantLeaseOperation, 'shared' | 'holdsTtlKeys'> {
  if (flags === sharedLeaseFlag) return { shared: true };
  return flags === ttlLeaseFlag ? { holdsTtlKeys: true } : {};
}

function checkTtl(ttlMs: number, leaseTtlMsMax: number): void {
  const { leaseTtlMsMin } = kvLimits;
  if (ttlMs >= leaseTtlMsMin && ttlMs <= leaseTtlMsMax) return;
  const message = `ttlMs must be ${leaseTtlMsMin} .. ${leaseTtlMsMax}, not ${ttlMs}`;
  throw new KvorumError('INVALID_ARGUMENT', message);
}
