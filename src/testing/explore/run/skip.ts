// Skips time. It jumps from one moment at which something is due to the next, and simulates only the work that follows each.

import type { KvorumClient } from '../../../client/client.js';
import { discardTtlLeases } from '../../../client/leases/ttl-keys.js';
import { ageTtlLeases, hasExpiredDueLeases, hasTtlLeases } from '../../cluster/ttl-aging.js';
import type { Host } from '../globals/host.js';
import { SkipStops } from './skip-stops.js';
import type { Stage } from './stage.js';

interface Skip {
  readonly lengthMs: number;
  readonly untilMs: number;
  /** Whether a timer has asked for it, which may be a time limit rather than a sleep. */
  readonly isTimer: boolean;
  isCancelled(): boolean;
  onDone(): void;
}

/** How long nothing must have been written before a jump, and how long writes can delay it. */
const quietMs = 250;
const activityMsMax = 20_000;
const pollMs = 5;

export class Skipper {
  private readonly stage: Stage;
  private readonly director: Host;
  private readonly operator: () => KvorumClient;
  private readonly skips = new Set<Skip>();
  private isRunning = false;

  constructor(stage: Stage, director: Host, operator: () => KvorumClient) {
    this.stage = stage;
    this.director = director;
    this.operator = operator;
  }

  /** Resolves once that time has passed, and the work that was due is done. */
  skip(lengthMs: number): Promise<void> {
    return new Promise((onDone) => this.add({ lengthMs, isTimer: false, isCancelled: () => false, onDone }));
  }

  /** Skips to a timer of the scenario, whenever the scenario waits for nothing else. */
  skipToTimer(lengthMs: number, isCancelled: () => boolean): void {
    this.add({ lengthMs, isTimer: true, isCancelled, onDone: () => undefined });
  }

  private add(skip: Omit<Skip, 'untilMs'>): void {
    const { stage } = this;
    this.skips.add({ ...skip, untilMs: stage.cluster.calendar.nowMs + skip.lengthMs });
    if (this.isRunning) return;
    this.isRunning = true;
    this.director.setTimer(0, () => void this.run().catch((error: unknown) => stage.fail(error)));
  }

  private async run(): Promise<void> {
    const { cluster, log, pendingWaits } = this.stage;
    const { calendar } = cluster;
    const stops = new SkipStops();
    let announced: Skip | undefined;
    for (;;) {
      await this.waitUntilQuiet();
      const skip = this.findNextSkip();
      if (skip === undefined) break;
      const appointments = calendar.listAppointments();
      const hasShorterTimer = appointments.some(
        ({ host, dueMs }) => host === this.director && dueMs < skip.untilMs - 1,
      );
      if (skip.isTimer && (pendingWaits.size > 0 || hasShorterTimer)) continue;
      const stop = stops.choose(appointments, skip.untilMs, skip.lengthMs);
      const text = `skips ahead by ${Math.round((skip.untilMs - calendar.nowMs) / 1_000)} s`;
      if (announced !== skip) log.add(this.director.name, { type: 'turn', text });
      announced = skip;
      await this.jump(Math.max(0, Math.ceil((stop?.dueMs ?? skip.untilMs) - calendar.nowMs)));
      this.stage.allowMoreTime(quietMs + activityMsMax);
    }
    this.isRunning = false;
  }

  /** Ends the skips whose time has come. */
  private findNextSkip(): Skip | undefined {
    for (const skip of this.skips) {
      if (skip.untilMs > this.stage.cluster.calendar.nowMs && !skip.isCancelled()) continue;
      this.skips.delete(skip);
      skip.onDone();
    }
    return [...this.skips].sort((a, b) => a.untilMs - b.untilMs)[0];
  }

  /** Faults run their course first, because the leases of locks and workers do not age during a jump. */
  private async waitUntilQuiet(): Promise<void> {
    const { stage } = this;
    const startMs = stage.cluster.nowMs;
    for (;;) {
      const calmMs = Math.max(startMs, stage.calmAtMs);
      const leftMs =
        Math.min(Math.max(calmMs, stage.activeAtMs), calmMs + activityMsMax) + quietMs - stage.cluster.nowMs;
      if (leftMs < 1) return;
      await this.director.sleep(leftMs);
    }
  }

  private async jump(byMs: number): Promise<void> {
    const { cluster } = this.stage;
    const hasTtls = hasTtlLeases(cluster.leader);
    if (hasTtls) {
      await this.ageTtls(byMs);
      await this.waitUntil(() => hasExpiredDueLeases(cluster.leader));
    }
    await this.revokeExpiringLeases(byMs);
    for (const machine of cluster.world.machines) machine.jumpWallClock(byMs);
    cluster.calendar.jump(byMs);
    // After a restart, the nodes would otherwise take the jump for an outage since their last entry.
    if (hasTtls) await this.ageTtls(0);
  }

  private ageTtls(byMs: number): Promise<void> {
    const { cluster, clients } = this.stage;
    const context = {
      world: cluster.world,
      waitUntil: (condition: () => boolean) => this.waitUntil(condition),
      findLeader: () => cluster.leader,
      // A new key would expire early on a lease that has aged.
      onProposed: () => clients.forEach((client) => client[discardTtlLeases]()),
    };
    return ageTtlLeases(context, byMs);
  }

  /** The client of a living holder would have renewed its lease, but that of a dead one runs out. */
  private async revokeExpiringLeases(byMs: number): Promise<void> {
    const { leases, manualLeases } = this.stage;
    const abandonedIds: number[] = [];
    for (const lease of leases) {
      if (manualLeases.has(lease.id) || !lease.holder.isDead || (lease.leftMs -= byMs) > 0) continue;
      leases.delete(lease);
      abandonedIds.push(lease.id);
    }
    for (const id of [...abandonedIds, ...manualLeases.takeExpiring(byMs)]) {
      // It fails if the lease has ended already.
      await this.operator()
        .revokeLease(id)
        .catch(() => undefined);
    }
  }

  private async waitUntil(condition: () => boolean): Promise<void> {
    while (!condition()) await this.director.sleep(pollMs);
  }
}
