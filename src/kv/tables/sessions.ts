// The session table, which makes writes exactly-once (Raft dissertation §6.3). Each session caches its
// results above `acknowledgedThrough`, so a retry gets the cached result instead of being executed again.
//
// A command of an unknown session is never executed, and a session is never opened twice: it is removed only
// once its first command (sequence 1) is too old to open it again. Only the owner can change a session or
// learn anything about it. A command may name its session by slot, a small number that is reused after the
// session ends. It also carries the epoch, the log position at which the session opened, so it is never
// attributed to a later session in that slot. All decisions depend only on the log entries.

import { asBuffer, putUint64, type ByteString } from '../../base/bytes.js';
import { Hash64 } from '../../base/hash.js';
import { namesByCode } from '../../base/enum-codes.js';
import {
  createSlotClaim,
  usesSlot,
  kvLimits,
  type SessionEpoch,
  type ExecutedResultCode,
  type CachedResult,
  type PrincipalName,
  type RejectionCode,
  type SessionId,
  type SessionSlot,
  type SessionHeader,
  type SlotClaim,
} from '../commands.js';
import { checksumBytes, hasValidChecksum, writeChecksum } from '../records/checksum.js';
import type { RecordKind } from '../records/record-kind.js';
import {
  corruptRecordError,
  readNumber,
  checksumError,
  sessionKey,
  sessionPrefix,
  withoutPrefix,
} from '../records/schema.js';
import { ContentHash } from '../state-hash.js';
import type { StoreOperation } from '../store.js';
import { mayUseOwned, ownerBytes, OwnerCounts, readOwner, writeOwner } from './owner.js';
import { withReserve } from './session-reserve.js';
import { isSameClaim, SessionSlots } from './slots.js';
import { hashTableRecord, type ReplicatedTable, type TableKind } from './table.js';
import { highestUsage, type TableUsage } from './usage.js';

/** `'execute'` for a new command, a rejection code, or the cached result of a duplicate. */
export type SessionCheckResult = 'execute' | RejectionCode | CachedResult;

export interface Session {
  readonly id: SessionId;
  readonly owner: PrincipalName | undefined;
  /** Hash of the id and the owner, for the state hash. */
  readonly idHigh: number;
  readonly idLow: number;
  /**
   * The session's slot while it is open. Sessions opened before the format level that introduced slots, or from
   * the reserve, have none.
   */
  slotClaim: SlotClaim | undefined;
  /** The cluster time at which the client claims to have chosen the id. */
  readonly createdMs: number;
  /**
   * The cluster time from which the session may be removed. Invariant: at least `createdMs` plus the session
   * TTL, so a late copy of sequence 1 either finds the session or is too old to open it.
   */
  deadlineMs: number;
  /** The client has received all results through this sequence. Never decreases. */
  acknowledgedThrough: number;
  /** Closed by the client. The session stays until its deadline only to reject late duplicates. */
  isClosed: boolean;
  /** Cached results by sequence. All are above `acknowledgedThrough` and within the window. */
  readonly resultsBySequence: Map<number, CachedResult>;
  /** The encoded size of the transaction paths in the cached results. */
  branchPathBytes: number;
  /** Changed since the last flush. */
  isDirty: boolean;
  /** The hash of the session's record as of the last flush; (0, 0) if it has none. */
  flushedHashHigh: number;
  flushedHashLow: number;
}

// The bytes charged against the table's limit per session and per result. Part of the format: replicas must
// agree.
const sessionOverheadBytes = 256;
const cachedResultBytes = 96;

const storedHeaderBytes = 29;
/** The bits of the flags byte in a session record. */
const sessionFlags = { closed: 1, owned: 2, slotted: 4 } as const;
/** u32 slot, u32 position and u64 index of the epoch. */
const storedSlotBytes = 16;
/** The size of one result in a session record, without a transaction path. */
const storedResultBytes = 15;
/** A transaction's path has a u8 length. */
const storedPathBytesMax = 256;
/** Set in the code byte if a u8 length and a transaction path follow. */
const hasPathFlag = 0x80;
/** These numbers are stored in session records and must never change. */
const numbersByCode: Readonly<Record<ExecutedResultCode, number>> = {
  OK: 0,
  CONFLICT: 1,
  TOO_LARGE: 2,
  INVALID_ARGUMENT: 3,
  LEASE_NOT_FOUND: 4,
  LEASE_LIMIT: 5,
  GUARD_FAILED: 6,
  DENIED: 7,
  COMPACTED: 20,
  FUTURE_REVISION: 21,
};
const codesByNumber: readonly ExecutedResultCode[] = namesByCode(numbersByCode);

export class SessionTable implements ReplicatedTable {
  readonly hash = new ContentHash();
  private readonly sessions = new Map<SessionId, Session>();
  private readonly slots = new SessionSlots<Session>();
  /** Sessions changed since the last flush, in order of first change. */
  private dirtySessions: Session[] = [];
  private dirtyBytes = 0;
  /** The estimated size of all sessions and their cached results. */
  private memoryBytes = 0;
  private openCount = 0;
  private readonly openCountsByOwner = new OwnerCounts();
  /** A lower bound of the earliest session deadline. */
  private deadlineLowerBoundMs = Infinity;

  /** Open sessions. */
  get size(): number {
    return this.openCount;
  }

  /** A lower bound of the next session expiry, in cluster time. It is exact after each `expire`. */
  get nextDeadlineMs(): number | undefined {
    return this.sessions.size === 0 ? undefined : this.deadlineLowerBoundMs;
  }

  get flushBytes(): number {
    return this.dirtyBytes;
  }

  /** The owner's open sessions. */
  countForOwner(owner: PrincipalName | undefined): number {
    return this.openCountsByOwner.countFor(owner);
  }

  /** The limit of which the largest share is in use, not counting the reserve. */
  highestUsage(limitOfUser: (user: string) => number): TableUsage {
    const usages: TableUsage[] = [
      { used: this.openCount, limit: kvLimits.sessionsMax, unit: 'sessions' },
      { used: this.memoryBytes, limit: kvLimits.sessionTableBytesMax, unit: 'bytes' },
    ];
    for (const [user, used] of this.openCountsByOwner.entries()) {
      if (user !== undefined) usages.push({ used, limit: limitOfUser(user), unit: 'sessions', user });
    }
    return highestUsage(usages);
  }

  /** Whether executing a command with this header opens a session. */
  opensSession(header: SessionHeader): boolean {
    return header.sequence === 1 && this.find(header) === undefined;
  }

  /** Whether no limit of the table can reject this command after `commandCount` others, of which `openingCount` open sessions. */
  hasCapacityAfter(header: SessionHeader, commandCount: number, openingCount: number): boolean {
    const resultBytes = (commandCount + 1) * (cachedResultBytes + storedPathBytesMax);
    const openingBytes = (openingCount + 1) * (sessionOverheadBytes + 1 + kvLimits.principalBytesMax);
    return (
      this.memoryBytes + resultBytes + openingBytes <= kvLimits.sessionTableBytesMax &&
      (!this.opensSession(header) || this.openCount + openingCount < kvLimits.sessionsMax)
    );
  }

  /** Whether the result of the command with this header is cached. */
  hasResult(header: SessionHeader): boolean {
    return this.find(header)?.resultsBySequence.has(header.sequence) === true;
  }

  /** Returns `undefined` if the session does not exist or has no slot. */
  findSlot(id: SessionId): SessionSlot | undefined {
    const claim = this.sessions.get(id)?.slotClaim;
    return claim && { slot: claim.slot, epochIndex: claim.epochIndex, epochPosition: claim.epochPosition };
  }

  /**
   * Decides how to handle a command with a valid session header, without changing anything. `closes` is true
   * if the command closes its session. A new session may exceed the limits by `reservePercent`.
   */
  checkCommand(
    header: SessionHeader,
    nowMs: number,
    closes: boolean,
    principal?: PrincipalName,
    reservePercent = 0,
  ): SessionCheckResult {
    const session = this.find(header);
    if (session === undefined) return this.checkNewSession(header, nowMs, principal, reservePercent);
    if (!mayUseOwned(session.owner, principal)) return 'DENIED';
    if (session.isClosed) return 'SESSION_EXPIRED';
    const { sequence } = header;
    if (sequence <= session.acknowledgedThrough) return 'STALE';
    const outcome = session.resultsBySequence.get(sequence);
    if (outcome !== undefined) return outcome;
    const acknowledged = Math.max(session.acknowledgedThrough, acknowledgedSequence(header));
    if (sequence > acknowledged + kvLimits.sessionWindow) return 'SESSION_LIMIT';
    // Closing caches no result and frees space. A full table rejects only the sessions that fill it, so
    // clients that never acknowledge cannot stall a client with few cached results.
    const isFull = this.memoryBytes + cachedResultBytes > kvLimits.sessionTableBytesMax;
    const isRejected = isFull && !closes && session.resultsBySequence.size >= kvLimits.sessionOutcomesGuaranteed;
    return isRejected ? 'SESSION_LIMIT' : 'execute';
  }

  /**
   * Records a command's arrival after `checkCommand`, whatever the verdict: opens or refreshes the session and drops
   * acknowledged results. Returns the session, or `undefined` if there is none or it belongs to another
   * principal. A new session gets a slot only if `epoch` is given.
   */
  recordCommandArrival(
    header: SessionHeader,
    nowMs: number,
    verdict: SessionCheckResult,
    principal?: PrincipalName,
    epoch?: SessionEpoch,
  ): Session | undefined {
    if (verdict === 'DENIED') return undefined;
    let session = this.find(header);
    if (session === undefined) {
      if (verdict !== 'execute' || usesSlot(header)) return undefined;
      session = newSession(header.sessionId, principal, header.createdClusterTimeMs, nowMs);
      // Slots stay below `sessionsMax`, so a session of the reserve gets none.
      if (epoch !== undefined && this.openCount < kvLimits.sessionsMax)
        session.slotClaim = createSlotClaim(session.id, this.slots.lowestFreeSlot, epoch);
      this.add(session);
      return session;
    }
    if (session.isClosed) return session;
    session.deadlineMs = sessionDeadlineMs(session.createdMs, nowMs);
    this.acknowledge(session, acknowledgedSequence(header));
    return session;
  }

  /** Caches the result of an executed command. */
  cacheResult(session: Session, sequence: number, result: CachedResult): void {
    session.resultsBySequence.set(sequence, result);
    const bytes = storedPathBytes(result);
    session.branchPathBytes += bytes;
    this.memoryBytes += cachedResultBytes + bytes;
  }

  /** Closes a session at the client's request. None of its commands is executed afterwards. */
  close(session: Session, nowMs: number): void {
    this.memoryBytes -= cachedResultsBytes(session);
    session.resultsBySequence.clear();
    session.branchPathBytes = 0;
    session.isClosed = true;
    this.freeSlot(session);
    this.adjustOpenCount(session, -1);
    session.deadlineMs = session.createdMs + kvLimits.sessionTtlMs;
    if (session.deadlineMs <= nowMs) this.remove(session);
    else this.deadlineLowerBoundMs = Math.min(this.deadlineLowerBoundMs, session.deadlineMs);
  }

  /** Adds the session's state after a command to the state hash. */
  addSessionToStateHash(session: Session, sequence: number, effects: Hash64): void {
    effects
      .addNumber(session.idHigh)
      .addNumber(session.idLow)
      .addNumber(sequence)
      .addNumber(session.acknowledgedThrough)
      .addNumber(session.deadlineMs)
      .addNumber(session.isClosed ? 1 : 0);
    const { slotClaim } = session;
    if (slotClaim !== undefined)
      effects.addNumber(slotClaim.slot).addNumber(slotClaim.epochIndex).addNumber(slotClaim.epochPosition);
    this.markDirty(session, storedSessionBytes(session));
  }

  /** Removes all sessions whose deadline has passed. */
  expire(nowMs: number, effects: Hash64): void {
    const expired: Session[] = [];
    let earliest = Infinity;
    for (const session of this.sessions.values()) {
      if (session.deadlineMs <= nowMs) expired.push(session);
      else if (session.deadlineMs < earliest) earliest = session.deadlineMs;
    }
    for (const session of expired) {
      this.memoryBytes -= cachedResultsBytes(session);
      if (!session.isClosed) this.adjustOpenCount(session, -1);
      this.freeSlot(session);
      this.remove(session);
    }
    this.deadlineLowerBoundMs = earliest;
    // Sort for determinism: the map is in opening order, but in id order after a restart.
    expired.sort((a, b) => (a.id < b.id ? -1 : 1));
    for (const session of expired) {
      effects.addNumber(session.idHigh).addNumber(session.idLow);
      this.markDirty(session, storedResultBytes);
    }
  }

  drainFlushOperations(operations: StoreOperation[]): void {
    for (const session of this.dirtySessions) {
      session.isDirty = false;
      const key = sessionKey(session.id);
      this.hash.subtract(session.flushedHashHigh, session.flushedHashLow);
      if (this.sessions.get(session.id) !== session) {
        operations.push({ type: 'delete', key });
        continue;
      }
      const value = encodeSession(session);
      operations.push({ type: 'put', key, value });
      this.markStored(session, key, value);
    }
    this.dirtySessions = [];
    this.dirtyBytes = 0;
  }

  loadRecord(storeKey: ByteString, record: Uint8Array): void {
    const session = decodeSession(withoutPrefix(storeKey), record);
    const slot = session.slotClaim?.slot;
    if (slot !== undefined && this.slots.findHolder(slot) !== undefined) {
      throw corruptRecordError(storeKey, `uses session slot ${slot}, which is already assigned to another session`);
    }
    this.markStored(session, storeKey, record);
    this.add(session);
    this.memoryBytes += cachedResultsBytes(session);
    if (session.isClosed) this.adjustOpenCount(session, -1);
  }

  /**
   * Finds the session that the header names. If the header's slot is held by a session with another epoch or
   * id, nothing is found, so the sender does not even get a `DENIED` that would reveal that session.
   */
  find(header: SessionHeader): Session | undefined {
    if (!usesSlot(header)) return this.sessions.get(header.sessionId);
    const holder = this.slots.findHolder(header.slot);
    return holder?.slotClaim !== undefined && isSameClaim(holder.slotClaim, header) ? holder : undefined;
  }

  private markStored(session: Session, storeKey: ByteString, record: Uint8Array): void {
    const [high, low] = hashTableRecord(storeKey, record);
    session.flushedHashHigh = high;
    session.flushedHashLow = low;
    this.hash.add(high, low);
  }

  /**
   * Marks the session as changed. `recordBytes` is added to the size of the next flush, unless the session
   * was already marked.
   */
  private markDirty(session: Session, recordBytes: number): void {
    if (session.isDirty) {
      this.dirtyBytes += storedResultBytes;
      return;
    }
    session.isDirty = true;
    this.dirtySessions.push(session);
    this.dirtyBytes += recordBytes;
  }

  private checkNewSession(
    header: SessionHeader,
    nowMs: number,
    principal: PrincipalName | undefined,
    reservePercent: number,
  ): SessionCheckResult {
    if (header.sequence !== 1 || usesSlot(header)) return 'SESSION_EXPIRED';
    const ageMs = nowMs - header.createdClusterTimeMs;
    // At exactly the TTL, this same entry may already have removed a session with this id.
    if (ageMs >= kvLimits.sessionTtlMs || ageMs < -kvLimits.sessionAheadMsMax) return 'SESSION_EXPIRED';
    if (this.openCount >= withReserve(kvLimits.sessionsMax, reservePercent)) return 'SESSION_LIMIT';
    const bytes = this.memoryBytes + sessionOverheadBytes + ownerBytes(principal) + cachedResultBytes;
    return bytes > withReserve(kvLimits.sessionTableBytesMax, reservePercent) ? 'SESSION_LIMIT' : 'execute';
  }

  private acknowledge(session: Session, through: number): void {
    const before = session.acknowledgedThrough;
    if (through <= before) return;
    session.acknowledgedThrough = through;
    const { resultsBySequence } = session;
    const bytesBefore = cachedResultsBytes(session);
    if (through - before <= resultsBySequence.size) {
      for (let sequence = before + 1; sequence <= through; sequence++) dropCachedResult(session, sequence);
    } else {
      for (const sequence of resultsBySequence.keys()) if (sequence <= through) dropCachedResult(session, sequence);
    }
    this.memoryBytes -= bytesBefore - cachedResultsBytes(session);
  }

  private add(session: Session): void {
    this.sessions.set(session.id, session);
    if (session.slotClaim !== undefined) this.slots.take(session.slotClaim.slot, session);
    this.memoryBytes += sessionOverheadBytes + ownerBytes(session.owner);
    this.adjustOpenCount(session, 1);
    this.deadlineLowerBoundMs = Math.min(this.deadlineLowerBoundMs, session.deadlineMs);
  }

  private adjustOpenCount({ owner }: Session, by: 1 | -1): void {
    this.openCount += by;
    this.openCountsByOwner.add(owner, by);
  }

  private freeSlot(session: Session): void {
    if (session.slotClaim !== undefined) this.slots.free(session.slotClaim.slot);
    session.slotClaim = undefined;
  }

  private remove(session: Session): void {
    this.sessions.delete(session.id);
    this.memoryBytes -= sessionOverheadBytes + ownerBytes(session.owner);
  }
}

/**
 * Whether a session header's numbers survive encoding unchanged. Request validation admits no others, but a
 * replica that sees one anyway must not diverge by storing it.
 */
export function isValidHeader(header: SessionHeader): boolean {
  return (
    Number.isSafeInteger(header.sequence) &&
    Number.isSafeInteger(header.acknowledgedThrough) &&
    (usesSlot(header) || (Number.isSafeInteger(header.createdClusterTimeMs) && header.createdClusterTimeMs >= 0))
  );
}

/** A client cannot acknowledge the command that is being executed, whatever it claims. */
function acknowledgedSequence(header: SessionHeader): number {
  return Math.min(header.acknowledgedThrough, header.sequence - 1);
}

/**
 * The deadline of a session that is used at `nowMs`. `createdMs` may be later than `nowMs`, because the
 * client may have learned a cluster time that a new leader has not reached yet. The TTL then runs from
 * `createdMs`; otherwise the session could be removed while its first sequence can still reopen it.
 */
function sessionDeadlineMs(createdMs: number, nowMs: number): number {
  return Math.max(createdMs, nowMs) + kvLimits.sessionTtlMs;
}

function newSession(id: SessionId, owner: PrincipalName | undefined, createdMs: number, nowMs: number): Session {
  const hash = new Hash64().addText(id);
  if (owner !== undefined) hash.addText(owner);
  const [idHigh, idLow] = hash.toWords();
  return {
    id,
    owner,
    idHigh,
    idLow,
    slotClaim: undefined,
    createdMs,
    deadlineMs: sessionDeadlineMs(createdMs, nowMs),
    acknowledgedThrough: 0,
    isClosed: false,
    resultsBySequence: new Map(),
    branchPathBytes: 0,
    isDirty: false,
    flushedHashHigh: 0,
    flushedHashLow: 0,
  };
}

function dropCachedResult(session: Session, sequence: number): void {
  const outcome = session.branchPathBytes === 0 ? undefined : session.resultsBySequence.get(sequence);
  if (outcome !== undefined) session.branchPathBytes -= storedPathBytes(outcome);
  session.resultsBySequence.delete(sequence);
}

/** The bytes that a session's cached results count against the table's limit. */
function cachedResultsBytes({ resultsBySequence, branchPathBytes }: Session): number {
  return cachedResultBytes * resultsBySequence.size + branchPathBytes;
}

function storedPathBytes({ path }: CachedResult): number {
  return path === undefined ? 0 : 1 + path.length;
}

/** Length of the session's record, bytes. */
function storedSessionBytes({ owner, slotClaim, resultsBySequence, branchPathBytes }: Session): number {
  const headBytes = storedHeaderBytes + ownerBytes(owner) + (slotClaim === undefined ? 0 : storedSlotBytes);
  return headBytes + storedResultBytes * resultsBySequence.size + branchPathBytes + checksumBytes;
}

/**
 * u64 createdMs, u64 deadlineMs, u64 acknowledgedThrough, u8 flags, u32 number of outcomes, the owner and
 * the slot where the flags say so; then the outcomes.
 */
function encodeSession(session: Session): Uint8Array {
  const bytes = Buffer.allocUnsafe(storedSessionBytes(session));
  putUint64(bytes, session.createdMs, 0);
  putUint64(bytes, session.deadlineMs, 8);
  putUint64(bytes, session.acknowledgedThrough, 16);
  bytes[24] =
    (session.isClosed ? sessionFlags.closed : 0) |
    (session.owner === undefined ? 0 : sessionFlags.owned) |
    (session.slotClaim === undefined ? 0 : sessionFlags.slotted);
  bytes.writeUInt32BE(session.resultsBySequence.size, 25);
  let offset = writeOwner(bytes, storedHeaderBytes, session.owner);
  if (session.slotClaim !== undefined) offset = writeSlot(bytes, offset, session.slotClaim);
  for (const [sequence, outcome] of session.resultsBySequence) {
    bytes.writeUInt16BE(sequence - session.acknowledgedThrough, offset);
    const { path } = outcome;
    bytes[offset + 2] = numbersByCode[outcome.code] | (path === undefined ? 0 : hasPathFlag);
    putUint64(bytes, outcome.revision, offset + 3);
    bytes.writeUInt32BE(outcome.count, offset + 11);
    offset += storedResultBytes;
    if (path === undefined) continue;
    bytes[offset] = path.length;
    offset += 1 + bytes.write(path, offset + 1, 'latin1');
  }
  return writeChecksum(bytes);
}

/** Throws CORRUPT. */
function decodeSession(id: ByteString, record: Uint8Array): Session {
  const bytes = asBuffer(record);
  const storeKey = sessionKey(id);
  const end = bytes.length - checksumBytes;
  if (end < storedHeaderBytes) throw corruptRecordError(storeKey, `has only ${bytes.length} bytes`);
  const count = bytes.readUInt32BE(25);
  const createdMs = readNumber(bytes, 0, storeKey);
  const isOwned = ((bytes[24] as number) & sessionFlags.owned) !== 0;
  const owner = isOwned ? readOwner(bytes, storedHeaderBytes, end, storeKey) : undefined;
  const session = newSession(id, owner, createdMs, createdMs);
  session.deadlineMs = readNumber(bytes, 8, storeKey);
  session.acknowledgedThrough = readNumber(bytes, 16, storeKey);
  session.isClosed = ((bytes[24] as number) & sessionFlags.closed) !== 0;
  let offset = storedHeaderBytes + ownerBytes(owner);
  if (((bytes[24] as number) & sessionFlags.slotted) !== 0) {
    if (session.isClosed) throw corruptRecordError(storeKey, 'is a closed session but still has a session slot');
    session.slotClaim = readSlot(bytes, offset, end, id);
    offset += storedSlotBytes;
  }
  for (let i = 0; i < count; i++) {
    if (offset + storedResultBytes > end) throw lengthMismatchError(storeKey, bytes.length, count);
    const number = bytes[offset + 2] as number;
    const code = codesByNumber[number & ~hasPathFlag];
    if (code === undefined)
      throw corruptRecordError(storeKey, `has an unknown write outcome code at byte ${offset + 2}`);
    const sequence = session.acknowledgedThrough + bytes.readUInt16BE(offset);
    const revision = readNumber(bytes, offset + 3, storeKey);
    const keys = bytes.readUInt32BE(offset + 11);
    offset += storedResultBytes;
    const outcome = { code, revision, count: keys };
    if ((number & hasPathFlag) === 0) {
      session.resultsBySequence.set(sequence, outcome);
      continue;
    }
    const pathEnd = offset + 1 + (bytes[offset] as number);
    if (pathEnd > end) throw lengthMismatchError(storeKey, bytes.length, count);
    const path = bytes.toString('latin1', offset + 1, pathEnd);
    session.resultsBySequence.set(sequence, { ...outcome, path });
    session.branchPathBytes += pathEnd - offset;
    offset = pathEnd;
  }
  if (offset !== end) throw lengthMismatchError(storeKey, bytes.length, count);
  if (!hasValidChecksum(bytes)) throw checksumError(storeKey);
  return session;
}

/** Returns the end offset. */
function writeSlot(into: Buffer, at: number, { slot, epochIndex, epochPosition }: SessionSlot): number {
  into.writeUInt32BE(slot, at);
  into.writeUInt32BE(epochPosition, at + 4);
  putUint64(into, epochIndex, at + 8);
  return at + storedSlotBytes;
}

/** Reads the slot from the record of session `id`, which ends at `end`. Throws CORRUPT. */
function readSlot(record: Buffer, at: number, end: number, id: SessionId): SlotClaim {
  const storeKey = sessionKey(id);
  if (at + storedSlotBytes > end) throw corruptRecordError(storeKey, `has a truncated session slot at byte ${at}`);
  const slot = record.readUInt32BE(at);
  if (slot >= kvLimits.sessionsMax)
    throw corruptRecordError(storeKey, `has session slot ${slot}, which is out of range`);
  const epochPosition = record.readUInt32BE(at + 4);
  return createSlotClaim(id, slot, { epochIndex: readNumber(record, at + 8, storeKey), epochPosition });
}

function lengthMismatchError(storeKey: ByteString, bytes: number, count: number): Error {
  return corruptRecordError(storeKey, `has ${bytes} bytes, which is the wrong size for ${count} stored write outcomes`);
}

export const sessionRecord: RecordKind<Session> = {
  keyOrPrefix: sessionPrefix,
  snapshotRole: 'table',
  encode: encodeSession,
  decode: (storeKey, record) => decodeSession(withoutPrefix(storeKey), record),
};

export const sessionTable: TableKind<SessionTable> = {
  recordKind: sessionRecord,
  create: () => new SessionTable(),
};
