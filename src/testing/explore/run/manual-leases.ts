// The leases of `grantLease`, which only the user's code renews, and which therefore run out during a skip.

import { requireLeaseId } from '../../../client/arguments.js';
import type { KvorumClient } from '../../../client/client.js';
import type { Calendar } from '../globals/calendar.js';
import { currentHost, type Host } from '../globals/host.js';

interface ManualLease {
  readonly ttlMs: number;
  readonly expiresAtMs: number;
  /** `undefined` until the first renewal. */
  readonly renewer: Host | undefined;
}

export class ManualLeases {
  private readonly calendar: Calendar;
  private readonly leaseById = new Map<number, ManualLease>();

  constructor(calendar: Calendar) {
    this.calendar = calendar;
  }

  /** Follows the grants and renewals of this client. */
  observe(client: KvorumClient): void {
    const [grant, renew] = [client.grantLease.bind(client), client.keepLeaseAlive.bind(client)];
    client.grantLease = async (options) => {
      const id = await grant(options);
      this.restart(id, options.ttlMs, undefined);
      return id;
    };
    client.keepLeaseAlive = async (lease, options) => {
      await renew(lease, options);
      const id = requireLeaseId(lease);
      const known = this.leaseById.get(id);
      if (known !== undefined) this.restart(id, known.ttlMs, currentHost());
    };
  }

  has(id: number): boolean {
    return this.leaseById.has(id);
  }

  /** Forgets and returns those that run out within a jump. A timer that the jump passes over may be a loop of renewals. */
  takeExpiring(jumpMs: number): number[] {
    const appointments = this.calendar.listAppointments();
    const mayBeRenewed = ({ renewer, expiresAtMs }: ManualLease): boolean =>
      renewer !== undefined &&
      appointments.some(({ host, source, dueMs }) => host === renewer && source !== undefined && dueMs < expiresAtMs);
    const ids = [...this.leaseById]
      .filter(([, lease]) => lease.expiresAtMs <= this.calendar.nowMs + jumpMs && !mayBeRenewed(lease))
      .map(([id]) => id);
    for (const id of ids) this.leaseById.delete(id);
    return ids;
  }

  private restart(id: number, ttlMs: number, renewer: Host | undefined): void {
    this.leaseById.set(id, { ttlMs, expiresAtMs: this.calendar.nowMs + ttlMs, renewer });
    this.calendar.note(`lease ${id}`, ttlMs);
  }
}
