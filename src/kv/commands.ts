// What clients can ask of the replicated state machine, decoded, and what it answers. The bytes are `wire`'s
// matter. Keys are ByteStrings (see base/bytes.ts); revisions are integers from 1 below 2^53.

import { fromByteString, signedWordAt, type ByteString } from '../base/bytes.js';
import type { ErrorCode } from '../base/errors.js';

/** Number of a committed write transaction; the store's version. 0 stands before the first write. */
export type Revision = number;

/** 128 random bits drawn by the client, as a ByteString of 16 bytes. */
export type SessionId = ByteString;

/** Drawn at random by the client that is granted the lease; 1 .. 2^53-1. 0 stands for no lease. */
export type LeaseId = number;

/**
 * In whose name a command is sent: the URI of an identity (certificates/identity.ts), 1 ..
 * `kvLimits.principalBytesMax` bytes.
 */
export type PrincipalName = ByteString;

/** Where a write stands among those of its session. */
interface Sequenced {
  /** From 1, one per write of the session; 1 opens the session. */
  readonly sequence: number;
  /** The client has the outcomes of all sequences up to this one. */
  readonly acknowledgedThrough: number;
}

/** Names the session by its id, which is always possible, and the only way to open it. */
export interface IdStamp extends Sequenced {
  readonly sessionId: SessionId;
  /** Cluster time in milliseconds when the client drew the id, learned in the handshake. */
  readonly createdClusterTimeMs: number;
}

/** Where the command stands that opened a session: tells it from all others that had or get its slot. */
export interface Epoch {
  /** Of the entry in the log. */
  readonly epochIndex: number;
  /** Of the command in the entry, from 0. */
  readonly epochPosition: number;
}

/** What a session is given when it is opened, and its client is told. */
export interface SessionSlot extends Epoch {
  /** The lowest that was free, from 0. */
  readonly slot: number;
}

/**
 * A slot and whose it is. With the first 8 bytes of the session's id, as two signed words: a cluster that has
 * lost entries uses their indexes again, and with them their epochs.
 */
export interface SlotClaim extends SessionSlot {
  readonly firstIdWord: number;
  readonly secondIdWord: number;
}

/** What a command must say to be taken for one of the session with this id. */
export function claimOf(id: SessionId, slot: number, { epochIndex, epochPosition }: Epoch): SlotClaim {
  const bytes = fromByteString(id);
  const firstIdWord = signedWordAt(bytes, 0);
  const secondIdWord = signedWordAt(bytes, 4);
  return { slot, epochIndex, epochPosition, firstIdWord, secondIdWord };
}

/** Names the session by its slot. Never with sequence 1. */
export interface SlotStamp extends SlotClaim, Sequenced {}

/**
 * How a client's write is recognised however often it is sent (dissertation §6.3), and in whichever of the
 * two ways each copy names its session.
 */
export type SessionStamp = IdStamp | SlotStamp;

export function isBySlot(stamp: SessionStamp): stamp is SlotStamp {
  return 'slot' in stamp;
}

export interface PutOperation {
  readonly kind: 'put';
  readonly key: ByteString;
  readonly value: Uint8Array;
  readonly condition?: Condition;
  /** The key is deleted when this lease ends. Absent: the key has none, also if it had one before. */
  readonly leaseId?: LeaseId;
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
}

/** Keys from `start` (inclusive) to `end` (exclusive; `undefined`: to the last key). */
export interface KeySpan {
  readonly start: ByteString;
  readonly end: ByteString | undefined;
}

export type Relation = '=' | '!=' | '<' | '>';

/** What is compared of a key, or of every key that a span has; 0 for a key that does not exist. */
export interface CompareNumber {
  readonly kind: 'version' | 'createRevision' | 'modRevision' | 'leaseId';
  readonly of: ByteString | KeySpan;
  readonly relation: Relation;
  readonly number: number;
}

/** As `CompareNumber`, byte by byte; a key that does not exist has no value, and none holds of it. */
export interface CompareValue {
  readonly kind: 'value';
  readonly of: ByteString | KeySpan;
  readonly relation: Relation;
  readonly value: Uint8Array;
}

/**
 * No key of the span was written or deleted after the revision `since`. Holds only as long as that can be
 * told from `kvLimits.transactionSinceMax` writes, or as many keys and deleted keys.
 */
export interface CompareUnchanged {
  readonly kind: 'unchanged';
  readonly of: KeySpan;
  readonly since: Revision;
}

export type Compare = CompareNumber | CompareValue | CompareUnchanged;

/** Within a transaction: the key as the steps before this one left it. */
export interface GetStep {
  readonly kind: 'get';
  readonly key: ByteString;
}

/** As `GetStep`, of the first `limit` keys of a span. */
export interface RangeStep extends KeySpan {
  readonly kind: 'range';
  /** 1 or more. */
  readonly limit: number;
  readonly reverse: boolean;
  /** Leave the values out (empty). */
  readonly keysOnly: boolean;
}

/**
 * Changes the value that a key had before the transaction. Numbers are text: a sign and up to 18 digits; a
 * key that does not exist is incremented from 0, and becomes the operand otherwise. The whole transaction has
 * no effect where it cannot be done (mutations.ts). The key keeps its lease.
 */
export interface MutateStep {
  readonly kind: 'mutate';
  readonly key: ByteString;
  readonly how: 'increment' | 'min' | 'max' | 'append';
  readonly operand: Uint8Array;
}

/** Writes a key that nobody has: the prefix, then when it was written (stamps.ts). */
export interface PutStampedStep {
  readonly kind: 'putStamped';
  readonly prefix: ByteString;
  readonly value: Uint8Array;
  /** As of a put. */
  readonly leaseId?: LeaseId;
}

/** A put or delete in a transaction has no condition of its own: that is what compares are for. */
export type TransactionStep =
  | PutOperation
  | DeleteOperation
  | DeleteRangeOperation
  | GetStep
  | RangeStep
  | MutateStep
  | PutStampedStep
  | TransactionOperation;

/**
 * All compares hold of the state before the whole command: the steps of `success` are done, else those of
 * `failure`; all at one revision, and none of it is seen before the last one is done.
 */
export interface TransactionOperation {
  readonly kind: 'transaction';
  readonly compare: readonly Compare[];
  readonly success: readonly TransactionStep[];
  readonly failure: readonly TransactionStep[];
}

/** Ends the session of the stamp, forgetting its outcomes. */
export interface CloseSessionOperation {
  readonly kind: 'closeSession';
}

/** Forgets history before a revision. Its outcome is CONFLICT when that is above the newest. */
export interface CompactOperation {
  readonly kind: 'compact';
  readonly revision: Revision;
}

/** Moves the store's revision to at least this one (revision-gaps.ts). No effect if it is there already. */
export interface RaiseRevisionOperation {
  readonly kind: 'raiseRevision';
  /** 1 .. `kvLimits.raisedRevisionMax`. */
  readonly revision: Revision;
}

/** A lease begins: what is written under it is deleted when nobody has kept it for its time. */
export interface GrantLeaseOperation {
  readonly kind: 'grantLease';
  /** Its outcome is CONFLICT when there is such a lease already. */
  readonly leaseId: LeaseId;
  readonly ttlMs: number;
}

/** Each of these leases that exists begins its time anew; the outcome counts them. */
export interface KeepLeasesOperation {
  readonly kind: 'keepLeases';
  readonly leaseIds: readonly LeaseId[];
}

/** Ends a lease before its time; its keys are deleted at one revision. */
export interface RevokeLeaseOperation {
  readonly kind: 'revokeLease';
  readonly leaseId: LeaseId;
}

/**
 * The write is done only while the key is the one that was created at this revision: while a lock is still
 * held by whoever had it then. So nothing can be written under a lock that was lost.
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
  | RaiseRevisionOperation
  | GrantLeaseOperation
  | KeepLeasesOperation
  | RevokeLeaseOperation;

/** One write of a client. */
export interface ClientCommand {
  readonly kind: 'client';
  readonly session: SessionStamp;
  readonly operation: ClientOperation;
  readonly guard?: Guard | undefined;
  /** Said by the leader, never by the client itself. Absent: an anonymous command. */
  readonly principal?: PrincipalName | undefined;
}

/** Whoever makes commands by the thousand makes them here: V8 is quick with objects of one shape. */
export function clientCommand(
  session: SessionStamp,
  operation: ClientOperation,
  guard: Guard | undefined,
  principal: PrincipalName | undefined,
): ClientCommand {
  return { kind: 'client', session, operation, guard, principal };
}

/** From the leader: what is over by the cluster time of the entry ends, in every table; apply looks again. */
export interface ExpireTablesCommand {
  readonly kind: 'expireTables';
}

/** From the leader: the state goes to this format level (format-level.ts), and never down. */
export interface RaiseFormatCommand {
  readonly kind: 'raiseFormat';
  readonly level: number;
}

/** From the leader: history has grown older, or larger, than it is to be kept. As `CompactOperation`. */
export interface CompactHistoryCommand {
  readonly kind: 'compactHistory';
  readonly revision: Revision;
}

/**
 * From the leader: leases whose time is over by the cluster time of the entry end, the oldest deadline first,
 * as many as a command may touch keys of; apply looks again.
 */
export interface ExpireLeasesCommand {
  readonly kind: 'expireLeases';
}

export type Command =
  ClientCommand | ExpireTablesCommand | RaiseFormatCommand | CompactHistoryCommand | ExpireLeasesCommand;

/** Commands that only a leader makes. */
export type LeaderCommand = Exclude<Command, ClientCommand>;

/** Times of an entry, from its header. */
export interface EntryTimes {
  readonly clusterTimeMs: number;
  readonly wallTimeMs: number;
}

/** What became of a command that was executed. */
export type KeptCode =
  | 'OK'
  | Extract<
      ErrorCode,
      | 'CONFLICT'
      | 'TOO_LARGE'
      | 'INVALID_ARGUMENT'
      | 'LEASE_NOT_FOUND'
      | 'LEASE_LIMIT'
      | 'GUARD_FAILED'
      /** A lease belongs to somebody else. */
      | 'DENIED'
    >;

/**
 * Why a command was not executed, which tells only of its session and of the format level; not kept, so the
 * same request may meet another verdict.
 */
export type RefusalCode = Extract<
  ErrorCode,
  | 'STALE'
  | 'SESSION_EXPIRED'
  | 'SESSION_LIMIT'
  | 'UNSUPPORTED'
  /** The session belongs to somebody else. */
  | 'DENIED'
>;

/**
 * What became of one command. Stored per session as it is, so it stays small: at most 64 bytes.
 * `revision`: the store's revision after the command (for a conflict: at which the condition was judged).
 */
export interface ResultOf<C extends KeptCode | RefusalCode> {
  readonly code: C;
  readonly revision: Revision;
  /**
   * Keys deleted by a delete or with a lease, keys written or deleted by a transaction, leases that were
   * kept; 0 for others. For TOO_LARGE: the keys found in the range, at least the limit. For a transaction
   * with INVALID_ARGUMENT, LEASE_NOT_FOUND, LEASE_LIMIT or DENIED for a lease: the place of the step that
   * cannot be done, among those on the way that was taken, from 0.
   */
  readonly count: number;
  /**
   * Of a transaction: the way it took, one byte for each transaction in it that was reached, in their order:
   * 1 where all compares held, else 0.
   */
  readonly path?: ByteString;
}

/** Of a command that was executed: its session keeps it for those who ask again. */
export type KeptResult = ResultOf<KeptCode>;
export type CommandResult = KeptResult | ResultOf<RefusalCode>;

/** One version of one key. */
export interface KeyRecord {
  readonly key: ByteString;
  readonly value: Uint8Array;
  /** Revision of the put that brought the key into being. */
  readonly createRevision: Revision;
  /** Revision of this version. */
  readonly modRevision: Revision;
  /** 1 for the put that created it, one more with each put since. */
  readonly version: number;
  /** 0: no lease. */
  readonly leaseId: LeaseId;
}

/** A version that was written, or a deletion, which has no value and the numbers 0 but for its revision. */
export interface ChangeRecord extends KeyRecord {
  readonly deleted: boolean;
  /** Place among what the same revision wrote, from 0. */
  readonly sub: number;
}

/** Limits of the store, the same on every node: part of the format, not of the configuration. */
export const kvLimits = {
  keyBytesMax: 4_096,
  valueBytesMax: 1_048_576,
  /** Keys, and bytes of keys, that one command may touch. */
  commandKeysMax: 10_000,
  commandBytesMax: 8 * 1_048_576,
  /** Compares and steps of one transaction, those of the transactions in it included. */
  transactionOperationsMax: 12_000,
  /** Transactions in one command, itself included, and how deep one may be in another. */
  transactionsMax: 64,
  transactionDepthMax: 4,
  /** Keys, values and numbers of a transaction, as bytes of its command. */
  transactionBytesMax: 2 * 1_048_576,
  /** Keys and values that one transaction may read, for its compares and its steps together, bytes. */
  transactionReadBytesMax: 2 * 1_048_576,
  /** How often the compares and steps of one transaction may use a key, over all of its keys. */
  transactionKeyUsesMax: 30_000,
  /** Spans that one transaction compares, reads or deletes. */
  transactionRangesMax: 256,
  /** What a key that says when it was written has behind its prefix. */
  stampBytes: 20,
  /** Writes since its revision, or keys and deleted keys of its span, by which `unchanged` can be told. */
  transactionSinceMax: 10_000,
  /** A session without a write for this long, in cluster time, ends. */
  sessionLifeMs: 60_000,
  /** How far a session's creation time may lie ahead of the cluster time of the entry that would open it. */
  sessionAheadMsMax: 300_000,
  /** Open sessions, and so the slots that there are. */
  sessionsMax: 10_000,
  /** Outcomes kept above acknowledgedThrough in one session; also how far sequences may run ahead of it. */
  sessionWindow: 4_096,
  /** Estimated bytes of the whole session table. */
  sessionTableBytesMax: 64 * 1_048_576,
  /**
   * Outcomes that a session may hold also when the table is full; all sessions together at most as much
   * again.
   */
  sessionOutcomesAlways: 64,
  /** How long a lease lives without being kept, in cluster time. */
  leaseTtlMsMin: 1_000,
  leaseTtlMsMax: 30 * 24 * 3_600_000,
  leasesMax: 100_000,
  /** Keys of one lease, and bytes of them: they are deleted together. */
  leaseKeysMax: 10_000,
  leaseKeyBytesMax: 4 * 1_048_576,
  /** Estimated bytes of all leases with their keys. */
  leaseTableBytesMax: 128 * 1_048_576,
  /** Leases that one command keeps. */
  keptLeasesMax: 1_000,
  /** The highest revision that `raiseRevision` accepts. Leaves 2^51 revisions for writes and restores. */
  raisedRevisionMax: 3 * 2 ** 51,
  /** Room for the URI of any identity. */
  principalBytesMax: 160,
} as const;
