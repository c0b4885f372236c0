// A minimal model of the session table of the first release. A migration uses it to decide whether
// that release executed a logged command. The log also holds retries and commands of expired sessions, and
// replaying those would create writes that never happened.

import type { ByteString } from '../base/bytes.js';

export interface LegacySessionHeader {
  readonly sessionId: ByteString;
  /** The session's creation time, in cluster time. */
  readonly createdMs: number;
  readonly sequence: number;
  readonly acknowledgedThrough: number;
}

export interface LegacySession {
  readonly createdMs: number;
  deadlineMs: number;
  acknowledgedThrough: number;
  isClosed: boolean;
  /** Executed sequences above `acknowledgedThrough`. */
  readonly executedSequences: Set<number>;
}

const sessionTtlMs = 60_000;
const clockSkewMsMax = 300_000;
const sessionsMax = 10_000;
const sequenceWindow = 4_096;
const tableBytesMax = 64 * 1_048_576;
/** A session with fewer cached results than this may execute commands even when the table is full. */
const guaranteedResultCount = 64;
const sessionOverheadBytes = 256;
const cachedResultBytes = 96;

export class LegacySessions {
  private readonly sessions = new Map<ByteString, LegacySession>();
  private memoryBytes = 0;
  private openCount = 0;

  add(id: ByteString, session: LegacySession): void {
    this.sessions.set(id, session);
    this.memoryBytes += sessionOverheadBytes + cachedResultBytes * session.executedSequences.size;
    if (!session.isClosed) this.openCount++;
  }

  /** Updates the table for one command, and returns whether the command is executed. */
  admit(stamp: LegacySessionHeader, nowMs: number, closes: boolean): boolean {
    const { sessionId, createdMs, sequence } = stamp;
    const acknowledged = Math.min(stamp.acknowledgedThrough, sequence - 1);
    let session = this.sessions.get(sessionId);
    if (session?.isClosed === true) return false;
    const isNew = session === undefined ? this.mayOpen(stamp, nowMs) : this.mayRun(session, stamp, closes);
    if (session === undefined) {
      if (!isNew) return false;
      session = { createdMs, deadlineMs: 0, acknowledgedThrough: 0, isClosed: false, executedSequences: new Set() };
      this.add(sessionId, session);
    }
    session.deadlineMs = Math.max(session.createdMs, nowMs) + sessionTtlMs;
    this.acknowledge(session, acknowledged);
    if (!isNew) return false;
    if (closes) {
      this.close(sessionId, session, nowMs);
    } else {
      session.executedSequences.add(sequence);
      this.memoryBytes += cachedResultBytes;
    }
    return true;
  }

  expire(nowMs: number): void {
    for (const [id, session] of this.sessions) if (session.deadlineMs <= nowMs) this.remove(id, session);
  }

  private mayOpen({ sequence, createdMs }: LegacySessionHeader, nowMs: number): boolean {
    const ageMs = nowMs - createdMs;
    if (sequence !== 1 || ageMs >= sessionTtlMs || ageMs < -clockSkewMsMax) return false;
    return this.openCount < sessionsMax && this.memoryBytes + sessionOverheadBytes + cachedResultBytes <= tableBytesMax;
  }

  private mayRun(session: LegacySession, stamp: LegacySessionHeader, closes: boolean): boolean {
    const { sequence } = stamp;
    if (sequence <= session.acknowledgedThrough || session.executedSequences.has(sequence)) return false;
    const acknowledged = Math.max(session.acknowledgedThrough, Math.min(stamp.acknowledgedThrough, sequence - 1));
    if (sequence > acknowledged + sequenceWindow) return false;
    const isFull = this.memoryBytes + cachedResultBytes > tableBytesMax;
    return !isFull || closes || session.executedSequences.size < guaranteedResultCount;
  }

  private acknowledge(session: LegacySession, through: number): void {
    if (through <= session.acknowledgedThrough) return;
    session.acknowledgedThrough = through;
    for (const sequence of session.executedSequences) {
      if (sequence > through) continue;
      session.executedSequences.delete(sequence);
      this.memoryBytes -= cachedResultBytes;
    }
  }

  /**
   * Closes a session. It stays in the table until a late copy of its first command is too old to reopen it.
   */
  private close(id: ByteString, session: LegacySession, nowMs: number): void {
    this.remove(id, session);
    const deadlineMs = session.createdMs + sessionTtlMs;
    if (deadlineMs > nowMs) this.add(id, { ...session, deadlineMs, isClosed: true, executedSequences: new Set() });
  }

  private remove(id: ByteString, session: LegacySession): void {
    this.sessions.delete(id);
    this.memoryBytes -= sessionOverheadBytes + cachedResultBytes * session.executedSequences.size;
    if (!session.isClosed) this.openCount--;
  }
}
