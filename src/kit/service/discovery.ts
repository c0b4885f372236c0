// Implements `service.discover()`: keeps the instances of a service in memory, updated by a watch. A restore
// removes all leased keys at once although their processes still run, and the watch then resends the current
// state (a resync). An instance that is missing from a resync therefore stays listed for one more TTL, in
// which it can register again. A watch that fails, for example while a role is missing, is opened again.
// Until then reads fail, as those of a live view do, because no time bounds how stale the instances are.

import { KvorumError } from '../../base/errors.js';
import type { Entry, Kvorum, Watch, WatchBatch, WatchStatus } from '../../client/index.js';
import { rejectExtraArguments } from '../../client/internal.js';
import { backoffMs, sleepUnlessAborted } from '../common/backoff.js';
import { kitLimits } from '../common/limits.js';
import { parseInstance } from './layout.js';
import type { Discovery, Instance } from './types.js';

const retryMsMin = 250;
const retryMsMax = 10_000;

export class ServiceDiscovery<Meta> implements Discovery<Meta> {
  readonly #kv: Kvorum;
  readonly #prefix: string;
  #watch: Watch;
  /** The instances reflect all changes up to this revision. */
  #revision: number;
  /** By key. */
  readonly #instancesByKey = new Map<string, Instance<Meta>>();
  /** For each key that a resync has not confirmed, cancels its removal. */
  readonly #cancelRemovalByKey = new Map<string, () => void>();
  #instances: readonly Instance<Meta>[] = [];
  #roundRobinIndex: number;
  readonly #closing = new AbortController();
  /** A new object for each failure of the watch, so that a reader of `changes` notices it. */
  #lastFailure: { readonly error: unknown } | undefined;
  #isFailing = false;
  /** The readers of `changes` that are waiting. */
  readonly #waiters = new Set<() => void>();

  /** `entries` are the keys below the prefix at `revision`. */
  constructor(kv: Kvorum, prefix: string, entries: readonly Entry[], revision: number) {
    this.#kv = kv;
    this.#prefix = prefix;
    // Start the round-robin at a random index, or all new clients would call the same instance first.
    this.#roundRobinIndex = Math.floor(kv.clock.random() * 2 ** 30);
    for (const entry of entries) this.#updateInstance(entry.keyText, entry);
    this.#publishInstances();
    this.#revision = revision;
    this.#watch = this.#openWatch();
    void this.#follow();
  }

  get instances(): readonly Instance<Meta>[] {
    if (this.#isFailing) throw this.#staleError();
    return this.#instances;
  }

  get size(): number {
    return this.instances.length;
  }

  get status(): WatchStatus {
    const { status } = this.#watch;
    const isRetrying = status.state === 'ended' && !this.#closing.signal.aborted;
    return isRetrying ? { state: 'stalled', revision: this.#revision } : status;
  }

  [Symbol.iterator](): Iterator<Instance<Meta>> {
    return this.instances[Symbol.iterator]();
  }

  pick(): Instance<Meta> | undefined {
    return this.instances[this.#roundRobinIndex++ % Math.max(1, this.size)];
  }

  async *changes(): AsyncGenerator<readonly Instance<Meta>[], void> {
    const earlierFailure = this.#lastFailure;
    for (let seen: readonly Instance<Meta>[] | undefined; ;) {
      if (this.#lastFailure !== earlierFailure) throw this.#lastFailure?.error as Error;
      if (this.#closing.signal.aborted) return;
      if (seen === this.#instances || this.#isFailing) await new Promise<void>((resolve) => this.#waiters.add(resolve));
      else yield (seen = this.#instances);
    }
  }

  close(): void {
    this.#watch.close();
    this.#closing.abort();
    for (const cancel of this.#cancelRemovalByKey.values()) cancel();
    this.#cancelRemovalByKey.clear();
    this.#wakeWaiters();
  }

  [Symbol.asyncDispose](): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  #staleError(): unknown {
    const cause = this.#lastFailure?.error;
    if (!KvorumError.is(cause)) return cause;
    const message = `the discovery of ${this.#prefix} has received no changes since revision ${this.#revision}: ${cause.message}; it resumes when that is resolved`;
    return new KvorumError(cause.code, message, { details: cause.details, cause });
  }

  #openWatch(): Watch {
    return this.#kv.watch({ prefix: this.#prefix, startRevision: this.#revision + 1 });
  }

  /** Follows the instances until the discovery or its client is closed. */
  async #follow(): Promise<void> {
    const { clock } = this.#kv;
    const { signal } = this.#closing;
    for (let failures = 0; ;) {
      try {
        if (failures > 0) {
          this.#watch = this.#openWatch();
          await this.#watch.started;
          failures = 0;
          this.#isFailing = false;
          this.#wakeWaiters();
        }
        for await (const batch of this.#watch) if (!signal.aborted) this.#apply(batch);
        break;
      } catch (error) {
        if (signal.aborted || KvorumError.is(error, 'CLOSED')) break;
        failures++;
        this.#lastFailure = { error };
        this.#isFailing = true;
        this.#wakeWaiters();
      }
      const isDue = await sleepUnlessAborted(clock, backoffMs(clock, failures, retryMsMin, retryMsMax), signal);
      if (!isDue || signal.aborted) break;
    }
    this.close();
  }

  #apply({ kind, isFirst, events, more, revision }: WatchBatch): void {
    if (kind === 'resync' && isFirst) {
      for (const [key, { ttlMs }] of this.#instancesByKey)
        if (!this.#cancelRemovalByKey.has(key)) this.#removeLater(key, ttlMs);
    }
    for (const { keyText, entry } of events) this.#updateInstance(keyText, entry);
    if (more) return;
    this.#revision = revision;
    this.#publishInstances();
  }

  #removeLater(key: string, ttlMs: number): void {
    const cancel = this.#kv.clock.setTimer(Math.max(0, Math.min(ttlMs, kitLimits.delayMsMax)), (isClosed) => {
      if (isClosed) return;
      this.#updateInstance(key, undefined);
      this.#publishInstances();
    });
    this.#cancelRemovalByKey.set(key, cancel);
  }

  #updateInstance(key: string, entry: Entry | undefined): void {
    this.#cancelRemovalByKey.get(key)?.();
    this.#cancelRemovalByKey.delete(key);
    const found = entry && parseInstance(entry);
    if (found?.service !== this.#prefix) {
      this.#instancesByKey.delete(key);
      return;
    }
    const { id, address, meta, ttlMs } = found;
    const instance = { id, address, meta: meta as Meta, ttlMs };
    if (JSON.stringify(instance) !== JSON.stringify(this.#instancesByKey.get(key)))
      this.#instancesByKey.set(key, instance);
  }

  #publishInstances(): void {
    const instances = [...this.#instancesByKey.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
    if (instances.length === this.#instances.length && instances.every((one, at) => one === this.#instances[at]))
      return;
    this.#instances = Object.freeze(instances);
    this.#wakeWaiters();
  }

  #wakeWaiters(): void {
    for (const wake of this.#waiters) wake();
    this.#waiters.clear();
  }
}

rejectExtraArguments<Discovery<unknown>>(ServiceDiscovery.prototype, {}, { pick: 0, changes: 0 });
