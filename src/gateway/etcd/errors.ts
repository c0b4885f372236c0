// etcd's errors, and the mapping of kvorum's errors to them. Clients compare whole messages, so these texts
// are part of the protocol and nothing may be appended to them.

import { KvorumError, type ErrorCode } from '../../base/errors.js';

export const grpcCodes = {
  OK: 0,
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  UNAUTHENTICATED: 16,
} as const;

export type GrpcCode = (typeof grpcCodes)[keyof typeof grpcCodes];

/** The status with which a call fails. */
export class EtcdError extends Error {
  override readonly name: string = 'EtcdError';
  readonly code: GrpcCode;

  constructor(code: GrpcCode, message: string) {
    super(message);
    this.code = code;
  }
}

/** Creates an error with etcd's message prefix. */
export function serverError(code: keyof typeof grpcCodes, text: string): EtcdError {
  return new EtcdError(grpcCodes[code], `etcdserver: ${text}`);
}

/** Shared instances, because capturing a stack trace for each of many failing calls would block the node. */
export const etcdErrors = {
  emptyKey: serverError('INVALID_ARGUMENT', 'key is not provided'),
  valueProvided: serverError('INVALID_ARGUMENT', 'value is provided'),
  leaseProvided: serverError('INVALID_ARGUMENT', 'lease is provided'),
  invalidSortOption: serverError('INVALID_ARGUMENT', 'invalid sort option'),
  keyNotFound: serverError('INVALID_ARGUMENT', 'key not found'),
  tooManyOperations: serverError('INVALID_ARGUMENT', 'too many operations in txn request'),
  duplicateKey: serverError('INVALID_ARGUMENT', 'duplicate key given in txn request'),
  requestTooLarge: serverError('INVALID_ARGUMENT', 'request is too large'),
  userEmpty: serverError('INVALID_ARGUMENT', 'user name is empty'),
  authFailed: serverError('INVALID_ARGUMENT', 'authentication failed, invalid user ID or password'),
  leaseNotFound: serverError('NOT_FOUND', 'requested lease not found'),
  memberNotFound: serverError('NOT_FOUND', 'member not found'),
  permissionDenied: serverError('PERMISSION_DENIED', 'permission denied'),
  noSpace: serverError('RESOURCE_EXHAUSTED', 'mvcc: database space exceeded'),
  tooManyRequests: serverError('RESOURCE_EXHAUSTED', 'too many requests'),
  leaseExists: serverError('FAILED_PRECONDITION', 'lease already exists'),
  authNotEnabled: serverError('FAILED_PRECONDITION', 'authentication is not enabled'),
  badLeaderTransferee: serverError('FAILED_PRECONDITION', 'bad leader transferee'),
  compacted: serverError('OUT_OF_RANGE', 'mvcc: required revision has been compacted'),
  futureRevision: serverError('OUT_OF_RANGE', 'mvcc: required revision is a future revision'),
  leaseTtlTooLarge: serverError('OUT_OF_RANGE', 'too large lease TTL'),
  invalidAuthToken: serverError('UNAUTHENTICATED', 'invalid auth token'),
  noLeader: serverError('UNAVAILABLE', 'no leader'),
  timedOut: serverError('UNAVAILABLE', 'request timed out'),
  stopped: serverError('UNAVAILABLE', 'server stopped'),
  electionNoLeader: new EtcdError(grpcCodes.UNKNOWN, 'election: no leader'),
  electionNotLeader: new EtcdError(grpcCodes.UNKNOWN, 'election: not leader'),
  sessionExpired: new EtcdError(grpcCodes.UNKNOWN, 'mutex: session is expired'),
  cancelled: new EtcdError(grpcCodes.CANCELLED, 'context canceled'),
  deadlineExceeded: new EtcdError(grpcCodes.DEADLINE_EXCEEDED, 'context deadline exceeded'),
} as const;

export const originRejectedError = new EtcdError(
  grpcCodes.PERMISSION_DENIED,
  'kvorum: web pages may not use the etcd API (the request has an Origin header)',
);

const refusalCodes: readonly GrpcCode[] = [
  grpcCodes.UNAUTHENTICATED,
  grpcCodes.PERMISSION_DENIED,
  grpcCodes.RESOURCE_EXHAUSTED,
];
/** etcd reports these as invalid arguments. */
const otherRefusals = [etcdErrors.userEmpty, etcdErrors.authFailed, etcdErrors.requestTooLarge];

/** Whether a call was turned away because of its credentials, a missing right or a limit. */
export function isRefusal(error: EtcdError): boolean {
  return refusalCodes.includes(error.code) || otherRefusals.includes(error);
}

const etcdErrorsByCode: Readonly<Partial<Record<ErrorCode, EtcdError>>> = {
  TOO_LARGE: etcdErrors.requestTooLarge,
  LEASE_NOT_FOUND: etcdErrors.leaseNotFound,
  DENIED: etcdErrors.permissionDenied,
  NO_SPACE: etcdErrors.noSpace,
  OVERLOADED: etcdErrors.tooManyRequests,
  SESSION_LIMIT: etcdErrors.tooManyRequests,
  COMPACTED: etcdErrors.compacted,
  FUTURE_REVISION: etcdErrors.futureRevision,
  TIMEOUT: etcdErrors.timedOut,
  UNAVAILABLE: etcdErrors.timedOut,
  NOT_LEADER: etcdErrors.timedOut,
  RESULT_GONE: etcdErrors.timedOut,
  SESSION_EXPIRED: etcdErrors.timedOut,
  STALE: etcdErrors.timedOut,
  ABORTED: etcdErrors.cancelled,
  CLOSED: etcdErrors.stopped,
  DIVERGED: etcdErrors.stopped,
};

/** The status for anything that a handler throws. */
export function toEtcdError(error: unknown): EtcdError {
  if (error instanceof EtcdError) return error;
  if (!KvorumError.is(error)) {
    return new EtcdError(grpcCodes.INTERNAL, `kvorum: internal error: ${String(error)}`);
  }
  // A write that may have been applied is reported as a timeout, because every other error tells an etcd
  // client that nothing was written.
  if (error.outcome !== 'none') return etcdErrors.timedOut;
  const known = etcdErrorsByCode[error.code];
  if (known !== undefined) return known;
  const message = `kvorum: ${error.message}`;
  if (error.code === 'INVALID_ARGUMENT') return new EtcdError(grpcCodes.INVALID_ARGUMENT, message);
  // Clients retry `too many requests`, which does not help with a lease that is full.
  const isPermanent = error.code === 'UNSUPPORTED' || error.code === 'LEASE_LIMIT';
  return new EtcdError(isPermanent ? grpcCodes.FAILED_PRECONDITION : grpcCodes.INTERNAL, message);
}
