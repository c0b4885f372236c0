// Detects the client's dead connections with pings, and detects that this machine was suspended. The timeout
// starts when the client begins to wait for a response. If the client's own event loop was blocked, that time
// does not count against the node, because the response may be waiting unread in the socket.

import type { Clock, Millis } from '../../base/env.js';
import type { EngineContext } from './context.js';
import { Timer } from './timer-queue.js';

export interface LivenessOwner {
  /** A response is outstanding. */
  readonly isAwaitingResponse: boolean;
  /** The client depends on unsolicited messages from the node. */
  readonly expectsServerFrames: boolean;
  ping(nowMs: number): void;
  /** The node did not respond to the ping. */
  onPingTimeout(silentMs: number): void;
}

/** A message that takes this long to arrive shows that the link is slow. */
const slowTransferMsMin = 250;

export class LivenessMonitor {
  /** The node has stayed silent despite a ping while a response was outstanding. */
  isSuspect = false;
  /** When a slow message last made progress. Other messages wait behind it. */
  slowTransferAtMs = -Infinity;
  /** When the first part of the current message arrived. */
  private transferStartMs: number | undefined = undefined;
  private readonly context: EngineContext;
  private readonly owner: LivenessOwner;
  private receivedAtMs = 0;
  /** When the current wait began. */
  private waitingSinceMs = 0;
  private pingedAtMs: number | undefined = undefined;
  private readonly checkTimer: Timer;

  constructor(context: EngineContext, owner: LivenessOwner) {
    this.context = context;
    this.owner = owner;
    this.checkTimer = new Timer(context.timerQueue, (nowMs, dueMs) => this.check(nowMs, dueMs));
  }

  startMonitoring(nowMs: number): void {
    const { pingAfterMs, idlePingMs } = this.context.limits;
    this.checkTimer.set(nowMs + (this.owner.expectsServerFrames ? pingAfterMs : idlePingMs));
  }

  reset(): void {
    this.checkTimer.clear();
    this.isSuspect = false;
    this.pingedAtMs = undefined;
  }

  onReceived(nowMs: number): void {
    this.transferStartMs = undefined;
    this.receivedAtMs = nowMs;
    this.isSuspect = false;
  }

  /** Like `onReceived`, for bytes that complete no message. */
  onProgress(nowMs: number): void {
    this.transferStartMs ??= nowMs;
    if (nowMs - this.transferStartMs >= slowTransferMsMin) this.slowTransferAtMs = nowMs;
    this.receivedAtMs = nowMs;
    this.isSuspect = false;
  }

  hasReceivedSince(sinceMs: number): boolean {
    return this.receivedAtMs > sinceMs;
  }

  /** The round-trip time for a pong received now. */
  roundTripMs(nowMs: number): number | undefined {
    return this.pingedAtMs === undefined ? undefined : nowMs - this.pingedAtMs;
  }

  /** Marks the start of a wait on an idle connection. */
  startWaiting(nowMs: number): void {
    // If an earlier wait was abandoned and the node has sent nothing since, keep that wait's start time.
    // Otherwise short timeouts would delay the detection of a dead node.
    if (this.receivedAtMs >= this.waitingSinceMs) this.waitingSinceMs = nowMs;
    const pingAtMs = Math.max(nowMs, this.waitingSinceMs + this.context.limits.pingAfterMs);
    // An earlier check sets the timer again, which spares each request that work.
    const hasEarlierCheck = this.checkTimer.isSet && this.checkTimer.atMs >= nowMs && this.checkTimer.atMs <= pingAtMs;
    if (this.pingedAtMs === undefined && !hasEarlierCheck) this.checkTimer.set(pingAtMs);
  }

  /** Pings immediately, unless a ping is pending. */
  probe(nowMs: number): void {
    if (this.pingedAtMs === undefined) this.ping(nowMs);
  }

  private check(nowMs: number, dueMs: number): void {
    const { pingAfterMs, pongTimeoutMs, idlePingMs } = this.context.limits;
    if (nowMs - dueMs > pongTimeoutMs / 2) {
      // The timer fired late, so this process was stalled. Allow time to read what arrived meanwhile.
      this.checkTimer.set(nowMs + pongTimeoutMs / 4);
      return;
    }
    if (this.pingedAtMs !== undefined && this.receivedAtMs < this.pingedAtMs) {
      this.owner.onPingTimeout(nowMs - this.receivedAtMs);
      return;
    }
    this.pingedAtMs = undefined;
    const { isAwaitingResponse, expectsServerFrames } = this.owner;
    const silentSinceMs = isAwaitingResponse ? Math.max(this.receivedAtMs, this.waitingSinceMs) : this.receivedAtMs;
    const pingAtMs = silentSinceMs + (isAwaitingResponse || expectsServerFrames ? pingAfterMs : idlePingMs);
    if (nowMs < pingAtMs) {
      this.checkTimer.set(pingAtMs);
      return;
    }
    this.isSuspect = isAwaitingResponse;
    this.ping(nowMs);
  }

  ping(nowMs: number): void {
    this.pingedAtMs = nowMs;
    this.checkTimer.set(nowMs + this.context.limits.pongTimeoutMs);
    this.owner.ping(nowMs);
  }
}

/**
 * The smallest clock jump that counts as a suspension. Smaller jumps are treated as clock corrections.
 * Missing a shorter suspension is safe, because the client replaces an idle session much more than this long
 * before the session would expire.
 */
const suspendedMsMin = 5_000;

/**
 * Detects that this machine was suspended. The monotonic clock stops meanwhile, so expired sessions and dead
 * connections look fresh, but the wall clock keeps running. Setting the wall clock forward looks the same,
 * and harmlessly costs new connections and a new session.
 */
export class SuspendDetector {
  private readonly clock: Clock;
  private readonly onSuspended: (suspendedMs: number) => void;
  private checkedAtMs: number;
  private checkedAtWallMs: number;

  constructor(clock: Clock, onSuspended: (suspendedMs: number) => void) {
    this.clock = clock;
    this.onSuspended = onSuspended;
    this.checkedAtMs = clock.nowMs();
    this.checkedAtWallMs = clock.wallMs();
  }

  /** Compares the two clocks, and calls `onSuspended` synchronously if the wall clock has jumped ahead. */
  check(nowMs: number): void {
    const wallMs = this.clock.wallMs();
    const suspendedMs = wallMs - this.checkedAtWallMs - (nowMs - this.checkedAtMs);
    this.checkedAtMs = nowMs;
    this.checkedAtWallMs = wallMs;
    if (suspendedMs >= suspendedMsMin) this.onSuspended(suspendedMs);
  }
}

// The functions below measure elapsed time without ever underestimating it: they use whichever of the two
// clocks advanced further. Setting the wall clock forward causes an overestimate, which is safe for expiry.

/** A moment by both clocks of this machine. */
export interface ClockReading {
  readonly nowMs: Millis;
  readonly wallMs: Millis;
}

export function readBothClocks(clock: Clock): ClockReading {
  return { nowMs: clock.nowMs(), wallMs: clock.wallMs() };
}

export function msBetween(since: ClockReading, now: ClockReading): Millis {
  return Math.max(now.nowMs - since.nowMs, now.wallMs - since.wallMs);
}
