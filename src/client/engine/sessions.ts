// The sessions of one client, which make a retried write apply exactly once (Raft dissertation §6.3). Assigns
// writes to sessions, and replaces or drops sessions. A write's stamp is its session and sequence number. A
// write must never get a second stamp while an earlier transmission (a copy) with the first may take effect.
//
// A sequence is settled when its outcome is known or its caller has given up. The latter is safe because the
// client never resends that stamp. A copy still in flight is either applied before the first command that
// acknowledges it (once, and the caller got `unknown`) or arrives after it and is rejected as STALE.

import { assert, assertNever } from '../../base/assert.js';
import type { SessionId } from '../../kv/commands.js';
import { defaultClientLimits, retiredSessionsMax } from './limits.js';
import { OpeningBudget, recentOpeningsMax } from './opening-budget.js';
import type { PendingRequest } from './pending-request.js';
import type { EngineResult } from './requests.js';
import { Session } from './session.js';

/** Where the cluster time for a new session comes from: the leader's connection. */
export interface ClusterTimeSource {
  /** A sufficiently recent cluster time, or `undefined` while one is being fetched. */
  clusterTime(nowMs: number): number | undefined;
}

/** How a stamped write ended. */
export type WriteOutcome =
  /** The state machine processed it. */
  | 'executed'
  /** It was abandoned while a copy is in flight on a live connection. */
  | 'abandonedInFlight'
  /** It was abandoned, or rejected before it reached the state machine. */
  | 'dropped';

export class Sessions {
  private readonly createId: () => SessionId;
  private readonly idleMsMax: number;
  /** New writes go here. Never dead, never retired. */
  private currentSession: Session | undefined;
  /** Earlier sessions that have unsettled writes, or that can become current again because they are not idle yet. */
  private readonly retiredSessions = new Set<Session>();
  private readonly budget = new OpeningBudget();

  constructor(createId: () => SessionId, idleMsMax: number) {
    this.createId = createId;
    this.idleMsMax = idleMsMax;
  }

  /**
   * Stamps an unstamped write. Returns false if it must wait for a session, for window space or for the
   * cluster time.
   */
  assignSequence(request: PendingRequest, source: ClusterTimeSource, nowMs: number): boolean {
    const session =
      this.usableSession(source, nowMs) ??
      this.reserveSession(request, nowMs) ??
      this.openForRenewal(request, source, nowMs);
    if (session === undefined) return false;
    if (session.state === 'opening') session.isOpenedByLeaseWrite = request.scheduled.isLease;
    request.setSessionSequence(session, session.takeSequence());
    return true;
  }

  /** Whether the client has opened so many sessions recently that it must avoid giving one up. */
  isShortOfSessions(nowMs: number): boolean {
    return !this.budget.allows('writes', nowMs);
  }

  /**
   * Removes a write's stamp if its session may have expired, so that it gets a new one. The caller must
   * ensure that no earlier transmission of the write can still take effect.
   */
  clearSequenceIfStale(request: PendingRequest, nowMs: number): boolean {
    const { session } = request;
    if (session === undefined) return true;
    if (session.state !== 'dead' && !this.isIdle(session, nowMs)) return false;
    if (session.state !== 'open') this.markExpired(session);
    session.settle(request.sequence);
    request.clearSessionSequence();
    return true;
  }

  /**
   * Records that a node has refused a write for load. If the write holds the window and no copy of it can take effect,
   * this requeues it without its stamp and returns true.
   */
  onRefused(request: PendingRequest): boolean {
    const { session, sequence, request: call } = request;
    if (session === undefined) return false;
    if (session.isWindowHeldBy(sequence) && !request.mayHaveEffect) {
      request.retry();
      request.clearSessionSequence();
      session.settle(sequence);
      return true;
    }
    // No rate limit applies to a renewal, so one that opened another session would be refused too.
    if (sequence > 1 || call.kind !== 'write' || call.operation.kind !== 'keepLeases') session.markRefused(sequence);
    return false;
  }

  /** Settles a write that only waits for its deadline. The caller must never send it again. */
  onRetriesEnded({ session, sequence }: PendingRequest): void {
    if (session?.state === 'open') session.settle(sequence);
    else if (session?.state === 'opening') this.markExpired(session);
  }

  /** Returns a new session if the current one cannot open because its first write is refused. The caller opens it. */
  replaceRefusedSession(source: ClusterTimeSource, nowMs: number): Session | undefined {
    const session = this.currentSession;
    if (session?.state !== 'opening' || !session.isOldestWriteRefused) return undefined;
    const replacement = this.open(source, nowMs, retiredSessionsMax);
    if (replacement !== undefined) replacement.isOpenedByLeaseWrite = true;
    return replacement;
  }

  /** Records the session's short id (its slot), if the response has one. Called before the request completes. */
  onResponse({ session }: PendingRequest, response: EngineResult): void {
    if (session === undefined || (response.kind !== 'written' && response.kind !== 'transacted')) return;
    if (response.sessionSlot !== undefined) session.recordSlot(response.sessionSlot);
  }

  /** Drops the request's session, which the cluster does not know, and the unused ones, which it may not know either. */
  onSessionExpired({ session }: PendingRequest): void {
    if (session === undefined || session.state === 'dead') return;
    this.markExpired(session);
    for (const retired of this.retiredSessions) if (retired.unsettledCount === 0) this.retiredSessions.delete(retired);
  }

  /** Ages all sessions by the time for which the machine was suspended. */
  onSuspended(suspendedMs: number): void {
    this.currentSession?.addSuspendedTime(suspendedMs);
    for (const session of this.retiredSessions) session.addSuspendedTime(suspendedMs);
  }

  /**
   * Drops all sessions after a restore. The new cluster knows none of them, and their writes have already
   * failed.
   */
  dropAll(): void {
    this.currentSession = undefined;
    this.retiredSessions.clear();
  }

  /** Settles the sequence of a request that is about to complete. */
  finishWrite(request: PendingRequest, how: WriteOutcome): void {
    const { session } = request;
    if (session === undefined) return;
    switch (how) {
      case 'executed':
        assert(request.state === 'sent', 'a response was processed for a write that was never sent');
        session.lastAckedWriteSentAtMs = Math.max(session.lastAckedWriteSentAtMs, request.sentAtMs);
        if (session.state === 'opening') session.state = 'open';
        break;
      case 'abandonedInFlight':
        // A session in the state `opening` stays in that state until `onAbandonedFirstWriteEnd` is called.
        break;
      case 'dropped':
        if (session.state === 'opening') this.markExpired(session);
        break;
      default:
        assertNever(how);
    }
    session.settle(request.sequence);
  }

  /**
   * Called when the abandoned first write of a session was executed (`isOpen`), or when the client stops
   * waiting for its response.
   */
  onAbandonedFirstWriteEnd(session: Session, isOpen: boolean): void {
    if (session.state !== 'opening') return;
    if (isOpen) session.state = 'open';
    else this.markExpired(session);
  }

  /** The session to close when the client is closed: the current one, if the cluster may know it. */
  sessionToClose(): Session | undefined {
    return this.currentSession?.state === 'open' ? this.currentSession : undefined;
  }

  private usableSession(source: ClusterTimeSource, nowMs: number): Session | undefined {
    const current = this.currentSession;
    // A session's first write is sent alone, because later ones would not find the session yet.
    if (current?.state === 'opening') return current.isOldestWriteRefused ? undefined : this.findSpare(nowMs);
    const isLive = current !== undefined && !this.isIdle(current, nowMs);
    if (isLive && current.hasCapacity) return current;
    // A refused write frees the window with its next retry. More sessions would only add to the refused load.
    if (isLive && (!current.isWindowHeldByOldWrite || current.isOldestWriteRefused)) return undefined;
    const spare = this.findSpare(nowMs);
    if (spare !== undefined) return this.makeCurrent(spare);
    return isLive && this.isShortOfSessions(nowMs) ? undefined : this.open(source, nowMs, retiredSessionsMax);
  }

  /** A retired session whose window has moved on. Going back to it costs neither a round trip nor a new session. */
  private findSpare(nowMs: number): Session | undefined {
    for (const session of this.retiredSessions) {
      const isUsable = session.state === 'open' && session.hasCapacity && !session.isOldestWriteRefused;
      if (isUsable && !this.isIdle(session, nowMs)) return session;
    }
    return undefined;
  }

  /** A session for a renewal that found none, because another kind of write has had no response for long. */
  private openForRenewal({ scheduled }: PendingRequest, source: ClusterTimeSource, nowMs: number): Session | undefined {
    const current = this.currentSession;
    if (!scheduled.isUrgentRenewal || current === undefined || !this.budget.allows('renewals', nowMs)) return undefined;
    const isHeld =
      current.state === 'opening'
        ? !current.isOpenedByLeaseWrite
        : current.isWindowHeldByOldWrite || this.isIdle(current, nowMs);
    return isHeld ? this.open(source, nowMs, recentOpeningsMax.renewals) : undefined;
  }

  private open(source: ClusterTimeSource, nowMs: number, retiredMax: number): Session | undefined {
    for (const session of this.retiredSessions)
      if (session.unsettledCount === 0 && this.isIdle(session, nowMs)) this.retiredSessions.delete(session);
    const current = this.currentSession;
    const mustKeepCurrent = current !== undefined && (current.unsettledCount > 0 || current.state === 'opening');
    if (mustKeepCurrent && this.retiredSessions.size >= retiredMax) return undefined;
    const clusterTimeMs = source.clusterTime(nowMs);
    if (clusterTimeMs === undefined) return undefined;
    if (!mustKeepCurrent) this.currentSession = undefined;
    this.budget.record(nowMs);
    return this.makeCurrent(new Session(this.createId(), clusterTimeMs, nowMs));
  }

  private makeCurrent(session: Session): Session {
    this.retiredSessions.delete(session);
    if (this.currentSession !== undefined) this.retiredSessions.add(this.currentSession);
    this.currentSession = session;
    return session;
  }

  /** A session for a grant or renewal, which waits neither for a full window nor for another session to open. */
  private reserveSession({ scheduled }: PendingRequest, nowMs: number): Session | undefined {
    if (!scheduled.isLease) return undefined;
    return [this.currentSession, ...this.retiredSessions].find(
      (session) =>
        session?.state === 'open' &&
        session.hasLeaseCapacity(scheduled.isUrgentRenewal) &&
        !this.isIdle(session, nowMs),
    );
  }

  private isIdle(session: Session, nowMs: number): boolean {
    const idleMs = nowMs - session.lastAckedWriteSentAtMs;
    // A short `sessionIdleMs` must not use up the sessions that the node allows.
    return idleMs > this.idleMsMax && (idleMs > defaultClientLimits.sessionIdleMs || !this.isShortOfSessions(nowMs));
  }

  private markExpired(session: Session): void {
    session.state = 'dead';
    if (this.currentSession === session) this.currentSession = undefined;
    this.retiredSessions.delete(session);
  }
}
