// Records which principals have called this replica and when, even while access control is off. An operator
// can thus find the clients that would be denied once it is enabled.

import type { Millis } from '../../base/env.js';
import type { PrincipalName } from '../../kv/commands.js';
import type { CallerSummary } from '../../wire/clients/access.js';

/**
 * The most principals that are remembered: twice the limit on users. Beyond it, the principal that was
 * recorded first is forgotten until it calls again.
 */
const principalsMax = 20_000;

export class RecentCallers {
  private readonly lastSeenMsByPrincipal = new Map<PrincipalName, Millis>();
  /** The time of the last tick, which spares each request a reading of the clock. */
  private nowMs: Millis;
  /** The last principal that was recorded since that tick. */
  private lastPrincipal: PrincipalName | undefined;

  constructor(nowMs: Millis) {
    this.nowMs = nowMs;
  }

  tick(nowMs: Millis): void {
    this.nowMs = nowMs;
    this.lastPrincipal = undefined;
  }

  record(principal: PrincipalName): void {
    if (principal === this.lastPrincipal) return;
    this.lastPrincipal = principal;
    this.lastSeenMsByPrincipal.set(principal, this.nowMs);
    if (this.lastSeenMsByPrincipal.size <= principalsMax) return;
    const [earliest = principal] = this.lastSeenMsByPrincipal.keys();
    this.lastSeenMsByPrincipal.delete(earliest);
  }

  /** The most recent first. */
  list(): CallerSummary[] {
    return [...this.lastSeenMsByPrincipal]
      .map(([principal, seenMs]) => ({ principal, idleMs: Math.floor(this.nowMs - seenMs) }))
      .sort((a, b) => a.idleMs - b.idleMs);
  }
}
