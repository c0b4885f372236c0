// The load generator of `kvorum bench`. In a closed loop, each simulated client sends its next request after
// the previous response. In an open loop, requests are scheduled at a fixed rate and latency is measured from
// the scheduled time, which avoids coordinated omission.

import { setTimeout as sleep } from 'node:timers/promises';
import { createHistogram } from 'node:perf_hooks';
import { assertNever, assertDefined } from '../../base/assert.js';
import { KvorumError, type KvorumClient, type TransactionFunction } from '../../client/index.js';
import { benchKey, createKeyChooser, type KeyDistribution } from './keys.js';

/**
 * `get` is linearizable, `lease` is a `leaderLease` read, and `stale` is a serializable read from any node.
 * `mixed` is linearizable gets and puts. `txn` is one compare and two puts. `transact` reads two keys and
 * writes both.
 */
export const benchOperations = ['put', 'get', 'lease', 'stale', 'mixed', 'txn', 'transact'] as const;
export type BenchOperation = (typeof benchOperations)[number];

/** The client under test: kvorum's, or an adapter for another system. Transactions are optional. */
export interface LoadClient {
  put(key: string, value: string, options: { readonly timeoutMs: number }): Promise<unknown>;
  /** Linearizable unless `consistency` is given. */
  get(
    key: string,
    options: {
      readonly timeoutMs: number;
      readonly consistency?: 'serializable' | 'leaderLease';
      readonly readFrom?: 'nearest';
    },
  ): Promise<unknown>;
  readonly txn?: KvorumClient['txn'];
  readonly transact?: KvorumClient['transact'];
}

/** The parameters that must match for two runs to be comparable. */
export interface Workload {
  readonly operation: BenchOperation;
  /** Requests in flight: the exact number in a closed loop, the maximum in an open loop. At least 1. */
  readonly clients: number;
  readonly valueBytes: number;
  readonly distribution: KeyDistribution;
  /** For `mixed`: the percentage of gets. */
  readonly readPercent?: number;
  /** Requests per second of an open loop. If absent, the loop is closed. */
  readonly rate?: number;
}

export interface LoadOptions {
  /** Size of the key space, 1 or more. */
  readonly keys: number;
  /** The run stops after this many requests or after `durationMs`. At least one of the two must be finite. */
  readonly operationsMax: number;
  readonly durationMs: number;
  /** The timeout of one request, and the longest time allowed without any success. */
  readonly timeoutMs: number;
}

export interface LoadResult extends Workload {
  readonly operations: number;
  readonly failed: number;
  /**
   * Open loop: requests that were due but never sent, because too many were in flight. Their latency is
   * counted up to the end of the run.
   */
  readonly unsent: number;
  readonly seconds: number;
  readonly operationsPerSecond: number;
  readonly p50Ms: number;
  readonly p90Ms: number;
  readonly p99Ms: number;
  readonly p999Ms: number;
  readonly maxMs: number;
  /** The first failure, if any. */
  readonly firstFailure?: string;
}

export interface LoadCounter {
  operationCount: number;
}

/** An open loop ends early when this many requests are overdue: the cluster will never keep up. */
const overdueRequestsMax = 1_000_000;
/** Timer resolution. A request that is due sooner is sent immediately and timed from then. */
const timerResolutionMs = 1;

/**
 * Runs one workload, spread evenly over the connections, and updates `counter` as it goes. Failed requests
 * are counted and the run continues. If none succeeds for `timeoutMs`, the last error is thrown, because the
 * results would be meaningless. Any error other than a `KvorumError` is thrown immediately.
 */
export async function runLoad(
  connections: readonly LoadClient[],
  workload: Workload,
  options: LoadOptions,
  counter: LoadCounter = { operationCount: 0 },
): Promise<LoadResult> {
  const load = new LoadGenerator(workload, options, counter);
  const loops: Promise<void>[] = [];
  for (let index = 0; index < workload.clients; index++) {
    const client = connections[index % connections.length];
    if (client !== undefined) loops.push(load.runClientLoop(client));
  }
  await Promise.all(loops);
  return load.buildResult();
}

class LoadGenerator {
  private readonly workload: Workload;
  private readonly options: LoadOptions;
  private readonly counter: LoadCounter;
  private readonly latencyHistogram = createHistogram();
  private readonly value: string;
  private readonly chooseKey: (request: number) => number;
  private readonly startedAtMs = performance.now();
  private endAtMs: number;
  private lastSuccessAtMs = this.startedAtMs;
  private nextRequestNumber = 0;
  private successCount = 0;
  private failureCount = 0;
  private firstFailure: string | undefined;
  private hasGivenUp = false;

  constructor(workload: Workload, options: LoadOptions, counter: LoadCounter) {
    this.workload = workload;
    this.options = options;
    this.counter = counter;
    this.value = 'x'.repeat(workload.valueBytes);
    this.chooseKey = createKeyChooser(workload.distribution, options.keys);
    this.endAtMs = this.startedAtMs + options.durationMs;
  }

  /** One simulated client, until the load ends. */
  async runClientLoop(client: LoadClient): Promise<void> {
    while (!this.hasGivenUp && this.nextRequestNumber < this.options.operationsMax) {
      const request = this.nextRequestNumber;
      const dueAt = this.scheduledAtMs(request);
      if (Math.max(dueAt, performance.now()) >= this.endAtMs) return;
      this.nextRequestNumber += 1;
      if (dueAt - performance.now() >= timerResolutionMs) await sleep(dueAt - performance.now());
      await this.sendAndMeasure(client, request, Math.min(dueAt, performance.now()));
    }
  }

  buildResult(): LoadResult {
    const endedAt = performance.now();
    const seconds = (endedAt - this.startedAtMs) / 1_000;
    const unsentFrom = this.nextRequestNumber;
    let unsent = 0;
    if (this.workload.rate !== undefined) {
      for (; unsentFrom + unsent < this.options.operationsMax; unsent++) {
        const dueAt = this.scheduledAtMs(unsentFrom + unsent);
        if (dueAt >= this.endAtMs) break;
        this.recordLatency(endedAt - dueAt);
      }
    }
    const { latencyHistogram } = this;
    const milliseconds = (percentile: number): number =>
      latencyHistogram.count === 0 ? -1 : latencyHistogram.percentile(percentile) / 1_000;
    return {
      ...this.workload,
      operations: this.successCount,
      failed: this.failureCount,
      unsent,
      seconds,
      operationsPerSecond: Math.round(this.successCount / seconds),
      p50Ms: milliseconds(50),
      p90Ms: milliseconds(90),
      p99Ms: milliseconds(99),
      p999Ms: milliseconds(99.9),
      maxMs: latencyHistogram.count === 0 ? -1 : latencyHistogram.max / 1_000,
      ...(this.firstFailure === undefined ? {} : { firstFailure: this.firstFailure }),
    };
  }

  /** When to send a request: at its scheduled time in an open loop, immediately in a closed loop. */
  private scheduledAtMs(request: number): number {
    const { rate } = this.workload;
    if (rate === undefined) return performance.now();
    const dueAt = this.startedAtMs + (request * 1_000) / rate;
    const giveUpAt = dueAt + (overdueRequestsMax * 1_000) / rate;
    if (performance.now() > giveUpAt) this.endAtMs = Math.min(this.endAtMs, giveUpAt);
    return dueAt;
  }

  private async sendAndMeasure(client: LoadClient, request: number, countedFrom: number): Promise<void> {
    const { timeoutMs } = this.options;
    try {
      await this.performOperation(client, request);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      if (this.hasGivenUp) return;
      if (performance.now() - this.lastSuccessAtMs >= timeoutMs) {
        this.hasGivenUp = true;
        throw noProgressError(this.workload, timeoutMs, error);
      }
      this.failureCount += 1;
      this.firstFailure ??= `${error.code}: ${error.message}`;
      await sleep(10);
      return;
    }
    this.lastSuccessAtMs = performance.now();
    this.recordLatency(this.lastSuccessAtMs - countedFrom);
    this.successCount += 1;
    this.counter.operationCount += 1;
  }

  private recordLatency(milliseconds: number): void {
    this.latencyHistogram.record(Math.max(1, Math.round(milliseconds * 1_000)));
  }

  private chooseRandomKey(): string {
    return benchKey(Math.floor(Math.random() * this.options.keys));
  }

  private txn(client: LoadClient, key: string, other: string): Promise<unknown> {
    const { value } = this;
    const second = other === key ? [] : [{ put: other, value }];
    const transaction = { compare: [{ key, exists: true }], success: [{ put: key, value }, ...second] };
    return assertDefined(client.txn, 'transactions').call(client, transaction, {
      timeoutMs: this.options.timeoutMs,
    });
  }

  private transact(client: LoadClient, key: string, other: string): Promise<unknown> {
    const swap: TransactionFunction<void> = async (scope) => {
      const [first, second] = await Promise.all([scope.get(key), scope.get(other)]);
      scope.put(key, second?.value ?? this.value);
      scope.put(other, first?.value ?? this.value);
    };
    return assertDefined(client.transact, 'transactions').call(client, swap, { timeoutMs: this.options.timeoutMs });
  }

  private performOperation(client: LoadClient, request: number): Promise<unknown> {
    const { timeoutMs } = this.options;
    const { operation, readPercent = 0 } = this.workload;
    const key = benchKey(this.chooseKey(request));
    switch (operation) {
      case 'put':
        return client.put(key, this.value, { timeoutMs });
      case 'get':
        return client.get(key, { timeoutMs });
      case 'stale':
        return client.get(key, { timeoutMs, consistency: 'serializable', readFrom: 'nearest' });
      case 'lease':
        return client.get(key, { timeoutMs, consistency: 'leaderLease' });
      case 'mixed':
        if (Math.random() * 100 < readPercent) return client.get(key, { timeoutMs });
        return client.put(key, this.value, { timeoutMs });
      case 'txn':
        return this.txn(client, key, this.chooseRandomKey());
      case 'transact':
        return this.transact(client, key, this.chooseRandomKey());
      default:
        return assertNever(operation);
    }
  }
}

/** The error for a run in which nothing succeeds. It keeps the last failure's code, and so its exit code. */
function noProgressError({ operation, clients }: Workload, timeoutMs: number, cause: KvorumError): KvorumError {
  const who = clients === 1 ? 'one client' : `${clients} clients`;
  const message = `no request succeeded for ${timeoutMs / 1_000} s while ${who} sent ${operation}; the last error: ${cause.message}`;
  return new KvorumError(cause.code, message, { cause });
}
