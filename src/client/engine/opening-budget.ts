// Counts the sessions that a client has opened recently. A node accepts 16 new sessions a minute on one connection
// (`server/api/session-limiter.ts`) and then refuses the one that all writes wait for, so the client stays below that.

/** The node's minute, and a margin for the time that a first write takes to arrive. */
const windowMs = 70_000;

/**
 * How many recent sessions a client may have before it stops opening more for a purpose. The rest of the node's limit is
 * left for sessions that the client cannot do without.
 */
export const recentOpeningsMax = { writes: 8, renewals: 11 } as const;

export class OpeningBudget {
  /** Oldest first. */
  private readonly openedAtMs: number[] = [];

  record(nowMs: number): void {
    this.openedAtMs.push(nowMs);
    if (this.openedAtMs.length > recentOpeningsMax.renewals) this.openedAtMs.shift();
  }

  allows(purpose: keyof typeof recentOpeningsMax, nowMs: number): boolean {
    return nowMs - (this.openedAtMs.at(-recentOpeningsMax[purpose]) ?? -Infinity) >= windowMs;
  }
}
