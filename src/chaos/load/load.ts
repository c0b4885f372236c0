// A load process of a chaos run. It runs logical clients that write, read and delete a few hot keys through
// the public client library or the HTTP API, and records each request and response. Every written value is
// unique within the run. A write with an unknown outcome is recorded as unknown, with the time of its error.

import { setMaxListeners } from 'node:events';
import { connect, ConflictError, KvorumError, type Entry, type KvorumClient } from '../../client/index.js';
import { Prng } from '../../base/prng.js';
import type { HistoryOperation, HistoryOutcome } from '../../sim/history/file.js';
import { toTlsProvider } from '../control.js';
import { abortableSleep, RunClock } from '../clock.js';
import type { LockRecord } from '../lock-check.js';
import type { LeaseRecord } from '../lease-check.js';
import type { OrderRecord } from '../order-check.js';
import type { WatcherRecord } from '../watch-check.js';
import type { LoadReport, LoadSettings } from './messages.js';
import { HttpCaller } from './http-caller.js';
import { HttpTransport } from './http-transport.js';
import { LockHolder } from './lock-holder.js';
import { Leaseholder } from './leaseholder.js';
import { ShopClient } from './shop.js';
import { RecordingWatcher } from './watcher.js';

/**
 * Each operation picks one of these timeouts. Short timeouts produce unknown outcomes, and long timeouts
 * exercise retries.
 */
const timeoutChoicesMs = [400, 1_500, 4_000, 8_000];
const longTimeoutChoicesMs = [30_000];
/** Operations are reported this often. */
const reportIntervalMs = 100;
/** The average pause between two operations of the process's transaction workload (shop.ts). */
const shopOperationPauseMs = 60;
/** The pause before an HTTP caller repeats a request. */
const httpBackOffMs = 100;

type PendingOperation = Omit<HistoryOperation, 'c' | 'call' | 'ret' | 'out'>;

/** `run` resolves after `stop`, once everything is reported and the client is closed. */
export class LoadGenerator {
  private readonly settings: LoadSettings;
  private readonly report: (report: LoadReport) => void;
  private readonly clock: RunClock;
  private readonly stopController = new AbortController();
  private readonly abortController = new AbortController();
  private operations: HistoryOperation[] = [];
  private orders: OrderRecord[] = [];
  private watcherRecords: WatcherRecord[] = [];
  private lockRecords: LockRecord[] = [];
  private leaseRecords: LeaseRecord[] = [];

  constructor(settings: LoadSettings, report: (report: LoadReport) => void) {
    this.settings = settings;
    this.report = report;
    this.clock = new RunClock(BigInt(settings.clockBase));
    // Every logical client listens to these signals.
    setMaxListeners(0, this.stopController.signal, this.abortController.signal);
  }

  async run(): Promise<void> {
    const { endpoints, tls, token, clients, seed, id } = this.settings;
    const client = await connect({ endpoints, tls: toTlsProvider(tls), token, endpointsOnly: true, lazy: true });
    const timer = setInterval(() => this.flushReports(), reportIntervalMs);
    const seeds = new Prng(seed);
    try {
      const names = Array.from({ length: clients }, (_, index) => `${id}.${index + 1}`);
      const loops = names.map((name, index) => {
        const prng = new Prng(seeds.uint32());
        const usesHttp = this.settings.http !== undefined && index % 4 === 1;
        return usesHttp ? this.runHttpLoop(`${name}.http`, prng) : this.runClientLoop(client, name, prng);
      });
      const shop = this.runShopClient(client, new Prng(seeds.uint32()));
      const watching = this.runWatcher(new Prng(seeds.uint32()));
      const holding = this.runLockHolder(new Prng(seeds.uint32()));
      await Promise.all([...loops, shop, watching, holding, this.runLeaseholder(client, new Prng(seeds.uint32()))]);
    } finally {
      clearInterval(timer);
      await client.close();
      this.flushReports();
    }
  }

  /** With `abort`, calls in flight are aborted too, and their outcome is unknown. */
  stop(abort: boolean): void {
    this.stopController.abort();
    if (abort) this.abortController.abort();
  }

  private get timeoutChoicesMs(): readonly number[] {
    return this.settings.hasLongTimeouts === true ? longTimeoutChoicesMs : timeoutChoicesMs;
  }

  private flushReports(): void {
    const { operations, orders, watcherRecords, lockRecords, leaseRecords } = this;
    this.operations = [];
    this.orders = [];
    this.watcherRecords = [];
    this.lockRecords = [];
    this.leaseRecords = [];
    if (operations.length > 0) this.report({ kind: 'operations', operations });
    if (orders.length > 0) this.report({ kind: 'orders', orders });
    if (watcherRecords.length > 0) this.report({ kind: 'watched', watcherRecords });
    if (lockRecords.length > 0) this.report({ kind: 'held', lockRecords });
    if (leaseRecords.length > 0) this.report({ kind: 'leased', leaseRecords });
  }

  private async runClientLoop(client: KvorumClient, name: string, prng: Prng): Promise<void> {
    const logical = new SequentialClient(client, name, prng, {
      signal: this.abortController.signal,
      timeoutChoicesMs: this.timeoutChoicesMs,
      pickKey: () => this.pickKey(prng),
      performAndRecord: (operation, run) => this.performAndRecord(name, operation, run),
    });
    await this.stepUntilStopped(logical, prng);
  }

  private async runHttpLoop(name: string, prng: Prng): Promise<void> {
    const { endpoints, tls, token, http } = this.settings;
    const { signal } = this.stopController;
    const transport = new HttpTransport(endpoints, tls, this.abortController.signal, token);
    const caller = new HttpCaller(name, prng, {
      nodeCount: endpoints.length,
      timeoutChoicesMs: this.timeoutChoicesMs,
      idempotencyKeyScope: http === 'idempotent' ? 'puts' : 'none',
      send: (node, request) => transport.send(node, request),
      pickKey: () => this.pickKey(prng),
      nowNs: () => this.clock.nowNs(),
      backOff: () => abortableSleep(httpBackOffMs, signal).then(() => !signal.aborted),
      record: (operation) => this.operations.push(operation),
    });
    try {
      await this.stepUntilStopped(caller, prng);
    } finally {
      transport.close();
    }
  }

  private async stepUntilStopped(logical: { step(): Promise<void> }, prng: Prng): Promise<void> {
    const { signal } = this.stopController;
    while (!signal.aborted) {
      await logical.step();
      await abortableSleep(prng.fraction() * 2 * this.settings.pauseMs, signal);
    }
  }

  private async runShopClient(client: KvorumClient, prng: Prng): Promise<void> {
    const { id, keyPrefix, compacts } = this.settings;
    const settings = { name: `${id}.shop`, keyPrefix: `${keyPrefix}shop/`, mayCompact: compacts };
    const shop = new ShopClient(client, settings, prng, {
      clock: this.clock,
      options: () => ({ timeoutMs: prng.pick(this.timeoutChoicesMs), signal: this.abortController.signal }),
      report: (record) => this.orders.push(record),
    });
    const { signal } = this.stopController;
    while (!signal.aborted) {
      await shop.step();
      await abortableSleep(prng.fraction() * 2 * shopOperationPauseMs * this.settings.pauseScale, signal);
    }
  }

  private runWatcher(prng: Prng): Promise<void> {
    const { id, keyPrefix, endpoints, tls, token } = this.settings;
    const watcher = new RecordingWatcher({ name: `${id}.watcher`, keyPrefix, endpoints, tls, token }, prng, {
      clock: this.clock,
      report: (record) => this.watcherRecords.push(record),
    });
    return watcher.run(this.stopController.signal, this.abortController.signal);
  }

  private runLockHolder(prng: Prng): Promise<void> {
    const { id, keyPrefix, endpoints, tls, token, pauseScale } = this.settings;
    const holder = new LockHolder(
      { name: `${id}.holder`, keyPrefix: `${keyPrefix}held/`, endpoints, tls, token, pauseScale },
      prng,
      {
        clock: this.clock,
        report: (record) => this.lockRecords.push(record),
      },
    );
    return holder.run(this.stopController.signal);
  }

  private runLeaseholder(client: KvorumClient, prng: Prng): Promise<void> {
    const { id, keyPrefix, pauseScale } = this.settings;
    const settings = { name: `${id}.leaseholder`, keyPrefix: `${keyPrefix}leased/`, pauseScale };
    const leaseholder = new Leaseholder(client, settings, prng, {
      clock: this.clock,
      stopSignal: this.stopController.signal,
      callOptions: () => ({ timeoutMs: prng.pick(this.timeoutChoicesMs), signal: this.abortController.signal }),
      report: (record) => this.leaseRecords.push(record),
    });
    return leaseholder.run();
  }

  private pickKey(prng: Prng): string {
    const { keyPrefix, keys, keyTtlMs } = this.settings;
    const generation = Math.floor(this.clock.nowNs() / 1e6 / keyTtlMs);
    return `${keyPrefix}${generation}/${prng.integer(1, keys)}`;
  }

  private async performAndRecord<T>(
    c: string,
    operation: PendingOperation,
    run: () => Promise<{ readonly out: HistoryOutcome; readonly value: T }>,
  ): Promise<T | undefined> {
    const call = this.clock.nowNs();
    let out: HistoryOutcome;
    let value: T | undefined;
    try {
      ({ out, value } = await run());
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      out = { st: error.outcome === 'unknown' ? 'unknown' : 'fail' };
    }
    this.operations.push({ c, ...operation, call, ret: this.clock.nowNs(), out });
    return value;
  }
}

interface SequentialClientContext {
  readonly signal: AbortSignal;
  readonly timeoutChoicesMs: readonly number[];
  pickKey(): string;
  performAndRecord<T>(
    operation: PendingOperation,
    run: () => Promise<{ readonly out: HistoryOutcome; readonly value: T }>,
  ): Promise<T | undefined>;
}

/** A sequential client. Its conditional writes are based on its own earlier reads. */
class SequentialClient {
  private readonly client: KvorumClient;
  private readonly name: string;
  private readonly prng: Prng;
  private readonly context: SequentialClientContext;
  /** The last entry read. It may be stale by the time a condition uses it. */
  private lastRead: { readonly key: string; readonly entry: Entry } | undefined;
  private writeCount = 0;

  constructor(client: KvorumClient, name: string, prng: Prng, context: SequentialClientContext) {
    this.client = client;
    this.name = name;
    this.prng = prng;
    this.context = context;
  }

  /** Performs one operation. Errors from the cluster never make it reject. */
  async step(): Promise<void> {
    const { prng, lastRead } = this;
    const roll = prng.fraction();
    if (lastRead !== undefined && prng.chance(0.5)) {
      this.lastRead = undefined;
      await (roll < 0.85
        ? this.putIfUnchanged(lastRead.key, lastRead.entry)
        : this.deleteIfUnchanged(lastRead.key, lastRead.entry));
      return;
    }
    const key = this.context.pickKey();
    if (roll < 0.5) await this.get(key);
    else if (roll < 0.85) await this.put(key);
    else if (roll < 0.93) await this.putIfUnchanged(key, undefined);
    else await this.delete(key);
  }

  private get callOptions(): { timeoutMs: number; signal: AbortSignal } {
    return { timeoutMs: this.prng.pick(this.context.timeoutChoicesMs), signal: this.context.signal };
  }

  private get nextValue(): string {
    this.writeCount += 1;
    return `${this.name}/${this.writeCount}`;
  }

  private async get(key: string): Promise<void> {
    const readFrom = this.prng.chance(0.4) ? 'nearest' : undefined;
    const entry = await this.context.performAndRecord({ op: 'get', k: key }, async () => {
      const found = await this.client.get(key, { ...this.callOptions, readFrom });
      return { out: { st: 'ok', ...toOutcomeFields(found) }, value: found };
    });
    if (entry !== undefined) this.lastRead = { key, entry };
  }

  private async put(key: string): Promise<void> {
    const v = this.nextValue;
    await this.context.performAndRecord({ op: 'put', k: key, v }, async () => {
      const { revision } = await this.client.put(key, v, this.callOptions);
      return { out: { st: 'ok', rev: revision }, value: undefined };
    });
  }

  /** Writes only if the key is unchanged since `entry`, or, without an entry, only if the key is absent. */
  private async putIfUnchanged(key: string, entry: Entry | undefined): Promise<void> {
    const v = this.nextValue;
    const exp = entry?.text() ?? null;
    await this.context.performAndRecord({ op: 'cas', k: key, v, exp }, () =>
      this.recordConflict(async () => {
        const condition = entry === undefined ? { ifAbsent: true } : { ifRevision: entry.modRevision };
        const { revision } = await this.client.put(key, v, { ...this.callOptions, ...condition });
        return { st: 'ok', rev: revision, ver: (entry?.version ?? 0) + 1 };
      }),
    );
  }

  private async deleteIfUnchanged(key: string, entry: Entry): Promise<void> {
    await this.context.performAndRecord({ op: 'cas', k: key, v: null, exp: entry.text() }, () =>
      this.recordConflict(async () => {
        const options = { ...this.callOptions, ifRevision: entry.modRevision };
        const { revision } = await this.client.delete(key, options);
        return { st: 'ok', rev: revision };
      }),
    );
  }

  private async delete(key: string): Promise<void> {
    await this.context.performAndRecord({ op: 'delete', k: key }, async () => {
      const { deleted, revision } = await this.client.delete(key, this.callOptions);
      return { out: { st: 'ok', rev: revision, n: deleted }, value: undefined };
    });
  }

  /** Records a conflict as a failed condition, together with the current value from the error. */
  private async recordConflict(
    run: () => Promise<HistoryOutcome>,
  ): Promise<{ readonly out: HistoryOutcome; readonly value: undefined }> {
    try {
      return { out: await run(), value: undefined };
    } catch (error) {
      if (!(error instanceof ConflictError)) throw error;
      const revision = error.details['revision'];
      const rev = typeof revision === 'number' ? { rev: revision } : {};
      return { out: { st: 'fail', ...rev, ...toOutcomeFields(error.current) }, value: undefined };
    }
  }
}

/** Converts an entry to the fields of a history outcome. */
export function toOutcomeFields(entry: Entry | undefined): { v: string | null; mod?: number; ver: number } {
  if (entry === undefined) return { v: null, ver: 0 };
  return { v: entry.text(), mod: entry.modRevision, ver: entry.version };
}
