// Decides which keep-alives may wait for others, so that an idle fleet shares log entries and their syncs. A renewal is
// still answered only after its commit.
//
// A program that awaits one renewal after another would add up the waits, and could lose a lease. So a keep-alive waits
// only if it follows the timer of etcd's own client, which checks every 500 ms whether a third of the TTL has passed:
// - Its stream has renewed the lease before, and never sooner than that timer would.
// - It comes at the timer's next check. A wait moves the rest of a loop off these checks, so the rest does not wait,
//   whatever its TTLs and connections are.
// - It has not been off these checks three times since it last waited. If a timer starts the loop, the next renewal is
//   punctual again in the next round, so each round would add a wait. The rest of the loop is off in each such round.
// - Its connection has had no response for a while, and other keep-alives are frequent enough to join it.

import type { Clock, Millis } from '../../../base/env.js';
import type { LeaseId } from '../../../kv/commands.js';

const clientTickMs = 500;
/** The client sleeps anew for each tick, so its checks drift. */
const driftMsMin = 20;
const driftFraction = 0.003;
/** A pause of the client or the node puts two intervals off the checks: a long one and a short one. */
const offTickCountMax = 2;
/** Waits end at multiples of their length in wall-clock time, so that all nodes send their batches together. */
const waitsMs = [100, 50, 25];
const waitFractionOfTimeLeftMax = 0.02;
const timeLeftFractionMin = 0.55;
const connectionQuietMsMin = 400;
/** Nothing waits unless this many keep-alives have arrived within that time. */
const frequentCount = 8;
const frequentWithinMs = 800;
/** The keep-alives of a stream with more leases count as first ones. */
const leasesPerStreamMax = 16;

interface LastRenewal {
  arrivedAtMs: Millis;
  /** As the last response gave it to the client; 0 before the first. */
  ttlMs: Millis;
  expiresAtMs: Millis;
  wasEverEarly: boolean;
  /** The intervals since the last wait that were off the client's checks. */
  offTickCount: number;
}

/** What the pacer knows about one stream. */
export class PacedStream {
  readonly connection: object;
  readonly renewalsByLease: Map<LeaseId, LastRenewal> = new Map();

  /** Without `connection`, the stream has a connection of its own. */
  constructor(connection: object | undefined) {
    this.connection = connection ?? this;
  }
}

export class RenewalPacer {
  private readonly clock: Pick<Clock, 'nowMs' | 'wallMs'>;
  private readonly recentArrivalsMs: Millis[] = [];
  private readonly respondedAtMsByConnection = new WeakMap<object, Millis>();

  constructor(clock: RenewalPacer['clock']) {
    this.clock = clock;
  }

  /** Returns how long a keep-alive that has just arrived may wait; 0 if it must be sent now. */
  onKeepAlive({ connection, renewalsByLease }: PacedStream, id: LeaseId): Millis {
    const nowMs = this.clock.nowMs();
    const isFrequent = this.recordArrival(nowMs);
    const last = renewalsByLease.get(id);
    if (last === undefined) {
      if (renewalsByLease.size === leasesPerStreamMax) renewalsByLease.clear();
      renewalsByLease.set(id, { arrivedAtMs: nowMs, ttlMs: 0, expiresAtMs: 0, wasEverEarly: false, offTickCount: 0 });
      return 0;
    }
    const isPunctual = recordInterval(last, nowMs);
    const quietMs = nowMs - (this.respondedAtMsByConnection.get(connection) ?? nowMs);
    const leftMs = last.expiresAtMs - nowMs;
    if (!isPunctual || !isFrequent || quietMs < connectionQuietMsMin) return 0;
    if (leftMs < timeLeftFractionMin * last.ttlMs) return 0;
    const waitMs = waitsMs.find((ms) => ms <= waitFractionOfTimeLeftMax * leftMs);
    if (waitMs === undefined) return 0;
    last.offTickCount = 0;
    return waitMs - (Math.floor(this.clock.wallMs()) % waitMs);
  }

  onRenewed({ connection, renewalsByLease }: PacedStream, id: LeaseId, remainingMs: Millis): void {
    const nowMs = this.clock.nowMs();
    this.respondedAtMsByConnection.set(connection, nowMs);
    const last = renewalsByLease.get(id);
    if (last === undefined) return;
    last.ttlMs = 1_000 * Math.ceil(remainingMs / 1_000);
    last.expiresAtMs = nowMs + remainingMs;
  }

  /** Returns whether keep-alives are frequent. */
  private recordArrival(nowMs: Millis): boolean {
    const earlierMs = this.recentArrivalsMs.push(nowMs) > frequentCount ? this.recentArrivalsMs.shift() : undefined;
    return earlierMs !== undefined && nowMs - earlierMs <= frequentWithinMs;
  }
}

/** Returns whether the client's timer can have sent this keep-alive and all earlier ones. */
function recordInterval(last: LastRenewal, nowMs: Millis): boolean {
  const intervalMs = nowMs - last.arrivedAtMs;
  const dueMs = last.ttlMs / 3;
  const driftMs = Math.min(driftMsMin + driftFraction * dueMs, clientTickMs / 5);
  last.arrivedAtMs = nowMs;
  last.wasEverEarly ||= last.ttlMs === 0 || intervalMs < dueMs - driftMs;
  const offTickMs = Math.abs(intervalMs - clientTickMs * Math.round(intervalMs / clientTickMs));
  if (offTickMs > driftMs) last.offTickCount++;
  if (last.wasEverEarly || last.offTickCount > offTickCountMax) return false;
  return offTickMs <= driftMs && intervalMs <= dueMs + clientTickMs + driftMs;
}
