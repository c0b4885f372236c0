// The lease workload of a chaos run: repeatedly grants a lease, writes keys under it, renews it while reading
// the keys, then revokes or abandons it. A read is reported as made under a live lease only if the lease was
// still alive after the response.

import { KvorumError, type CallOptions, type KvorumClient } from '../../client/index.js';
import type { Prng } from '../../base/prng.js';
import { abortableSleep, type RunClock } from '../clock.js';
import { keysPerLease, type LeaseRecord } from '../lease-check.js';
import { leaseTtlChoicesMs } from './lock-holder.js';

export interface LeaseholderSettings {
  readonly name: string;
  /** The prefix of all keys written under leases. */
  readonly keyPrefix: string;
  /** See `LoadSettings`. */
  readonly pauseScale: number;
}

export interface LeaseholderContext {
  readonly clock: RunClock;
  readonly stopSignal: AbortSignal;
  callOptions(): CallOptions;
  report(record: LeaseRecord): void;
}

/** A lease that is renewed by the client library or by hand. */
interface GrantedLease {
  readonly id: number;
  isAlive(): boolean;
  /** Called before each read. Returns whether to keep using the lease. */
  shouldContinue(): Promise<boolean>;
  /** Stops using the lease. Returns whether it was revoked. */
  release(): Promise<boolean>;
}

const readIntervalMs = 250;
/**
 * Multiples of the TTL: how long a lease is renewed at most, and how long it is relied on after a renewal (as
 * in the client library).
 */
const renewalDurationInTtlsMax = 1.5;
const safeTtlFraction = 0.9;

export class Leaseholder {
  private readonly client: KvorumClient;
  private readonly settings: LeaseholderSettings;
  private readonly prng: Prng;
  private readonly context: LeaseholderContext;
  private leaseCount = 0;

  constructor(client: KvorumClient, settings: LeaseholderSettings, prng: Prng, context: LeaseholderContext) {
    this.client = client;
    this.settings = settings;
    this.prng = prng;
    this.context = context;
  }

  /** Runs until stopped. Errors from the cluster never make it reject. */
  async run(): Promise<void> {
    const { clock, stopSignal } = this.context;
    while (!stopSignal.aborted) {
      const ttlMs = this.prng.pick(leaseTtlChoicesMs);
      const renewUntilNs = clock.nowNs() + this.prng.fraction() * renewalDurationInTtlsMax * ttlMs * 1e6;
      const lease = await undefinedOnError(
        this.prng.chance(0.5)
          ? this.grantAutoRenewedLease(ttlMs, renewUntilNs)
          : this.grantManuallyRenewedLease(ttlMs, renewUntilNs),
      );
      if (lease !== undefined) this.context.report(await this.exerciseLease(lease));
      await abortableSleep(readIntervalMs * this.settings.pauseScale, stopSignal);
    }
  }

  /** Grants a lease that the client library renews. */
  private async grantAutoRenewedLease(ttlMs: number, renewUntilNs: number): Promise<GrantedLease> {
    const { context } = this;
    const lease = await this.client.lease({ ttlMs, ...context.callOptions() });
    return {
      id: lease.id,
      isAlive: () => lease.isAlive,
      shouldContinue: () => Promise.resolve(context.clock.nowNs() < renewUntilNs),
      // A lost lease is left to expire, as if its process were partitioned.
      release: async () => lease.isAlive && (await didSucceed(lease.revoke(context.callOptions()))),
    };
  }

  /**
   * Grants a lease that is renewed by hand, because the library never stops renewing. Reads continue after
   * the last renewal for as long as the lease must last.
   */
  private async grantManuallyRenewedLease(ttlMs: number, renewUntilNs: number): Promise<GrantedLease> {
    const { client, context } = this;
    const { clock, stopSignal } = context;
    let sentNs = clock.nowNs();
    const id = await client.grantLease({ ttlMs, ...context.callOptions() });
    return {
      id,
      isAlive: () => clock.nowNs() < sentNs + safeTtlFraction * ttlMs * 1e6,
      shouldContinue: async () => {
        const nowNs = clock.nowNs();
        if (nowNs < renewUntilNs && (await didSucceed(client.keepLeaseAlive(id, context.callOptions()))))
          sentNs = nowNs;
        return true;
      },
      // Revoke the last lease, so that the run need not wait for it to expire.
      release: async () => stopSignal.aborted && (await didSucceed(client.revokeLease(id, context.callOptions()))),
    };
  }

  private async exerciseLease(lease: GrantedLease): Promise<LeaseRecord> {
    const { stopSignal } = this.context;
    const name = `${this.settings.name}/${++this.leaseCount}`;
    const prefix = `${this.settings.keyPrefix}${name}/`;
    const written = await this.writeLeasedKeys(prefix, lease.id);
    const reads = [];
    while (written === 'ok' && !stopSignal.aborted && lease.isAlive() && (await lease.shouldContinue())) {
      const found = await this.countKeys(prefix);
      if (found !== undefined) reads.push({ found, isAlive: lease.isAlive() });
      await abortableSleep(readIntervalMs, stopSignal);
    }
    const record = { name, written, reads, revoked: await lease.release() };
    if (written !== 'ok' || !record.revoked) return record;
    return { ...record, keyCountAfterRevoke: await this.countKeys(prefix), deletion: await this.findDeletion(prefix) };
  }

  private async writeLeasedKeys(prefix: string, lease: number): Promise<LeaseRecord['written']> {
    const steps = Array.from({ length: keysPerLease }, (_, at) => ({
      put: `${prefix}${at}`,
      value: '',
      lease,
    }));
    try {
      await this.client.batch(steps, this.context.callOptions());
      return 'ok';
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      return error.outcome === 'none' ? 'fail' : 'unknown';
    }
  }

  /**
   * Finds the revision that deleted the lease's first key, and counts the lease's keys just before and at
   * that revision. Counting is safe across a restore, because a restored cluster rejects counts at old
   * revisions. Comparing the histories of two keys is not: they could come from two clusters with different
   * revisions.
   */
  private async findDeletion(prefix: string): Promise<LeaseRecord['deletion']> {
    const [last] =
      (await undefinedOnError(this.client.history(`${prefix}0`, { ...this.context.callOptions(), limit: 1 }))) ?? [];
    if (last === undefined || last.entry !== undefined) return undefined;
    const { revision } = last;
    const before = await this.countKeys(prefix, revision - 1);
    const after = await this.countKeys(prefix, revision);
    return before === undefined || after === undefined ? undefined : { revision, before, after };
  }

  private countKeys(prefix: string, revision?: number): Promise<number | undefined> {
    return undefinedOnError(this.client.count({ prefix, revision, ...this.context.callOptions() }));
  }
}

/**
 * Waits for the keys of unrenewed leases to expire. Returns those left after `waitMs`, an empty list as soon
 * as all are gone, or `undefined` if they could not be read.
 */
export async function waitForExpiry(
  client: KvorumClient,
  prefix: string,
  waitMs: number,
  signal: AbortSignal,
): Promise<string[] | undefined> {
  const endMs = performance.now() + waitMs;
  while (!signal.aborted) {
    const isLast = performance.now() >= endMs;
    const left = await undefinedOnError(client.range({ prefix, keysOnly: true, signal }).all());
    if (isLast || left?.length === 0) return left?.map(({ keyText }) => keyText);
    await abortableSleep(readIntervalMs, signal);
  }
  return undefined;
}

/** Returns `undefined` if the call fails with a `KvorumError`. */
async function undefinedOnError<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    return undefined;
  }
}

async function didSucceed(call: Promise<unknown>): Promise<boolean> {
  return (await undefinedOnError(call.then(() => true))) ?? false;
}
