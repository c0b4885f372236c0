// Tracks the leases of the user's programs, from the changes of their keys and from the cluster's list of leases.
// A lease does not name its holder, so `faults/lease-faults.ts` finds the holder by experiment. No side effects.

import type { LeaseReport } from '../client/index.js';
import { leaseTtlChoicesMs } from './load/lock-holder.js';

export interface TrackedLease {
  readonly id: number;
  /** `undefined` until a list has included the lease. */
  ttlMs: number | undefined;
  /** The time of the grant or the last renewal, as the latest list implies it. */
  renewedAtNs: number;
  readonly firstSeenAtNs: number;
  /** When the latest list that included the lease was requested. */
  listedAtNs: number;
  /** Whether a renewal has been seen. The lease of a key with a TTL has none. */
  isRenewed: boolean;
  /** Whether it only implements the `ttlMs` of keys. Known once `ttlMs` is. */
  holdsTtlKeys: boolean;
  keyCount: number;
}

/** Something that a program has only as long as a lease lives: a lock, another key, or the bare lease. */
export interface Holding {
  /** The name of the lock, or the key. Empty for a lease without keys. */
  readonly name: string;
  readonly isLock: boolean;
  readonly lease: TrackedLease;
  /** `undefined` while the program only waits for the lock. */
  sinceNs: number | undefined;
  endedAtNs: number | undefined;
}

interface EndedHolding {
  readonly name: string;
  readonly durationMs: number;
}

/** Limits the locks and the other holdings separately, so that many keys with a TTL cannot hide a lock. */
const holdingsMax = 5_000;
/** How many ended holdings are remembered, of locks and of the others, and how many of them make an estimate. */
const endedHoldingsMax = 256;
const samplesMax = 16;
/** A renewal that was sent before a given moment may be applied this much later. */
const renewalDelayNsMax = 500e6;

/**
 * Whether the lease was renewed after `afterNs`. Cluster time can stand still during an election, which makes every
 * lease look younger, so only a lease that has most of its TTL left counts.
 */
export function wasRenewedAfter({ ttlMs, renewedAtNs, listedAtNs }: TrackedLease, afterNs: number): boolean {
  if (ttlMs === undefined) return false;
  return renewedAtNs > afterNs + renewalDelayNsMax && listedAtNs - renewedAtNs < (ttlMs * 1e6) / 4;
}

/** When the lease expires unless it is renewed. `undefined` while its TTL is unknown. */
export function deadlineNs({ ttlMs, renewedAtNs }: TrackedLease): number | undefined {
  return ttlMs === undefined ? undefined : renewedAtNs + ttlMs * 1e6;
}

export class ProgramLeases {
  /** When the latest successful list was requested. */
  listedAtNs = -Infinity;
  private readonly leaseById = new Map<number, TrackedLease>();
  private readonly contenderByKey = new Map<string, Holding>();
  private readonly plainHoldingByKey = new Map<string, Holding>();
  private readonly bareHoldingByLeaseId = new Map<number, Holding>();
  /** The holder and the waiters of each lock, in arrival order. */
  private readonly contendersByLock = new Map<string, Set<Holding>>();
  private readonly endedLocks: EndedHolding[] = [];
  private readonly endedOthers: EndedHolding[] = [];

  /** The current holdings, without the waiters of locks. */
  get holdings(): Holding[] {
    const all = [this.contenderByKey, this.plainHoldingByKey, this.bareHoldingByLeaseId];
    return all.flatMap((map) => [...map.values()]).filter(({ sinceNs }) => sinceNs !== undefined);
  }

  /**
   * How long such a holding usually lasts, or `undefined` if fewer than `samplesMin` have ended. A name that is too new,
   * such as that of a lock for one order, is estimated from the other names. The upper quartile ignores both the few
   * holdings that a fault prolonged and the brief ones of another program. A slow cluster only ever adds time, so the
   * estimate is the shortest holding that lasted at least half as long as that.
   */
  estimateDurationMs({ name, isLock }: Holding, samplesMin: number): number | undefined {
    const ended = isLock ? this.endedLocks : this.endedOthers;
    const sameName = ended.filter((other) => other.name === name);
    const samples = (sameName.length >= samplesMin ? sameName : ended).slice(-samplesMax);
    if (samples.length < samplesMin) return undefined;
    const durationsMs = samples.map(({ durationMs }) => durationMs).sort((a, b) => b - a);
    const upperQuartileMs = durationsMs[Math.floor(samples.length / 4)] ?? 0;
    return durationsMs.findLast((durationMs) => durationMs >= upperQuartileMs / 2);
  }

  hasLease(key: string): boolean {
    return this.contenderByKey.has(key) || this.plainHoldingByKey.has(key);
  }

  /** Records a put or delete. `leaseId` is 0 for a delete, and for a put without a lease. */
  onKeyChanged(key: string, leaseId: number, nowNs: number): void {
    const before = this.contenderByKey.get(key) ?? this.plainHoldingByKey.get(key);
    if (before?.lease.id === leaseId) return;
    if (before !== undefined) this.removeKey(key, before, nowNs);
    if (leaseId === 0) return;
    // Locks and elections of the native client and of etcd's clients use the key `<name>/<lease id in hexadecimal>`.
    const suffix = `/${leaseId.toString(16)}`;
    const isLock = key.endsWith(suffix);
    const holdingByKey = isLock ? this.contenderByKey : this.plainHoldingByKey;
    if (holdingByKey.size >= holdingsMax) return;
    const lease = this.trackLease(leaseId, nowNs);
    lease.keyCount += 1;
    this.removeBareHolding(leaseId, nowNs);
    const name = isLock ? key.slice(0, -suffix.length) : key;
    const holding: Holding = { name, isLock, lease, sinceNs: nowNs, endedAtNs: undefined };
    holdingByKey.set(key, holding);
    if (!isLock) return;
    const contenders = this.contendersByLock.get(name) ?? new Set();
    if (contenders.size > 0) holding.sinceNs = undefined;
    this.contendersByLock.set(name, contenders.add(holding));
  }

  /** Records a list of all leases, which was requested at `requestedAtNs` and arrived at `nowNs`. */
  onLeasesListed(
    reports: readonly LeaseReport[],
    requestedAtNs: number,
    nowNs: number,
    ttlLeaseIds?: ReadonlySet<number>,
  ): void {
    this.listedAtNs = requestedAtNs;
    for (const { id, ttlMs, remainingMs, keys } of reports) {
      // The TTL is all that distinguishes a lease without keys from those of the built-in load.
      const isBare = keys === 0 && !leaseTtlChoicesMs.includes(ttlMs);
      if (isBare && !this.leaseById.has(id) && this.bareHoldingByLeaseId.size < holdingsMax) {
        const lease = this.trackLease(id, nowNs);
        this.bareHoldingByLeaseId.set(id, { name: '', isLock: false, lease, sinceNs: nowNs, endedAtNs: undefined });
      }
      const lease = this.leaseById.get(id);
      if (lease === undefined) continue;
      lease.ttlMs = ttlMs;
      lease.listedAtNs = requestedAtNs;
      lease.renewedAtNs = requestedAtNs - (ttlMs - remainingMs) * 1e6;
      lease.holdsTtlKeys = ttlLeaseIds?.has(id) === true;
      lease.isRenewed ||= !lease.holdsTtlKeys && wasRenewedAfter(lease, lease.firstSeenAtNs);
    }
    for (const [id, { lease }] of this.bareHoldingByLeaseId) {
      if (lease.listedAtNs < requestedAtNs) this.removeBareHolding(id, nowNs);
    }
  }

  /** Forgets all keys, because the watch is about to deliver the current state. */
  onResync(nowNs: number): void {
    for (const key of [...this.contenderByKey.keys(), ...this.plainHoldingByKey.keys()])
      this.onKeyChanged(key, 0, nowNs);
  }

  private trackLease(id: number, nowNs: number): TrackedLease {
    const times = { renewedAtNs: nowNs, firstSeenAtNs: nowNs, listedAtNs: -Infinity };
    const lease = this.leaseById.get(id) ?? {
      id,
      ttlMs: undefined,
      ...times,
      isRenewed: false,
      holdsTtlKeys: false,
      keyCount: 0,
    };
    this.leaseById.set(id, lease);
    return lease;
  }

  private endHolding(holding: Holding, nowNs: number): void {
    const { name, isLock, sinceNs = nowNs } = holding;
    holding.endedAtNs = nowNs;
    // A waiter has no duration, and neither has a holding whose start and end arrived in one batch.
    if (sinceNs === nowNs) return;
    const ended = isLock ? this.endedLocks : this.endedOthers;
    if (ended.push({ name, durationMs: (nowNs - sinceNs) / 1e6 }) > endedHoldingsMax) ended.shift();
  }

  private removeKey(key: string, holding: Holding, nowNs: number): void {
    const { name, isLock, lease } = holding;
    this.endHolding(holding, nowNs);
    (isLock ? this.contenderByKey : this.plainHoldingByKey).delete(key);
    lease.keyCount -= 1;
    if (lease.keyCount === 0) this.leaseById.delete(lease.id);
    const contenders = isLock ? this.contendersByLock.get(name) : undefined;
    if (contenders === undefined) return;
    contenders.delete(holding);
    const [next] = contenders;
    if (next === undefined) this.contendersByLock.delete(name);
    else next.sinceNs ??= nowNs;
  }

  private removeBareHolding(leaseId: number, nowNs: number): void {
    const holding = this.bareHoldingByLeaseId.get(leaseId);
    if (holding === undefined) return;
    this.endHolding(holding, nowNs);
    this.bareHoldingByLeaseId.delete(leaseId);
    if (holding.lease.keyCount === 0) this.leaseById.delete(leaseId);
  }
}
