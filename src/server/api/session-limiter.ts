// Limits how many sessions one connection or address may open per session TTL. The cluster's session table is
// bounded, so a client that filled it would block all other writers. The leader does the counting. Only a
// write with sequence number 1 opens a session.

import type { Clock } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { kvLimits, type SessionId } from '../../kv/commands.js';
import type { Caller } from './caller.js';

/** A client normally opens one session. `client/engine/opening-budget.ts` relies on this number, so it must not shrink. */
export const sessionsPerConnectionMax = 16;

export interface SessionLimiterOptions {
  readonly clock: Clock;
  /** The percentage of the cluster's session limit that one address may open per session TTL. */
  readonly sessionsPerAddressPercent: number;
}

export class SessionLimiter {
  private readonly clock: Clock;
  private readonly sessionsPerAddressMax: number;
  /** The start of the counting window, which lasts one session TTL. */
  private windowStartMs = -Infinity;
  private sessionsByConnection = new WeakMap<Caller, Set<SessionId>>();
  private readonly sessionCountByAddress = new Map<string, number>();

  constructor({ clock, sessionsPerAddressPercent }: SessionLimiterOptions) {
    this.clock = clock;
    this.sessionsPerAddressMax = Math.max(1, Math.floor((kvLimits.sessionsMax * sessionsPerAddressPercent) / 100));
  }

  /**
   * Counts the session, unless this is a retry on the same connection. Throws `OVERLOADED`, without counting,
   * if a limit is reached.
   */
  admitSession(caller: Caller, sessionId: SessionId): void {
    const nowMs = this.clock.nowMs();
    if (nowMs - this.windowStartMs >= kvLimits.sessionTtlMs) {
      this.windowStartMs = nowMs;
      this.sessionsByConnection = new WeakMap();
      this.sessionCountByAddress.clear();
    }
    const { address } = caller;
    const own = this.sessionsByConnection.get(caller) ?? new Set();
    if (own.has(sessionId)) return;
    const seconds = kvLimits.sessionTtlMs / 1_000;
    if (own.size >= sessionsPerConnectionMax) {
      throw new KvorumError(
        'OVERLOADED',
        `this connection has opened ${sessionsPerConnectionMax} sessions within ${seconds} s; reuse one session for all writes`,
      );
    }
    const countByAddress = this.sessionCountByAddress.get(address) ?? 0;
    if (address !== '' && countByAddress >= this.sessionsPerAddressMax) {
      throw new KvorumError(
        'OVERLOADED',
        `${address} has opened ${this.sessionsPerAddressMax} sessions within ${seconds} s; use one client for many calls, or raise limits.addressClientsPercent`,
      );
    }
    this.sessionsByConnection.set(caller, own.add(sessionId));
    if (address !== '') this.sessionCountByAddress.set(address, countByAddress + 1);
  }

  /** Stops counting a session that a full table has refused, so that its client can still open one from the reserve. */
  onSessionRefused(caller: Caller, sessionId: SessionId): void {
    if (this.sessionsByConnection.get(caller)?.delete(sessionId) !== true) return;
    const count = this.sessionCountByAddress.get(caller.address);
    if (count !== undefined) this.sessionCountByAddress.set(caller.address, count - 1);
  }
}
