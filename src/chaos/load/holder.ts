// A holder of a load process: takes a lock that all holders of a run want, writes under its guard, and lets
// it go. Must never report that it had the lock at a time at which it did not look.

import { connect, KvorumError, type KvorumClient, type Lock, type TlsOptions } from '../../client/index.js';
import type { Prng } from '../../base/prng.js';
import { readAgain } from '../credentials.js';
import { pause, type RunClock } from '../clock.js';
import type { HeldRecord } from '../held.js';

export interface HolderSettings {
  readonly name: string;
  readonly endpoints: readonly string[];
  readonly tls: TlsOptions | undefined;
  /** Of the lock and of what is written under it. */
  readonly keyPrefix: string;
}

/** Of all leases of a run. */
export const leaseTtlsMs = [1_500, 3_000];
/** Nobody believes for longer that he has the lock, or a lease, when he hears nothing. */
export const leaseTtlMsMax = Math.max(...leaseTtlsMs);
const holdMsMax = 1_500;
const waitMs = 8_000;
const writeEveryMs = 60;

export class Holder {
  private readonly settings: HolderSettings;
  private readonly prng: Prng;
  private readonly clock: RunClock;
  private readonly report: (record: HeldRecord) => void;

  constructor(
    settings: HolderSettings,
    prng: Prng,
    context: { readonly clock: RunClock; report(record: HeldRecord): void },
  ) {
    this.settings = settings;
    this.prng = prng;
    this.clock = context.clock;
    this.report = (record) => context.report(record);
  }

  async run(stopping: AbortSignal): Promise<void> {
    const { endpoints, tls } = this.settings;
    const client = await connect({ endpoints, tls: readAgain(tls), endpointsOnly: true, lazy: true });
    try {
      while (!stopping.aborted) {
        await this.hold(client, stopping);
        await pause(this.prng.fraction() * holdMsMax, stopping);
      }
    } finally {
      await client.close();
    }
  }

  private async hold(client: KvorumClient, stopping: AbortSignal): Promise<void> {
    const { name: c, keyPrefix } = this.settings;
    const ttlMs = this.prng.pick(leaseTtlsMs);
    const began = this.clock.nowNs();
    const tries = (): number => 1 + Math.ceil((this.clock.nowNs() - began) / 1e6 / (ttlMs / 2));
    let lock: Lock;
    try {
      lock = await client.lock(`${keyPrefix}lock`, { ttlMs, waitMs, signal: stopping });
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      this.report({ kind: 'missed', c, tries: tries() });
      return;
    }
    const from = this.clock.nowNs();
    const needed = tries();
    const until = await this.work(client, lock, from, stopping);
    const released = await lock.release().then(
      () => true,
      () => false,
    );
    this.report({ kind: 'held', c, token: lock.token, from, until, tries: needed, released });
  }

  /** Until he lets go; gives when he last had it. */
  private async work(client: KvorumClient, lock: Lock, from: number, stopping: AbortSignal): Promise<number> {
    const { name: c, keyPrefix } = this.settings;
    const { token } = lock;
    const endNs = from + this.prng.fraction() * holdMsMax * 1e6;
    let until = from;
    while (!stopping.aborted && this.clock.nowNs() < endNs) {
      const nowNs = this.clock.nowNs();
      // Asked after the clock: he had it at that moment for sure.
      if (!lock.isHeld) return until;
      until = nowNs;
      try {
        const { revision } = await client.put(`${keyPrefix}state`, `${token}`, {
          guard: lock,
          timeoutMs: 2_000,
        });
        this.report({ kind: 'write', c, token, out: 'ok', rev: revision });
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        this.report({ kind: 'write', c, token, out: error.outcome === 'unknown' ? 'unknown' : 'fail' });
      }
      await pause(writeEveryMs, stopping);
    }
    return until;
  }
}
