// The lock workload of a chaos run: acquires the run's shared lock, or wins an election on the lock's name,
// makes guarded writes, and releases the lock. It reports that it holds the lock only for times at which it
// has checked that.

import { connect, KvorumError, type KvorumClient, type Term, type TlsOptions } from '../../client/index.js';
import type { Prng } from '../../base/prng.js';
import { toTlsProvider } from '../control.js';
import { abortableSleep, type RunClock } from '../clock.js';
import type { LockRecord } from '../lock-check.js';

export interface LockHolderSettings {
  readonly name: string;
  readonly endpoints: readonly string[];
  readonly tls: TlsOptions | undefined;
  readonly token?: string | undefined;
  /** The prefix of the lock and of the guarded key. */
  readonly keyPrefix: string;
  /** See `LoadSettings`. */
  readonly pauseScale: number;
}

/** The work done while holding the lock or leading. */
type LockedWork = (term: Term) => Promise<void>;

/** The TTLs of all leases in a run. */
export const leaseTtlChoicesMs = [1_500, 3_000];
/** The longest time for which a disconnected client relies on a lock or lease. */
export const leaseTtlMsMax = Math.max(...leaseTtlChoicesMs);
const holdMsMax = 1_500;
const acquireTimeoutMs = 8_000;
const writeIntervalMs = 60;

export class LockHolder {
  private readonly settings: LockHolderSettings;
  private readonly prng: Prng;
  private readonly clock: RunClock;
  private readonly report: (record: LockRecord) => void;

  constructor(
    settings: LockHolderSettings,
    prng: Prng,
    context: { readonly clock: RunClock; report(record: LockRecord): void },
  ) {
    this.settings = settings;
    this.prng = prng;
    this.clock = context.clock;
    this.report = (record) => context.report(record);
  }

  async run(stopping: AbortSignal): Promise<void> {
    const { endpoints, tls, token } = this.settings;
    const client = await connect({ endpoints, tls: toTlsProvider(tls), token, endpointsOnly: true, lazy: true });
    try {
      while (!stopping.aborted) {
        await this.holdLockOnce(client, stopping);
        await abortableSleep(this.prng.fraction() * holdMsMax, stopping);
      }
    } finally {
      await client.close();
    }
  }

  private async holdLockOnce(client: KvorumClient, stopping: AbortSignal): Promise<void> {
    const { name: clientId } = this.settings;
    const ttlMs = this.prng.pick(leaseTtlChoicesMs);
    const began = this.clock.nowNs();
    const tries = (): number => 1 + Math.ceil((this.clock.nowNs() - began) / 1e6 / (ttlMs / 2));
    const isElected = this.prng.chance(0.4);
    let held: Omit<Extract<LockRecord, { kind: 'held' }>, 'released'> | undefined;
    const use = async (term: Term): Promise<void> => {
      const [fromNs, needed] = [this.clock.nowNs(), tries()];
      // Check after reading the clock: the process may have stalled since it acquired the lock.
      if (!term.isHeld) return;
      const untilNs = await this.writeWhileHeld(client, term, fromNs, stopping);
      held = { kind: 'held', clientId, token: term.token, fromNs, untilNs, attemptCount: needed, isElected };
    };
    let released = false;
    try {
      if (isElected) await this.runAsLeader(client, ttlMs, stopping, use);
      else released = await this.runWithLock(client, ttlMs, stopping, use);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
    }
    this.report(held === undefined ? { kind: 'missed', clientId, attemptCount: tries() } : { ...held, released });
  }

  /** Returns whether the cluster acknowledged the release. */
  private async runWithLock(
    client: KvorumClient,
    ttlMs: number,
    stopping: AbortSignal,
    use: LockedWork,
  ): Promise<boolean> {
    const lock = await client.lock(this.lockName, { ttlMs, waitMs: acquireTimeoutMs, signal: stopping });
    await use(lock);
    await lock.release();
    return true;
  }

  /** Leads for one term. An election does not report whether the resignation was acknowledged. */
  private async runAsLeader(
    client: KvorumClient,
    ttlMs: number,
    stopping: AbortSignal,
    use: LockedWork,
  ): Promise<void> {
    const candidacy = new AbortController();
    const withdraw = (): void => candidacy.abort();
    const timer = setTimeout(withdraw, acquireTimeoutMs);
    stopping.addEventListener('abort', withdraw);
    const serve = async (term: Term): Promise<void> => {
      clearTimeout(timer);
      await use(term);
      // Otherwise the client would campaign again after losing this term.
      withdraw();
    };
    try {
      await client.lead(this.lockName, serve, { ttlMs, signal: candidacy.signal });
    } finally {
      clearTimeout(timer);
      stopping.removeEventListener('abort', withdraw);
    }
  }

  private get lockName(): string {
    return `${this.settings.keyPrefix}lock`;
  }

  /** Writes for a random time. Returns the last time at which the lock was known to be held. */
  private async writeWhileHeld(client: KvorumClient, lock: Term, from: number, stopping: AbortSignal): Promise<number> {
    const { name: clientId, keyPrefix } = this.settings;
    const { token } = lock;
    const endNs = from + this.prng.fraction() * holdMsMax * 1e6;
    let until = from;
    while (!stopping.aborted && this.clock.nowNs() < endNs) {
      const nowNs = this.clock.nowNs();
      // Checking after reading the clock proves that the lock was held at `nowNs`.
      if (!lock.isHeld) return until;
      until = nowNs;
      try {
        const { revision } = await client.put(`${keyPrefix}state`, `${token}`, {
          guard: lock,
          timeoutMs: 2_000,
        });
        this.report({ kind: 'write', clientId, token, outcome: 'ok', revision });
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        this.report({ kind: 'write', clientId, token, outcome: error.outcome === 'unknown' ? 'unknown' : 'fail' });
      }
      await abortableSleep(writeIntervalMs * this.settings.pauseScale, stopping);
    }
    return until;
  }
}
