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
  readonly token: Revision;
  /** When the holder believes its lease expires. Updated after each event of its process. */
  aliveUntilUs: number;
}

export interface LeaseholderContext {
  readonly scheduler: Scheduler;
  /** No lock is acquired after this time. */
  readonly healedMs: number;
  count(mark: CoveragePointName): void;
}

const requestTimeoutMs = 2_000;
const writesEveryMs = 100;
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
  private tenure: LockTenure | undefined;

  constructor(context: LeaseholderContext, name: string, plan: LeaseholderPlan, client: StartedClient) {
    this.context = context;
    this.name = name;
    this.plan = plan;
    this.client = client;
    this.renewer = new LeaseRenewer(client.engine);
    this.runAfter(plan.atMs, () => this.begin());
  }

  get process(): StartedClient['process'] {
    return this.client.process;
  }

  /** Records the lease's remaining time. Call after each event of the holder's process. */
  recordLeaseExpiry(): void {
    const { lease, tenure } = this;
    if (tenure === undefined || lease === undefined) return;
    const leftMs = lease.remainingMs;
    if (leftMs > 0) tenure.aliveUntilUs = this.context.scheduler.nowUs + leftMs * 1_000;
  }

  private get isHealed(): boolean {
    const { scheduler, healedMs } = this.context;
    return scheduler.nowUs >= healedMs * 1_000;
  }

  private begin(): void {
    if (this.isHealed) return;
    const { engine } = this.client;
    const { ttlMs } = this.plan;
    const sent = engine.readClocks();
    const id = engine.randomId();
    this.write({ operation: { kind: 'grantLease', leaseId: id, ttlMs } }, (response) => {
      if (KvorumError.is(response)) return this.runAfter(retryMs, () => this.begin());
      const calls = {
        revoke: () => Promise.resolve(),
        revokeAndCheck: () => Promise.resolve(true),
        keys: () => Promise.resolve([]),
        ended: () => this.ended(),
      };
      this.lease = new OpenLease(engine, this.renewer, calls, { id, ttlMs, sent });
      this.takeLock(id);
    });
  }

  private takeLock(leaseId: LeaseId): void {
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
        else this.runAfter(retryMs, () => this.takeLock(leaseId));
        return;
      }
      const holding = { name: this.name, token: response.revision, aliveUntilUs: 0 };
      this.tenure = holding;
      this.tenures.push(holding);
      this.context.count('lock taken');
      this.writeWhileHeld(holding);
      this.runAfter(this.plan.holdsMs, () => {
        if (this.tenure === holding) this.endTenure(holding);
      });
    });
  }

  private endTenure({ token }: LockTenure): void {
    const { endsBy, ttlMs } = this.plan;
    this.release(endsBy === 'revoking');
    if (endsBy !== 'stalling') return;
    this.runAfter(3 * ttlMs, () => {
      if (!this.isHealed) this.writeFenced(token);
    });
  }

  private writeWhileHeld(holding: LockTenure): void {
    if (this.tenure !== holding || this.lease?.isAlive !== true) return;
    if (this.isHealed) return this.release(false);
    this.writeFenced(holding.token);
    this.runAfter(writesEveryMs, () => this.writeWhileHeld(holding));
  }

  private writeFenced(token: Revision): void {
    const value = toBytes(`${token}`);
    const guard = { key: leaseKeys.lock, createRevision: token };
    this.write({ operation: { kind: 'put', key: leaseKeys.guarded, value }, guard }, (response) => {
      if (KvorumError.is(response, 'GUARD_FAILED')) this.context.count('guard failed');
    });
    this.write({ operation: { kind: 'put', key: leaseKeys.unguarded, value } }, () => undefined);
  }

  /** Gives up the lease. Without `isRevoked` it is left to expire. */
  private release(isRevoked: boolean): void {
    const { lease, tenure } = this;
    if (lease === undefined) return;
    if (tenure !== undefined) {
      tenure.aliveUntilUs = Math.min(tenure.aliveUntilUs, this.context.scheduler.nowUs);
    }
    lease.close(new KvorumError('ABORTED', 'the holder released the lease'));
    if (!isRevoked) return;
    this.write({ operation: { kind: 'revokeLease', leaseId: lease.id } }, () => undefined);
  }

  /** Called when the holder learns that its lease has ended, for any reason. */
  private ended(): void {
    if (KvorumError.is(this.lease?.end, 'LEASE_NOT_FOUND')) this.context.count('lease lost');
    this.tenure = undefined;
    this.lease = undefined;
    this.runAfter(retryMs, () => this.begin());
  }

  private write(write: Omit<EngineWrite, 'kind'>, done: EngineCallback): void {
    this.client.engine.submit({ kind: 'write', ...write }, requestTimeoutMs, done);
  }

  private runAfter(delayMs: number, callback: () => void): void {
    this.context.scheduler.schedule(delayMs * 1_000, 'workload', this.client.process, callback);
  }
}
