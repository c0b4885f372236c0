// Lease holders, watchers and light writers on every API at once, and the checks of what they saw. Holders and watchers
// start on every node, each with its own connection. They all run until the process ends.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { KvorumClient } from '../../src/client/index.js';
import { aWhile, until } from '../waiting.js';
import { gatewayApis } from './apis.js';
import { addressOf, type Cluster } from './cluster.js';
import { FailoverClient, type FailoverOptions } from './failover-client.js';
import { nodeIds, type NodeId } from './hosts.js';

export const leaseTtlMs = 15_000;
/** The writers change the first prefix all the time. The second one changes only after the fault. */
const prefixes = ['busy/', 'quiet/'] as const;
const writeIntervalMs = 1_000;

interface Holder {
  readonly name: string;
  readonly leaseId: number;
  readonly errors: readonly string[];
}

export interface Watcher {
  readonly name: string;
  readonly prefix: string;
  readonly firstNode?: NodeId;
  readonly revisions: number[];
  /** Why each of its streams ended. */
  readonly errors: readonly string[];
}

export class Workload {
  readonly watchers: Watcher[] = [];
  /** The longest time that a holder on the HTTP or etcd API needed for a renewal, with its retries. */
  slowestRenewalMs = 0;
  private readonly holders: Holder[] = [];
  private readonly nativeLeaseSignals: AbortSignal[] = [];
  private readonly writtenKeysByApi = new Map<string, string[]>();
  private readonly cluster: Cluster;
  private keyCount = 0;

  constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  async start(): Promise<void> {
    const { user } = this.cluster;
    const native = await this.cluster.connect();
    const { revision } = await native.put('start', 'v');
    for (const prefix of prefixes) await this.addNativeWatcher(prefix);
    // A client that also writes notices a fault sooner than one that only renews.
    for (const client of [native, await this.cluster.connect()]) await this.addNativeHolder(client);
    const clients = gatewayApis.flatMap((api) => nodeIds.map((firstNode) => ({ api, user, firstNode })));
    await Promise.all(
      clients.flatMap((options) => prefixes.map((prefix) => this.addWatcher(options, prefix, revision))),
    );
    await Promise.all(clients.map((options) => this.addHolder(options)));
    // A write that outlasts its session has an unknown outcome.
    const putNatively = (): Promise<string> => until(() => this.putNewKey(native), 'a native write');
    void this.keepWriting('native', putNatively);
    for (const [index, api] of gatewayApis.entries()) {
      const client = new FailoverClient({ api, user, firstNode: nodeIds[index] as NodeId });
      void this.keepWriting(api, () => client.call((connection) => this.putNewKey(connection)));
    }
  }

  /** Gets a lease from `grantNode`, and renews it after each third of its TTL. */
  async addHolder(options: FailoverOptions, ttlMs = leaseTtlMs, grantNode = options.firstNode): Promise<void> {
    const client = new FailoverClient(options);
    const granter = new FailoverClient({ ...options, firstNode: grantNode });
    const leaseId = await granter.call((connection) => connection.grant(ttlMs));
    this.holders.push({ name: `${options.api} on ${options.firstNode}`, leaseId, errors: client.errors });
    void (async () => {
      for (let tookMs = 0; ;) {
        await aWhile(Math.max(0, ttlMs / 3 - tookMs));
        const startMs = performance.now();
        await client.call((connection) => connection.renew(leaseId));
        tookMs = performance.now() - startMs;
        this.slowestRenewalMs = Math.max(this.slowestRenewalMs, tookMs);
      }
    })();
  }

  /** Adds quiet watchers of two real etcd clients, which do not resume a watch. */
  async addPythonWatchers(): Promise<void> {
    for (const name of ['etcd3', 'etcd3gw']) {
      const parts = [join(import.meta.dirname, 'watch.py'), name, addressOf('n1'), 'quiet/'];
      const program = this.cluster.hosts.start('app', process.env['ETCD_PYTHON'] ?? '/usr/bin/python3', parts);
      program.on('exit', () => assert.fail(`the watcher of ${name} has exited`)).stderr.pipe(process.stderr);
      const revisions: number[] = [];
      await new Promise((resolve) =>
        createInterface(program.stdout).on('line', (line) =>
          line === 'ready' ? resolve(line) : revisions.push(Number(line)),
        ),
      );
      this.watchers.push({ name, prefix: 'quiet/', revisions, errors: [] });
    }
  }

  /** Waits until the writer of every API has completed another write. */
  async checkWriters(): Promise<void> {
    const before = [...this.writtenKeysByApi].map(([api, keys]) => ({ api, keys, count: keys.length }));
    for (const { api, keys, count } of before) await until(() => keys.length > count, `a write through the ${api} API`);
  }

  /** Checks that no lease has expired, and that no native client has given its lease up. */
  async checkLeases(client: KvorumClient): Promise<void> {
    for (const signal of this.nativeLeaseSignals) signal.throwIfAborted();
    const alive = new Set((await client.leases()).map(({ id }) => id));
    for (const { name, leaseId, errors } of this.holders)
      assert(alive.has(leaseId), `the holder (${name}) lost its lease after: ${errors.slice(0, 5).join('; ')}`);
  }

  /** Checks that every acknowledged write exists, and that every watcher gets each change once and in order. */
  async checkWatchers(client: KvorumClient): Promise<void> {
    const acknowledged = [...this.writtenKeysByApi.values()].flat();
    for (const prefix of prefixes) await client.put(`${prefix}last`, 'v');
    for (const prefix of prefixes) {
      const entries = await client.range({ prefix }).all();
      const keys = new Set(entries.map(({ keyText }) => keyText));
      for (const key of acknowledged) assert(keys.has(key) || !key.startsWith(prefix), `the write of ${key} is lost`);
      const expected = entries.map(({ modRevision }) => modRevision).sort((a, b) => a - b);
      const watchers = this.watchers.filter((watcher) => watcher.prefix === prefix);
      const listSilent = (): string[] =>
        watchers.filter(({ revisions }) => (revisions.at(-1) ?? 0) < (expected.at(-1) ?? 0)).map(({ name }) => name);
      await until(() => listSilent().length === 0, `the watchers of ${prefix}`, listSilent);
      for (const { name, revisions } of watchers)
        assert.deepEqual({ name, revisions: revisions.slice(0, expected.length) }, { name, revisions: expected });
    }
  }

  private async addNativeHolder(client: KvorumClient): Promise<void> {
    const { id, signal } = await client.lease({ ttlMs: leaseTtlMs });
    this.holders.push({ name: 'native', leaseId: id, errors: [] });
    this.nativeLeaseSignals.push(signal);
  }

  private async addNativeWatcher(prefix: string): Promise<void> {
    const watch = (await this.cluster.connect()).watch({ prefix });
    const revisions: number[] = [];
    this.watchers.push({ name: 'native', prefix, revisions, errors: [] });
    await watch.started;
    void (async () => {
      for await (const { events } of watch) revisions.push(...events.map(({ revision }) => revision));
    })();
  }

  /** Resolves when the watch has started. It resumes on the next node only if its stream ends. */
  private addWatcher(options: FailoverOptions, prefix: string, afterRevision: number): Promise<void> {
    const { api, firstNode } = options;
    const client = new FailoverClient({ ...options, hasNoTimeout: true });
    const revisions: number[] = [];
    this.watchers.push({ name: `${api} on ${firstNode}`, prefix, firstNode, revisions, errors: client.errors });
    return new Promise((resolve) => {
      void client.call(async (connection) => {
        for await (const changes of connection.watch(prefix, revisions.at(-1) ?? afterRevision)) {
          revisions.push(...changes);
          resolve();
        }
        throw new Error('the stream has ended');
      });
    });
  }

  /** Each attempt has its own key, so the store's keys list all changes, including those with an unknown outcome. */
  private async putNewKey(target: { put(key: string, value: string): Promise<unknown> }): Promise<string> {
    const key = `busy/${++this.keyCount}`;
    await target.put(key, 'v');
    return key;
  }

  private async keepWriting(api: string, write: () => Promise<string>): Promise<never> {
    const keys: string[] = [];
    this.writtenKeysByApi.set(api, keys);
    for (;;) {
      keys.push(await write());
      await aWhile(writeIntervalMs);
    }
  }
}
