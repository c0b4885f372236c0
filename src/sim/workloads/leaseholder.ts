// A workload that repeatedly acquires a lock with a production client lease, writes, and releases it. It
// trusts the lease's own expiry estimate, and writes both with and without a fencing guard. Only the guarded
// writes are guaranteed to come from the current holder.

import { toBytes } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { LeaseRenewer } from '../../client/leases/renewer.js';
import { OpenLease } from '../../client/leases/open-lease.js';
import type { EngineCallback, EngineWrite } from '../../client/engine/requests.js';
import type { LeaseId, Revision } from '../../kv/commands.js';
import type { LeaseholderPlan } from '../plan/plan.js';
import type { CoveragePointName } from '../run/coverage.js';
import type { StartedClient } from '../world/client.js';
import type { Scheduler } from '../world/scheduler.js';

/** These keys sort before the main workload's keys, so its range reads never see them. */
export const leaseKeys = {
  lock: 'held/lock',
  guarded: 'held/guarded',
  unguarded: 'held/unguarded',
} as const;

/** One period of holding the lock. */
export interface LockTenure {
  readonly name: string;
  readonly fencingToken: Revision;
  readonly isOnTtlLease: boolean;
  /** When the holder believes its lease expires. Updated after each event of its process. */
  aliveUntilUs: number;
}

export interface LeaseholderContext {
  readonly scheduler: Scheduler;
  /** No lock is acquired after this time. */
  readonly healedAtMs: number;
  countCoverage(mark: CoveragePointName): void;
}

/** It changes nothing, but must read the store. */
const emptyRangeDelete = { kind: 'deleteRange', start: 'held/x', end: 'held/y' } as const;

const requestTimeoutMs = 2_000;
const writeIntervalMs = 100;
const retryMs = 150;

export class Leaseholder {
  readonly tenures: LockTenure[] = [];
  private readonly context: LeaseholderContext;
  private readonly name: string;
  private readonly plan: LeaseholderPlan;
  private readonly client: StartedClient;
  private readonly renewer: LeaseRenewer;
  private lease: OpenLease | undefined;
  /** Set while it believes that it holds the lock. */
  private currentTenure: LockTenure | undefined;

  constructor(context: LeaseholderContext, name: string, plan: LeaseholderPlan, client: StartedClient) {
    this.context = context;
    this.name = name;
    this.plan = plan;
    this.client = client;
    this.renewer = new LeaseRenewer(client.engine, client.engine);
    this.runAfter(plan.atMs, () => this.grantLease());
  }

  get process(): StartedClient['process'] {
    return this.client.process;
  }

  /** Records the lease's remaining time. Call after each event of the holder's process. */
  recordLeaseExpiry(): void {
    const { lease, currentTenure } = this;
    if (currentTenure === undefined || lease === undefined) return;
    const leftMs = lease.remainingMs;
    if (leftMs > 0) currentTenure.aliveUntilUs = this.context.scheduler.nowUs + leftMs * 1_000;
  }

  private get isHealed(): boolean {
    const { scheduler, healedAtMs } = this.context;
    return scheduler.nowUs >= healedAtMs * 1_000;
  }

  private grantLease(): void {
    if (this.isHealed) return;
    const { engine } = this.client;
    const { ttlMs } = this.plan;
    const sentAt = engine.readClocks();
    const id = engine.randomId();
    const mark = isTtlLeaseId(id) ? ({ holdsTtlKeys: true } as const) : {};
    this.write({ operation: { kind: 'grantLease', leaseId: id, ttlMs, ...mark } }, (response) => {
      if (KvorumError.is(response)) return this.runAfter(retryMs, () => this.grantLease());
      const calls = {
        revoke: () => Promise.resolve(),
        revokeAndCheckGuard: () => Promise.resolve(true),
        listKeys: () => Promise.resolve([]),
        onEnded: () => this.onLeaseEnded(),
      };
      this.lease = new OpenLease(engine, this.renewer, calls, { id, ttlMs, sentAt });
      this.acquireLock(id);
    });
  }

  private acquireLock(leaseId: LeaseId): void {
    const { lease } = this;
    if (lease?.id !== leaseId || !lease.isAlive) return;
    if (this.isHealed) return this.release(false);
    const condition = { kind: 'modRevision', revision: 0 } as const;
    const put = { kind: 'put', key: leaseKeys.lock, value: toBytes(this.name), leaseId, condition } as const;
    this.write({ operation: put }, (response) => {
      if (this.lease !== lease) return;
      const isTaken = !KvorumError.is(response) && response.kind === 'written' && response.code === 'OK';
      if (!isTaken) {
        // After an unknown outcome, abandon the lease. Its expiry releases the lock if the write succeeded.
        if (KvorumError.is(response) && response.outcome !== 'none') this.release(false);
        else this.runAfter(retryMs, () => this.acquireLock(leaseId));
        return;
      }
      const holding = {
        name: this.name,
        fencingToken: response.revision,
        isOnTtlLease: isTtlLeaseId(leaseId),
        aliveUntilUs: 0,
      };
      this.currentTenure = holding;
      this.tenures.push(holding);
      this.context.countCoverage('lock taken');
      this.writeWhileHeld(holding);
      this.runAfter(this.plan.holdsMs, () => {
        if (this.currentTenure === holding) this.endTenure(holding);
      });
    });
  }

  private endTenure({ fencingToken }: LockTenure): void {
    const { endsBy, ttlMs } = this.plan;
    this.release(endsBy === 'revoking');
    if (endsBy !== 'stalling') return;
    this.runAfter(3 * ttlMs, () => {
      if (!this.isHealed) this.writeFenced(fencingToken);
    });
  }

  private writeWhileHeld(holding: LockTenure): void {
    if (this.currentTenure !== holding || this.lease?.isAlive !== true) return;
    if (this.isHealed) return this.release(false);
    this.writeFenced(holding.fencingToken);
    if (this.plan.deletesRanges === true) this.write({ operation: emptyRangeDelete }, () => undefined);
    this.runAfter(writeIntervalMs, () => this.writeWhileHeld(holding));
  }

  private writeFenced(token: Revision): void {
    const value = toBytes(`${token}`);
    const guard = { key: leaseKeys.lock, createRevision: token };
    this.write({ operation: { kind: 'put', key: leaseKeys.guarded, value }, guard }, (response) => {
      if (KvorumError.is(response, 'GUARD_FAILED')) this.context.countCoverage('guard failed');
    });
    this.write({ operation: { kind: 'put', key: leaseKeys.unguarded, value } }, () => undefined);
  }

  /** Gives up the lease. Without `isRevoked` it is left to expire. */
  private release(isRevoked: boolean): void {
    const { lease, currentTenure } = this;
    if (lease === undefined) return;
    if (currentTenure !== undefined) {
      currentTenure.aliveUntilUs = Math.min(currentTenure.aliveUntilUs, this.context.scheduler.nowUs);
    }
    lease.close(new KvorumError('ABORTED', 'the holder released the lease'));
    if (!isRevoked) return;
    this.write({ operation: { kind: 'revokeLease', leaseId: lease.id } }, () => undefined);
  }

  /** Called when the holder learns that its lease has ended, for any reason. */
  private onLeaseEnded(): void {
    // The cluster refuses to renew a TTL lease, so its end is no loss.
    const isRenewable = this.lease !== undefined && !isTtlLeaseId(this.lease.id);
    if (isRenewable && KvorumError.is(this.lease?.endError, 'LEASE_NOT_FOUND'))
      this.context.countCoverage('lease lost');
    this.currentTenure = undefined;
    this.lease = undefined;
    this.runAfter(retryMs, () => this.grantLease());
  }

  private write(write: Omit<EngineWrite, 'kind'>, done: EngineCallback): void {
    this.client.engine.submit({ kind: 'write', ...write }, requestTimeoutMs, done);
  }

  private runAfter(delayMs: number, callback: () => void): void {
    this.context.scheduler.schedule(delayMs * 1_000, 'workload', this.client.process, callback);
  }
}

/** A TTL lease counts outages and is not renewed, but must not expire early either, so a quarter of the leases are such. */
function isTtlLeaseId(id: LeaseId): boolean {
  return id % 4 === 0;
}
