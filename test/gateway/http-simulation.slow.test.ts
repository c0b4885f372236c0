// HTTP callers and a relayed native client on a simulated cluster with random faults. The Raft invariants are
// checked after every event, and the callers' history at the end. KVORUM_HTTP_SEEDS sets the number of seeds.

import { expect, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import { Prng } from '../../src/base/prng.js';
import { HttpCaller, type HttpRequest, type HttpResult } from '../../src/chaos/load/http-caller.js';
import type { Backend } from '../../src/gateway/backend.js';
import { createHttpApi, type HttpApi } from '../../src/gateway/http/api.js';
import {
  checkByRevisions,
  checkExactlyOnce,
  checkLinearizability,
  testCluster,
  type HistoryOperation,
  type KvorumClient,
  type TestCluster,
} from '../../src/testing/index.js';
import { iterations } from '../iterations.js';
import { backendOf } from './backends.js';
import { injectFaults } from './faults.js';
import { contentToText } from './http/formats.js';

const seedCount = Number(process.env['KVORUM_HTTP_SEEDS'] || iterations(8, 1));
const faultsMs = 8_000;
const keys = ['a', 'b', 'c'];

class Run {
  readonly operations: HistoryOperation[] = [];
  /** The responses to repeated requests that had already been applied. */
  replays = 0;
  /** The relayed client's increments, by outcome. */
  readonly increments = { applied: 0, unknown: 0 };
  private readonly cluster: TestCluster;
  private readonly prng: Prng;
  private readonly apis = new WeakMap<Backend, HttpApi>();
  private isOver = false;

  constructor(cluster: TestCluster) {
    this.cluster = cluster;
    this.prng = new Prng(cluster.seed);
  }

  async run(): Promise<void> {
    const { cluster, prng } = this;
    const callers = ['h1', 'h2', 'h3', 'h4'].map((name) => this.call(name));
    const relayed = this.increment(cluster.client({ name: 'outside', timeoutMs: 3_000 }));
    const confine = (): void => cluster.partition(['outside'], cluster.nodes.slice(1));
    confine();
    await injectFaults(cluster, prng, faultsMs, confine);
    this.isOver = true;
    await Promise.all([...callers, relayed]);
    cluster.heal();
  }

  private async call(name: string): Promise<void> {
    const { cluster, prng } = this;
    const caller = new HttpCaller(name, prng, {
      nodeCount: cluster.nodes.length,
      timeoutChoicesMs: [150, 600, 3_000],
      idempotencyKeyScope: 'all',
      send: (node, request) => this.send(cluster.nodes[node] ?? '', request),
      pickKey: () => prng.pick(keys),
      nowNs: () => Math.round(cluster.now * 1e6),
      backOff: () => cluster.advance(50).then(() => true),
      record: (operation) => this.operations.push(operation),
    });
    while (!this.isOver) {
      await caller.step();
      await cluster.advance(prng.integer(1, 60));
    }
  }

  private async increment(kv: KvorumClient): Promise<void> {
    while (!this.isOver) {
      try {
        await kv.increment('counter');
        this.increments.applied++;
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        if (error.outcome === 'unknown') this.increments.unknown++;
      }
      await this.cluster.advance(this.prng.integer(1, 60));
    }
  }

  /** A node that dies sends no response, and one in twenty is lost on the way. */
  private async send(node: string, { method, query, headers, body = '' }: HttpRequest): Promise<HttpResult> {
    const { cluster } = this;
    const { state, starts } = cluster.status(node);
    if (state !== 'running') return 'unsent';
    const backend = backendOf(cluster, node);
    const api = this.apis.get(backend) ?? createHttpApi({ backend, report: ({ kind }) => expect.unreachable(kind) });
    this.apis.set(backend, api);
    const response = await api.handle({
      method,
      path: '/v1/kv',
      query,
      headers: { ...headers, host: 'localhost' },
      isSecure: false,
      identity: undefined,
      remote: { address: '127.0.0.1', isLocal: true },
      signal: new AbortController().signal,
      admit: () => undefined,
      readBodyBytes: () => Promise.resolve(Buffer.from(body)),
    });
    const after = cluster.status(node);
    if (after.state === 'down' || after.starts !== starts || this.prng.chance(0.05)) return 'lost';
    if (response.headers['idempotent-replayed'] !== undefined) this.replays++;
    return { ...response, body: contentToText(response.body) };
  }
}

test.each(Array.from({ length: seedCount }, (_, i) => i + 1))('HTTP callers under faults, seed %i', async (seed) => {
  await using cluster = await testCluster({ seed, nodes: seed % 4 === 0 ? 5 : 3 });
  const run = new Run(cluster);
  await run.run();
  const { operations, increments } = run;
  expect(checkLinearizability(operations)).toMatchObject({ result: 'linearizable' });
  expect([...checkByRevisions(operations), ...checkExactlyOnce(operations)]).toEqual([]);

  // The store's own history shows how often each value was written, even if no caller read it.
  const kv = cluster.client();
  const changes = (await Promise.all(keys.map((key) => kv.history(key, { limit: 10_000 })))).flat();
  const values = changes.flatMap(({ entry }) => entry?.text() ?? []);
  const writes = operations.filter(({ op, v }) => op !== 'get' && typeof v === 'string');
  for (const { v, out } of writes) {
    const times = values.filter((value) => value === v).length;
    expect({ ok: [1], fail: [0], unknown: [0, 1] }[out.st], `${v} (${out.st})`).toContain(times);
  }
  const counter = Number((await kv.get('counter'))?.text() ?? 0);
  expect(counter).toBeGreaterThanOrEqual(increments.applied);
  expect(counter).toBeLessThanOrEqual(increments.applied + increments.unknown);

  expect(values.length).toBeGreaterThan(20);
  expect(writes.some(({ out }) => out.st === 'unknown') || run.replays > 0).toBe(true);
  cluster.check();
});
