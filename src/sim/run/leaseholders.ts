// Runs the leaseholders of a simulation plan: client tasks that repeatedly acquire a lock with a lease. This
// file observes them after each event, and checks their locks and writes at the end. After the faults are
// healed they stop renewing, so every lease must soon expire.

import { checkLeases } from '../checkers/clients/leases.js';
import type { StoredVersion } from '../checkers/clients/timeline.js';
import type { Plan } from '../plan/plan.js';
import { Leaseholder } from '../workloads/leaseholder.js';
import type { StartedClient } from '../world/client.js';
import type { ScheduledEvent } from '../world/scheduler.js';
import type { World } from './world.js';

/** How long past its TTL an unrenewed lease may take to expire. */
const expiryGraceUs = 3_000_000;

export class LeaseholderRunner {
  private readonly world: World;
  private readonly leaseholders: readonly Leaseholder[];
  private readonly ttlUsMax: number;
  /** When each revision was first applied anywhere. */
  private readonly appliedUsByRevision = new Map<number, number>();
  private latestRevision = 0;
  /** When the nodes converged. */
  private convergedAtUs: number | undefined;
  /** The wall clocks of a majority have jumped, so they may have measured an outage that did not happen. */
  private mayExpireTtlsEarly = false;

  /** `clients`: in the order of the plan. */
  constructor(world: World, { leaseholders = [], safetyMs }: Plan, clients: readonly StartedClient[]) {
    this.world = world;
    this.ttlUsMax = Math.max(0, ...leaseholders.map(({ ttlMs }) => ttlMs * 1_000));
    const context = {
      scheduler: world.scheduler,
      healedAtMs: safetyMs,
      countCoverage: world.countCoverage.bind(world),
    };
    this.leaseholders = leaseholders.flatMap((plan, i) => {
      const client = clients[plan.client];
      return client === undefined ? [] : [new Leaseholder(context, `h${i + 1}`, plan, client)];
    });
  }

  /** Whether all leases have expired or are overdue. Call only once the nodes have converged. */
  get hasEnded(): boolean {
    if (this.leaseholders.length === 0 || this.world.mayHaveLostCommits) return true;
    this.convergedAtUs ??= this.world.scheduler.nowUs;
    return (
      this.remainingLeaseCount === 0 || this.world.scheduler.nowUs > this.convergedAtUs + this.ttlUsMax + expiryGraceUs
    );
  }

  /** Call after each event. */
  onEvent({ process }: ScheduledEvent): void {
    if (process === undefined || this.leaseholders.length === 0) return;
    const node = this.world.machines[process.ordinal - 1]?.node;
    const revision = node?.stateMachine?.revision ?? 0;
    if (node?.raft?.role === 'leader')
      this.mayExpireTtlsEarly ||= this.haveMostClocksJumped(node.raft.configuration.voters);
    while (this.latestRevision < revision)
      this.appliedUsByRevision.set(++this.latestRevision, this.world.scheduler.nowUs);
    for (const leaseholder of this.leaseholders) if (leaseholder.process === process) leaseholder.recordLeaseExpiry();
  }

  /** `facts`: the complete history of the store, by ascending revision. */
  verify(facts: readonly StoredVersion[]): void {
    if (this.leaseholders.length === 0) return;
    const { violations } = this.world;
    if (this.remainingLeaseCount > 0) {
      violations.add(
        'leaseLiveness',
        'cluster',
        `${this.remainingLeaseCount} leases have not expired although they are no longer renewed`,
      );
    }
    const holdings = this.leaseholders
      .flatMap((leaseholder) => leaseholder.tenures)
      .filter(({ isOnTtlLease }) => !isOnTtlLease || !this.mayExpireTtlsEarly);
    const late = checkLeases(holdings, facts, this.appliedUsByRevision, violations);
    for (let i = 0; i < late; i++) this.world.countCoverage('late write without a guard');
  }

  private haveMostClocksJumped(voters: readonly string[]): boolean {
    const jumped = this.world.machines.filter(
      ({ name, hasWallClockJumped }) => hasWallClockJumped && voters.includes(name),
    );
    return jumped.length > voters.length / 2;
  }

  /** The number of leases in the most advanced state machine. */
  private get remainingLeaseCount(): number {
    const states = this.world.machines.flatMap(({ node }) => node?.stateMachine ?? []);
    const newest = states.reduce((a, b) => (a.appliedIndex >= b.appliedIndex ? a : b), states[0] as never);
    return newest.tableSize('leases');
  }
}
