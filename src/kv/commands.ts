// The decoded commands and results of the replicated state machine, and its limits. Their encoding is in
// `wire`. Keys are ByteStrings (see base/bytes.ts); revisions are positive integers below 2^53.

import { fromByteString, int32At, type ByteString } from '../base/bytes.js';
import type { ErrorCode } from '../base/errors.js';
import type { AccessChange, Token } from './access/model.js';

/**
 * The number of a committed write transaction, and so the version of the store. 0 is the state before the
 * first write.
 */
export type Revision = number;

/** 128 random bits chosen by the client, as a ByteString of 16 bytes. */
export type SessionId = ByteString;

/** Chosen at random by the client that requests the lease: 1 .. 2^53-1. 0 means no lease. */
export type LeaseId = number;

/**
 * The authenticated sender of a command: an identity URI (certificates/identity.ts) of 1 ..
 * `kvLimits.principalBytesMax` bytes.
 */
export type PrincipalName = ByteString;

/** The position of a write in its session. */
interface SequenceFields {
  /** Numbers the session's writes from 1. Sequence 1 opens the session. */
  readonly sequence: number;
  /** The client has received the results of all sequences up to this one. */
  readonly acknowledgedThrough: number;
}

/**
 * A session header that identifies the session by id. It is always valid, and the only form that can open a
 * session.
 */
export interface IdSessionHeader extends SequenceFields {
  readonly sessionId: SessionId;
  /**
   * The cluster time at which the client chose the id, in milliseconds. The client learns cluster time in the
   * handshake.
   */
  readonly createdClusterTimeMs: number;
}

/**
 * The epoch of a session: the log position of the command that opened it. It distinguishes sessions that hold
 * the same slot (see `SessionSlot`) at different times.
 */
export interface SessionEpoch {
  /** The index of the log entry. */
  readonly epochIndex: number;
  /** The position of the command in the entry, from 0. */
  readonly epochPosition: number;
}

/**
 * A slot is a small number that a session gets when it opens. It is returned to the client, whose later
 * commands can name the session by slot instead of by its 16-byte id.
 */
export interface SessionSlot extends SessionEpoch {
  /** The lowest slot that was free, from 0. */
  readonly slot: number;
}

/**
 * A slot, its epoch, and the first 8 bytes of the session id as two signed words. The id bytes are needed
 * because a cluster that has lost log entries reuses their indexes, so two sessions can have the same epoch.
 */
export interface SlotClaim extends SessionSlot {
  readonly sessionIdFirstInt32: number;
  readonly sessionIdSecondInt32: number;
}

/** Builds the claim that a command must carry to be accepted for the session with this id. */
export function createSlotClaim(id: SessionId, slot: number, { epochIndex, epochPosition }: SessionEpoch): SlotClaim {
  const bytes = fromByteString(id);
  const sessionIdFirstInt32 = int32At(bytes, 0);
  const sessionIdSecondInt32 = int32At(bytes, 4);
  return { slot, epochIndex, epochPosition, sessionIdFirstInt32, sessionIdSecondInt32 };
}

/** A session header that identifies the session by slot. Never used with sequence 1. */
export interface SlotSessionHeader extends SlotClaim, SequenceFields {}

/**
 * The session header of a write. It identifies retries of the same write (Raft dissertation §6.3), even if
 * one attempt names the session by id and another by slot.
 */
export type SessionHeader = IdSessionHeader | SlotSessionHeader;

export function usesSlot(header: SessionHeader): header is SlotSessionHeader {
  return 'slot' in header;
}

export interface PutOperation {
  readonly kind: 'put';
  readonly key: ByteString;
  readonly value: Uint8Array;
  readonly condition?: Condition;
  /** The key is deleted when this lease ends. If absent, the key is detached from any lease it had. */
  readonly leaseId?: LeaseId;
  /** Writes the key's current value again; `value` must be empty. INVALID_ARGUMENT if the key is missing. */
  readonly keepValue?: true;
  /** Leaves the key on its current lease; `leaseId` must be absent. INVALID_ARGUMENT if the key is missing. */
  readonly keepLease?: true;
}

export interface DeleteOperation {
  readonly kind: 'delete';
  readonly key: ByteString;
  readonly condition?: Condition;
}

/** Deletes every key in start (inclusive) .. end (exclusive; `undefined`: to the last key). */
export interface DeleteRangeOperation {
  readonly kind: 'deleteRange';
  readonly start: ByteString;
  readonly end: ByteString | undefined;
  /**
   * Applies `kvLimits.bulkDeleteKeysMax` and `bulkDeleteBytesMax` instead of the limits of one command. The
   * bulk deletes of a transaction share these limits.
   */
  readonly bulk?: true;
}

/** Keys from `start` (inclusive) to `end` (exclusive; `undefined`: to the last key). */
export interface KeySpan {
  readonly start: ByteString;
  readonly end: ByteString | undefined;
}

export type CompareOperator = '=' | '!=' | '<' | '>';

/** Compares a number of one key, or of every key in a span. The number is 0 for a missing key. */
export interface CompareNumber {
  readonly kind: 'version' | 'createRevision' | 'modRevision' | 'leaseId';
  readonly of: ByteString | KeySpan;
  readonly relation: CompareOperator;
  readonly number: number;
}

/** Like `CompareNumber`, but compares the value bytewise. Every comparison is false for a missing key. */
export interface CompareValue {
  readonly kind: 'value';
  readonly of: ByteString | KeySpan;
  readonly relation: CompareOperator;
  readonly value: Uint8Array;
}

/**
 * True if no key in the span was written or deleted after revision `since`. The compare is also false if it
 * is too expensive to decide: there are more than `kvLimits.transactionSinceMax` writes after `since`, and
 * the span has more than that many keys and tombstones.
 */
export interface CompareUnchanged {
  readonly kind: 'unchanged';
  readonly of: KeySpan;
  readonly since: Revision;
}

export type Compare = CompareNumber | CompareValue | CompareUnchanged;

/** Reads a key in a transaction. It sees the writes of earlier steps. */
export interface GetStep {
  readonly kind: 'get';
  readonly key: ByteString;
}

/** Like `GetStep`, for the first `limit` keys of a span. */
export interface RangeStep extends KeySpan {
  readonly kind: 'range';
  /** 1 or more. */
  readonly limit: number;
  readonly reverse: boolean;
  /** Return empty values. */
  readonly keysOnly: boolean;
}

/**
 * An atomic update of the value that the key had before the transaction. Numbers are decimal text: an
 * optional minus sign and up to 18 digits. A missing key counts as 0 for `increment` and takes the operand
 * otherwise. If the update is impossible (mutations.ts), the whole transaction has no effect. The key keeps
 * its lease.
 */
export interface MutateStep extends CounterBounds {
  readonly kind: 'mutate';
  readonly key: ByteString;
  readonly how: 'increment' | 'min' | 'max' | 'append';
  readonly operand: Uint8Array;
  /** The lease of the key if this step creates it. */
  readonly leaseId?: LeaseId;
}

/**
 * The inclusive bounds of an increment's result, of up to 18 digits. If the result is outside them, the whole
 * transaction has no effect, and its result is CONFLICT.
 */
export interface CounterBounds {
  readonly min?: bigint;
  readonly max?: bigint;
}

/** The largest number of 18 digits, which limits a counter in both directions. */
export const counterMax = 10n ** 18n - 1n;

export function hasBounds({ min, max }: CounterBounds): boolean {
  return min !== undefined || max !== undefined;
}

export function isWithinBounds(value: bigint, { min = value, max = value }: CounterBounds): boolean {
  return value >= min && value <= max;
}

/** Creates a unique sequential key: the prefix followed by the position of the write (sequential-keys.ts). */
export interface PutStampedStep {
  readonly kind: 'putStamped';
  readonly prefix: ByteString;
  readonly value: Uint8Array;
  /** As in `PutOperation`. */
  readonly leaseId?: LeaseId;
}

/**
 * Rejects the whole transaction with COMPACTED or FUTURE_REVISION unless the revision could be read before
 * the transaction. The sender reads that revision from history afterwards. The step has no result.
 */
export interface RequireRevisionStep {
  readonly kind: 'readable';
  /** 1 or more. */
  readonly revision: Revision;
}

/** A put or delete in a transaction has no condition of its own. Use the transaction's compares. */
export type TransactionStep =
  | PutOperation
  | DeleteOperation
  | DeleteRangeOperation
  | GetStep
  | RangeStep
  | MutateStep
  | PutStampedStep
  | RequireRevisionStep
  | TransactionOperation;

/**
 * Runs the `success` steps if all compares are true, and the `failure` steps otherwise. Compares see the
 * state before the whole command. All writes share one revision and become visible together.
 */
export interface TransactionOperation {
  readonly kind: 'transaction';
  readonly compare: readonly Compare[];
  readonly success: readonly TransactionStep[];
  readonly failure: readonly TransactionStep[];
}

/** What each step itself does to keys. */
const stepEffects: Readonly<Record<TransactionStep['kind'], 'stores' | 'deletes' | 'none'>> = {
  put: 'stores',
  mutate: 'stores',
  putStamped: 'stores',
  delete: 'deletes',
  deleteRange: 'deletes',
  get: 'none',
  range: 'none',
  readable: 'none',
  transaction: 'none',
};

/**
 * Whether the step stores a value. Such a step grows the store, and its response contains only what it wrote.
 */
export function writesValue({ kind }: TransactionStep): boolean {
  return stepEffects[kind] === 'stores';
}

/** Whether the step, or any step nested in it, may change a key. */
export function mayWrite(step: TransactionStep): boolean {
  if (step.kind !== 'transaction') return stepEffects[step.kind] !== 'none';
  return step.success.some(mayWrite) || step.failure.some(mayWrite);
}

/** Closes the session that sends it and discards the session's cached results. */
export interface CloseSessionOperation {
  readonly kind: 'closeSession';
}

/** Compacts history before a revision. The result is CONFLICT if that revision is in the future. */
export interface CompactOperation {
  readonly kind: 'compact';
  readonly revision: Revision;
  /**
   * Keeps the changes of `revision` itself, with the values that they replaced, so that a watch can start
   * there. The result's count is then 1 if the compacted revision rose, and 0 otherwise.
   */
  readonly keepsChanges?: true;
}

/**
 * Turns revision 0 into an empty revision 1, and has no effect at any other revision. etcd clients read
 * revision 0 as "the latest", so it cannot name a state.
 */
export interface EnsureNonzeroRevisionOperation {
  readonly kind: 'beginRevisions';
}

/**
 * Moves the store's revision forward to at least the given revision, without writing a key
 * (revision-gaps.ts). It has no effect if the store's revision is already that high.
 */
export interface BumpRevisionOperation {
  readonly kind: 'raiseRevision';
  /** 1 .. `kvLimits.raisedRevisionMax`. */
  readonly revision: Revision;
}

/** Grants a lease. Keys attached to it are deleted if it is not renewed within its TTL. */
export interface GrantLeaseOperation {
  readonly kind: 'grantLease';
  /** The result is CONFLICT if a lease with this id exists. */
  readonly leaseId: LeaseId;
  readonly ttlMs: number;
  /** Every principal may use the lease. */
  readonly shared?: true;
  /**
   * Marks a TTL lease, which holds keys with a TTL. They are data, so backups and mirrors keep them. An ordinary lease
   * holds the keys of a running process, such as its locks. A TTL lease cannot be `shared`.
   */
  readonly holdsTtlKeys?: true;
}

/** The longest TTL of a lease of this kind. */
export function leaseTtlLimitMs({
  shared,
  holdsTtlKeys,
}: Pick<GrantLeaseOperation, 'shared' | 'holdsTtlKeys'>): number {
  return shared === true || holdsTtlKeys === true ? kvLimits.longLeaseTtlMsMax : kvLimits.leaseTtlMsMax;
}

/** Renews each of these leases that exists. The result counts the renewed leases. */
export interface RenewLeasesOperation {
  readonly kind: 'keepLeases';
  readonly leaseIds: readonly LeaseId[];
}

/** Revokes a lease and deletes its keys in one revision. */
export interface RevokeLeaseOperation {
  readonly kind: 'revokeLease';
  readonly leaseId: LeaseId;
}

/**
 * Changes users, roles or tokens, or enables or disables access control. Either all of the changes are
 * applied in order, or none.
 */
export interface ChangeAccessOperation {
  readonly kind: 'changeAccess';
  readonly changes: readonly AccessChange[];
  /** The result is CONFLICT unless the access table has this version. */
  readonly ifVersion?: number;
  /** The leader proposes the change even if no root user can sign in afterwards. */
  readonly force?: true;
}

/**
 * A fencing guard. The write is applied only if the key exists with this create revision, that is, while the
 * same holder still owns the lock. A client that has lost its lock therefore cannot write.
 */
export interface Guard {
  readonly key: ByteString;
  /** 1 or more. */
  readonly createRevision: Revision;
}

export type Condition =
  /** The key's modRevision must be this one; 0: the key must not exist (`ifAbsent`). */
  { readonly kind: 'modRevision'; readonly revision: Revision };

export type ClientOperation =
  | PutOperation
  | DeleteOperation
  | DeleteRangeOperation
  | CloseSessionOperation
  | TransactionOperation
  | CompactOperation
  | BumpRevisionOperation
  | EnsureNonzeroRevisionOperation
  | GrantLeaseOperation
  | RenewLeasesOperation
  | RevokeLeaseOperation
  | ChangeAccessOperation;

/** The leader's record that it authorized a write while access control was on. */
export interface Authorization {
  /**
   * The access table's `accessRevision` when the leader allowed the write. The write is applied only if that
   * number is still current.
   */
  readonly accessRevision: number;
  readonly isRoot: boolean;
}

/** One write of a client. */
export interface ClientCommand {
  readonly kind: 'client';
  readonly session: SessionHeader;
  readonly operation: ClientOperation;
  readonly guard?: Guard | undefined;
  /** Set by the leader, never by the client. Absent for an anonymous command. */
  readonly principal?: PrincipalName | undefined;
  /** Set by the leader while access control is on. */
  readonly authorization?: Authorization | undefined;
}

/**
 * Creates a client command. Hot paths use this function so that all commands have the same V8 object shape.
 */
export function createClientCommand(
  session: SessionHeader,
  operation: ClientOperation,
  guard: Guard | undefined,
  principal: PrincipalName | undefined,
  authorization?: Authorization,
): ClientCommand {
  return { kind: 'client', session, operation, guard, principal, authorization };
}

/**
 * Proposed by the leader: expires whatever is due at the entry's cluster time, in every table. Apply rechecks
 * the deadlines.
 */
export interface ExpireTablesCommand {
  readonly kind: 'expireTables';
}

/**
 * Proposed by the leader: upgrades the state to this format level (format-level.ts). The level never
 * decreases.
 */
export interface UpgradeFormatCommand {
  readonly kind: 'raiseFormat';
  readonly level: number;
}

/** Proposed by the leader when history exceeds its retention age or size. Acts like `CompactOperation`. */
export interface CompactHistoryCommand {
  readonly kind: 'compactHistory';
  readonly revision: Revision;
}

/**
 * Proposed by the leader: expires the leases that are due at the entry's cluster time, oldest deadline first,
 * up to the key limit of one command. Apply rechecks the deadlines.
 */
export interface ExpireLeasesCommand {
  readonly kind: 'expireLeases';
}

/** Proposed by the leader after it has verified a password: adds a login token. */
export interface LoginCommand {
  readonly kind: 'login';
  readonly token: Token;
  /** The hash that the password matched. The result is DENIED if the user's hash has changed since. */
  readonly passwordHash: ByteString;
}

/**
 * Moves the deadlines of all TTL leases earlier. Only the leader of a test cluster proposes it, for `skip`. It is in the
 * log so that nodes that are down, or that replay their log, reach the same state.
 */
export interface AgeTtlLeasesCommand {
  readonly kind: 'ageTtlLeases';
  readonly byMs: number;
}

/**
 * Moves the deadlines of TTL leases earlier by the length of an outage, during which cluster time stood still. It
 * affects only leases that were last granted or renewed at or before `throughMs`, in cluster time.
 */
export interface CountOutageCommand {
  readonly kind: 'countOutage';
  readonly byMs: number;
  readonly throughMs: number;
}

export type Command =
  | ClientCommand
  | LoginCommand
  | ExpireTablesCommand
  | UpgradeFormatCommand
  | CompactHistoryCommand
  | ExpireLeasesCommand
  | AgeTtlLeasesCommand
  | CountOutageCommand;

/** Commands that only a leader proposes. */
export type LeaderCommand = Exclude<Command, ClientCommand>;

/** The timestamps in an entry's header. */
export interface EntryTimes {
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
}

/** The result codes of an executed command. */
export type ExecutedResultCode =
  | 'OK'
  | Extract<
      ErrorCode,
      | 'CONFLICT'
      | 'TOO_LARGE'
      | 'INVALID_ARGUMENT'
      | 'LEASE_NOT_FOUND'
      | 'LEASE_LIMIT'
      | 'GUARD_FAILED'
      /** A `readable` step failed. */
      | 'COMPACTED'
      | 'FUTURE_REVISION'
      /** The lease belongs to another principal. */
      | 'DENIED'
    >;

/**
 * The reasons why a command is rejected without being executed. They depend only on its session, the
 * format level and its authorization. They are not cached, so a retry may get a different result.
 */
export type RejectionCode = Extract<
  ErrorCode,
  | 'STALE'
  | 'SESSION_EXPIRED'
  | 'SESSION_LIMIT'
  | 'UNSUPPORTED'
  /** The session belongs to another principal. */
  | 'DENIED'
  /** Access control is on, and the command was not authorized at the current access revision. */
  | 'UNAVAILABLE'
>;

/**
 * The result of one command. Sessions store it as is, so it is limited to 64 bytes. `revision` is the store's
 * revision after the command; for a conflict, the revision at which the condition was evaluated.
 */
export interface ResultWithCode<C extends ExecutedResultCode | RejectionCode> {
  readonly code: C;
  readonly revision: Revision;
  /**
   * The number of keys deleted by a delete or with a lease, of keys written or deleted by a transaction, or
   * of leases renewed; otherwise 0. For TOO_LARGE: the keys found in the range, at least the limit. For a
   * transaction that fails because of one step: the index of that step among the steps of the branches
   * taken, from 0.
   */
  readonly count: number;
  /**
   * The branches that a transaction took: one byte for each transaction reached, nested ones included, in
   * order. The byte is 1 if all compares were true, else 0.
   */
  readonly path?: ByteString;
}

/** The result of an executed command. Its session caches it for retries. */
export type CachedResult = ResultWithCode<ExecutedResultCode>;
export type CommandResult = CachedResult | ResultWithCode<RejectionCode>;

/** One version of one key. */
export interface KeyRecord {
  readonly key: ByteString;
  readonly value: Uint8Array;
  /** The revision of the put that created the key. */
  readonly createRevision: Revision;
  /** Revision of this version. */
  readonly modRevision: Revision;
  /** 1 for the put that created the key, incremented by each later put. */
  readonly version: number;
  /** 0: no lease. */
  readonly leaseId: LeaseId;
}

/** A put or a deletion. A deletion has an empty value, and all its numbers except its revision are 0. */
export interface ChangeRecord extends KeyRecord {
  readonly deleted: boolean;
  /** The position of the write within its revision, from 0. */
  readonly sub: number;
}

/**
 * The limits of the store. They are part of the format and cannot be configured, so all nodes agree on them.
 */
export const kvLimits = {
  keyBytesMax: 4_096,
  valueBytesMax: 1_048_576,
  /** The limit of a put's value and of a compared value, from the format level of the etcd API on. */
  largeValueBytesMax: 1_572_864,
  /** The number of keys, and their total bytes, that one command may touch. */
  commandKeysMax: 10_000,
  commandBytesMax: 8 * 1_048_576,
  /** The number of keys, and their total bytes, that the bulk deletes of one command may remove. */
  bulkDeleteKeysMax: 250_000,
  bulkDeleteBytesMax: 32 * 1_048_576,
  /** Replaces `bulkDeleteKeysMax` below the format level `largeBulkDelete`. */
  smallBulkDeleteKeysMax: 100_000,
  /** Compares and steps in one transaction, including nested transactions. */
  transactionOperationsMax: 12_000,
  /** Transactions in one command, including the outermost, and their nesting depth. */
  transactionsMax: 64,
  transactionDepthMax: 4,
  /** The encoded size of a transaction's keys, values and numbers. */
  transactionBytesMax: 2 * 1_048_576,
  /** Bytes of keys and values that one transaction may read, in compares and steps together. */
  transactionReadBytesMax: 2 * 1_048_576,
  /**
   * The total number of key uses by the compares and steps of one transaction. A key that is used twice
   * counts twice.
   */
  transactionKeyUsesMax: 30_000,
  /** Spans that one transaction compares, reads or deletes. */
  transactionRangesMax: 256,
  /** The length of the suffix that a sequential key adds to its prefix. */
  stampBytes: 20,
  /**
   * The most records that an `unchanged` compare examines. These are either the writes since its revision, or
   * the keys and tombstones in its span.
   */
  transactionSinceMax: 10_000,
  /** A session expires after this much cluster time without a write. */
  sessionTtlMs: 60_000,
  /** How far a session's creation time may be ahead of the cluster time of the entry that opens it. */
  sessionAheadMsMax: 300_000,
  /** The number of slots, and of open sessions apart from the reserve (tables/session-reserve.ts). */
  sessionsMax: 10_000,
  /**
   * The most results that one session caches above `acknowledgedThrough`. It is also how far a sequence may
   * run ahead of `acknowledgedThrough`.
   */
  sessionWindow: 4_096,
  /** Estimated bytes of the whole session table. */
  sessionTableBytesMax: 64 * 1_048_576,
  /**
   * The number of results that a session may cache even when the session table is full. Summed over all
   * sessions, this allowance at most doubles the table's size.
   */
  sessionOutcomesGuaranteed: 64,
  /** The bounds of a lease's TTL, in cluster time. */
  leaseTtlMsMin: 1_000,
  leaseTtlMsMax: 30 * 24 * 3_600_000,
  /**
   * Replaces `leaseTtlMsMax` for shared leases, as in etcd, and from the format level `longTtl` on for TTL leases, which
   * hold the copies of their keys.
   */
  longLeaseTtlMsMax: 9_000_000_000_000,
  /** The longest TTL that a caller may give a key. Its lease is rounded up, and so can be longer. */
  keyTtlMsMax: 400 * 24 * 3_600_000,
  leasesMax: 100_000,
  /**
   * The number of keys on one lease, and their total bytes. They are limited because they are deleted
   * together.
   */
  leaseKeysMax: 10_000,
  leaseKeyBytesMax: 4 * 1_048_576,
  /** Estimated bytes of all leases with their keys. */
  leaseTableBytesMax: 128 * 1_048_576,
  /**
   * How far ordinary leases may exceed `leasesMax`, `leaseTableBytesMax` and a user's limit while TTL leases fill them
   * (tables/lease-capacity.ts).
   */
  reservedLeases: 10_000,
  reservedLeaseBytes: 16 * 1_048_576,
  reservedUserLeases: 2_500,
  /** Leases that one command may renew. */
  keptLeasesMax: 1_000,
  /** The highest revision that `raiseRevision` accepts. Leaves 2^51 revisions for writes and restores. */
  raisedRevisionMax: 3 * 2 ** 51,
  /** Large enough for any identity URI. */
  principalBytesMax: 160,
} as const;

/**
 * An etcd client can give a key a TTL only through a lease, and uses the same leases for its locks and registrations.
 * Those are short, because they must end soon after their holder, so a lease of at least this length counts as a TTL.
 */
export const copiedEtcdLeaseTtlMsMin = 600_000;
