// A leaseholder of a load process: is granted one lease after the other, writes keys under it, keeps it for a
// while and looks whether they are there; then he revokes it, or abandons it. Must never report a lease as
// alive for a read unless it still was after the answer.

import { KvorumError, type CallOptions, type KvorumClient } from '../../client/index.js';
import type { Prng } from '../../base/prng.js';
import { pause, type RunClock } from '../clock.js';
import { keysOfLease, type LeasedRecord } from '../leased.js';
import { leaseTtlsMs } from './holder.js';

export interface LeaseholderSettings {
  readonly name: string;
  /** Of all that is written under leases. */
  readonly keyPrefix: string;
}

export interface LeaseholderContext {
  readonly clock: RunClock;
  readonly stopping: AbortSignal;
  options(): CallOptions;
  report(record: LeasedRecord): void;
}

/** A lease, whoever keeps it. */
interface Granted {
  readonly id: number;
  isAlive(): boolean;
  /** Before each look: whether the holder goes on with it. */
  goesOn(): Promise<boolean>;
  /** Whether it was revoked. */
  leave(): Promise<boolean>;
}

const lookEveryMs = 250;
/** Of its time: a lease is kept for up to so long, and counted on for as much as the library does. */
const keptPartMax = 1.5;
const alivePart = 0.9;

export class Leaseholder {
  private readonly client: KvorumClient;
  private readonly settings: LeaseholderSettings;
  private readonly prng: Prng;
  private readonly context: LeaseholderContext;
  private count = 0;

  constructor(client: KvorumClient, settings: LeaseholderSettings, prng: Prng, context: LeaseholderContext) {
    this.client = client;
    this.settings = settings;
    this.prng = prng;
    this.context = context;
  }

  /** Until it is stopped. Never rejects for what a cluster may answer. */
  async run(): Promise<void> {
    const { clock, stopping } = this.context;
    while (!stopping.aborted) {
      const ttlMs = this.prng.pick(leaseTtlsMs);
      const keptUntilNs = clock.nowNs() + this.prng.fraction() * keptPartMax * ttlMs * 1e6;
      const lease = await answerOf(
        this.prng.chance(0.5) ? this.toRevoke(ttlMs, keptUntilNs) : this.toAbandon(ttlMs, keptUntilNs),
      );
      if (lease !== undefined) this.context.report(await this.use(lease));
      await pause(lookEveryMs, stopping);
    }
  }

  /** The library keeps it. */
  private async toRevoke(ttlMs: number, keptUntilNs: number): Promise<Granted> {
    const { context } = this;
    const lease = await this.client.lease({ ttlMs, ...context.options() });
    return {
      id: lease.id,
      isAlive: () => lease.isAlive,
      goesOn: () => Promise.resolve(context.clock.nowNs() < keptUntilNs),
      // One that was lost is left to the cluster, as by a process that was cut off.
      leave: async () => lease.isAlive && (await isDone(lease.revoke(context.options()))),
    };
  }

  /** Kept by hand, since the library never stops; then looked at for as long as it must last by itself. */
  private async toAbandon(ttlMs: number, keptUntilNs: number): Promise<Granted> {
    const { client, context } = this;
    const { clock, stopping } = context;
    let sentNs = clock.nowNs();
    const id = await client.grantLease({ ttlMs, ...context.options() });
    return {
      id,
      isAlive: () => clock.nowNs() < sentNs + alivePart * ttlMs * 1e6,
      goesOn: async () => {
        const nowNs = clock.nowNs();
        if (nowNs < keptUntilNs && (await isDone(client.keepLease(id, context.options())))) sentNs = nowNs;
        return true;
      },
      // The run need not wait for the last one.
      leave: async () => stopping.aborted && (await isDone(client.revokeLease(id, context.options()))),
    };
  }

  private async use(lease: Granted): Promise<LeasedRecord> {
    const { stopping } = this.context;
    const name = `${this.settings.name}/${++this.count}`;
    const prefix = `${this.settings.keyPrefix}${name}/`;
    const written = await this.write(prefix, lease.id);
    const looks = [];
    while (written === 'ok' && !stopping.aborted && lease.isAlive() && (await lease.goesOn())) {
      const found = await this.countKeys(prefix);
      if (found !== undefined) looks.push({ found, isAlive: lease.isAlive() });
      await pause(lookEveryMs, stopping);
    }
    const record = { name, written, looks, revoked: await lease.leave() };
    if (written !== 'ok' || !record.revoked) return record;
    return { ...record, afterRevoke: await this.countKeys(prefix), deletion: await this.deletionOf(prefix) };
  }

  private async write(prefix: string, lease: number): Promise<LeasedRecord['written']> {
    const steps = Array.from({ length: keysOfLease }, (_, at) => ({
      put: `${prefix}${at}`,
      value: '',
      lease,
    }));
    try {
      await this.client.batch(steps, this.context.options());
      return 'ok';
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      return error.outcome === 'none' ? 'fail' : 'unknown';
    }
  }

  /**
   * By counts at one revision, which a restored cluster refuses. The histories of two keys could be told by
   * two clusters, whose revisions differ.
   */
  private async deletionOf(prefix: string): Promise<LeasedRecord['deletion']> {
    const [last] = (await answerOf(this.client.history(`${prefix}0`, this.context.options()))) ?? [];
    if (last === undefined || last.entry !== undefined) return undefined;
    const { revision } = last;
    const before = await this.countKeys(prefix, revision - 1);
    const after = await this.countKeys(prefix, revision);
    return before === undefined || after === undefined ? undefined : { revision, before, after };
  }

  private countKeys(prefix: string, revision?: number): Promise<number | undefined> {
    return answerOf(this.client.count({ prefix, revision, ...this.context.options() }));
  }
}

/**
 * When nobody keeps a lease any more: the keys that are still there after `waitMs`, none as soon as all are
 * gone. `undefined`: they could not be read.
 */
export async function keysThatStay(
  client: KvorumClient,
  prefix: string,
  waitMs: number,
  signal: AbortSignal,
): Promise<string[] | undefined> {
  const endMs = performance.now() + waitMs;
  while (!signal.aborted) {
    const isLast = performance.now() >= endMs;
    const left = await answerOf(client.range({ prefix, keysOnly: true, signal }).all());
    if (isLast || left?.length === 0) return left?.map(({ keyText }) => keyText);
    await pause(lookEveryMs, signal);
  }
  return undefined;
}

/** `undefined`: there was none, or a refusal. */
async function answerOf<T>(call: Promise<T>): Promise<T | undefined> {
  try {
    return await call;
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    return undefined;
  }
}

async function isDone(call: Promise<unknown>): Promise<boolean> {
  return (await answerOf(call.then(() => true))) ?? false;
}
