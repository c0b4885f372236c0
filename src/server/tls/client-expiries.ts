// Tracks the client certificates that are in use on this node, and reports by user those that are about to expire.
//
// A node sees a certificate only in a handshake, so it cannot know whether the client of an open connection has renewed
// its files since. Connections routinely outlive short-lived certificates, so those count only if a client still
// presents them near their end.

import type { Clock, EventReporter, Millis, TimerHandle, Timers } from '../../base/env.js';
import type { NodeEvent } from '../events.js';

export interface ClientExpiriesOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly report: EventReporter<NodeEvent>;
}

export interface ClientCertificate {
  readonly user: string;
  readonly validFromMs: Millis;
  readonly expiresAtMs: Millis;
}

const dayMs: Millis = 86_400_000;
const pollIntervalMs: Millis = 5_000;
/** Covers cert-manager's default of 90 days. */
const shortLifetimeMsMax: Millis = 100 * dayMs;
/** A certificate stays in use this long after its connection, because HTTP clients may connect for a single request. */
const lingerMs: Millis = 600_000;
/** The limit on the labels of the gauge. */
export const reportedUsersMax = 20;
/** Stays below the rate limit of the log, which would omit users. */
const linesPerPollMax = 5;
const rememberedUsersMax = 1_000;

export class ClientExpiries {
  private readonly options: ClientExpiriesOptions;
  /** At most one for each open connection. */
  private readonly connected = new Set<ClientCertificate>();
  /** The due certificate of each user's last closed connection. */
  private readonly lingeringByUser = new Map<string, ClientCertificate & { readonly untilMs: Millis }>();
  /** The users that were logged within the last day. */
  private readonly loggedByUser = new Map<string, { readonly untilMs: Millis }>();
  private timer: TimerHandle;

  constructor(options: ClientExpiriesOptions) {
    this.options = options;
    this.poll();
  }

  /** Records the certificate of a new connection. Returns the function to call when that connection has closed. */
  track(presented: ClientCertificate): () => void {
    const { clock } = this.options;
    const certificate = { ...presented };
    const { user, validFromMs, expiresAtMs } = certificate;
    if (!isDue(certificate, clock.wallMs())) {
      this.lingeringByUser.delete(user);
      if (expiresAtMs - validFromMs <= shortLifetimeMsMax) return () => undefined;
    }
    this.connected.add(certificate);
    return () => {
      this.connected.delete(certificate);
      if (isDue(certificate, clock.wallMs()) && this.lingeringByUser.size < rememberedUsersMax)
        this.lingeringByUser.set(user, { ...certificate, untilMs: clock.nowMs() + lingerMs });
    };
  }

  /** The users whose certificates are due, most urgent first, each with its shortest time left. */
  listExpiring(usersMax: number = reportedUsersMax): { readonly user: string; readonly leftMs: Millis }[] {
    const wallMs = this.options.clock.wallMs();
    const leftMsByUser = new Map<string, Millis>();
    for (const certificate of [...this.connected, ...this.lingeringByUser.values()]) {
      const { user, expiresAtMs } = certificate;
      if (isDue(certificate, wallMs))
        leftMsByUser.set(user, Math.min(expiresAtMs - wallMs, leftMsByUser.get(user) ?? Infinity));
    }
    const users = [...leftMsByUser].map(([user, leftMs]) => ({ user, leftMs }));
    return users.sort((a, b) => a.leftMs - b.leftMs).slice(0, usersMax);
  }

  stop(): void {
    this.options.timers.clear(this.timer);
  }

  private poll(): void {
    const { clock, timers, report } = this.options;
    const nowMs = clock.nowMs();
    for (const table of [this.lingeringByUser, this.loggedByUser]) {
      for (const [user, { untilMs }] of table) if (untilMs <= nowMs) table.delete(user);
    }
    const unlogged = this.listExpiring(Infinity).filter(({ user }) => !this.loggedByUser.has(user));
    const linesMax = Math.min(linesPerPollMax, rememberedUsersMax - this.loggedByUser.size);
    for (const { user, leftMs } of unlogged.slice(0, linesMax)) {
      this.loggedByUser.set(user, { untilMs: nowMs + dayMs });
      report({ kind: 'clientCertificateExpiring', user, expiresAt: new Date(clock.wallMs() + leftMs).toISOString() });
    }
    this.timer = timers.set(pollIntervalMs, () => this.poll());
  }
}

/** Whether the certificate is in the last tenth of its lifetime, and in its last 30 days. */
function isDue({ validFromMs, expiresAtMs }: ClientCertificate, wallMs: Millis): boolean {
  return expiresAtMs - wallMs < Math.min(30 * dayMs, (expiresAtMs - validFromMs) / 10);
}
