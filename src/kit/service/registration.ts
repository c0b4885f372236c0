// Implements `service.register()`: keeps the key of one service instance under a lease, and deletes the key
// while the instance's health check fails.

import type { CallOptions, Kvorum, Registration } from '../../client/index.js';
import { withoutFences } from '../../client/internal.js';
import { sleepUnlessAborted } from '../common/backoff.js';
import type { RegisterOptions, ServiceRegistration } from './types.js';

const checkIntervalMsMax = 5_000;

export interface InstanceRecord {
  readonly id: string;
  readonly key: string;
  readonly value: string;
  readonly ttlMs: number;
  readonly healthCheck: RegisterOptions['healthy'];
}

export class InstanceRegistration implements ServiceRegistration {
  readonly id: string;
  readonly #kv: Kvorum;
  readonly #record: InstanceRecord;
  readonly #intervalMs: number;
  readonly #stopController = new AbortController();
  #registration: Registration | undefined;
  #isHealthy = true;

  constructor(kv: Kvorum, record: InstanceRecord) {
    this.id = record.id;
    this.#kv = kv;
    this.#record = record;
    this.#intervalMs = Math.min(record.ttlMs / 3, checkIntervalMsMax);
  }

  get isHealthy(): boolean {
    return this.#isHealthy;
  }

  async start(call: CallOptions): Promise<void> {
    const { key, value, ttlMs, healthCheck } = this.#record;
    this.#isHealthy = await this.#checkHealth();
    this.#registration = await this.#kv.keepAlive(
      (lease) => (this.#isHealthy ? this.#kv.put(key, value, { lease }) : undefined),
      { ttlMs, ...call },
    );
    if (healthCheck !== undefined) void withoutFences(() => this.#runHealthCheckLoop());
  }

  async close(): Promise<void> {
    this.#stopController.abort();
    await this.#registration?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #runHealthCheckLoop(): Promise<void> {
    while (await sleepUnlessAborted(this.#kv.clock, this.#intervalMs, this.#stopController.signal)) {
      this.#isHealthy = await this.#checkHealth();
      // A failed write is repeated after the next check.
      await this.#reconcile().catch(() => undefined);
    }
  }

  /** Reads the key every time, because a write with an unknown outcome may take effect late. */
  async #reconcile(): Promise<void> {
    const { key, value, ttlMs } = this.#record;
    const call = { signal: this.#stopController.signal, timeoutMs: Math.min(ttlMs, 10_000) };
    const isListed = (await this.#kv.get(key, call)) !== undefined;
    const lease = this.#registration?.lease;
    if (isListed && !this.#isHealthy) await this.#kv.delete(key, call);
    if (!isListed && this.#isHealthy && lease !== undefined) await this.#kv.put(key, value, { lease, ...call });
  }

  async #checkHealth(): Promise<boolean> {
    const { healthCheck } = this.#record;
    if (healthCheck === undefined) return true;
    const answered = new AbortController();
    try {
      const late = this.#kv.clock.sleep(this.#intervalMs, { signal: answered.signal }).then(
        () => false,
        () => false,
      );
      const result = await Promise.race([healthCheck(), late]);
      return result === undefined || Boolean(result);
    } catch {
      return false;
    } finally {
      answered.abort();
    }
  }
}
