// Crowds that wait for one lock through the HTTP and etcd APIs, in virtual time.

import { afterAll, afterEach, beforeAll, expect, test, vi } from 'vitest';
import type { Backend } from '../../src/gateway/backend.js';
import { backendOf } from './backends.js';
import { EtcdNode, untilVirtual } from './etcd/harness.js';
import { HttpCaller } from './http/caller.js';

let http: HttpCaller;
let etcd: EtcdNode;
let backend: Backend;
let node: string;
beforeAll(async () => {
  http = await HttpCaller.start();
  node = http.cluster.leader ?? '';
  etcd = new EtcdNode(http.cluster, node);
  backend = backendOf(http.cluster, node);
});
afterEach(() => void vi.restoreAllMocks());
afterAll(() => http.close());

const apis = ['HTTP', 'etcd'] as const;
const grant = async (): Promise<number> => (await http.post('/leases', { ttlMs: 600_000 })).json.id;

async function lock(api: (typeof apis)[number], name: string, lease: number): Promise<boolean> {
  if (api === 'HTTP') return (await http.post('/locks', { name, lease, waitMs: 50_000 }, { node })).status === 200;
  return etcd.call('Lock.Lock', { name, lease }).then(
    () => true,
    () => false,
  );
}

/** Resolves when all but one wait. `holders` collects the leases in the order in which they get the lock. */
async function queueCrowd(api: (typeof apis)[number], name: string, length: number) {
  const leases = await Promise.all(Array.from({ length }, grant));
  const [query, watch] = [vi.spyOn(backend, 'query'), vi.spyOn(backend, 'watch')];
  const holders: number[] = [];
  const calls = leases.map(async (lease) => (await lock(api, name, lease)) && holders.push(lease));
  await untilVirtual(http.cluster, () => holders.length + watch.mock.calls.length >= length);
  const pages = query.mock.settledResults.map(({ value }) => value as { records?: unknown[] });
  vi.restoreAllMocks();
  return { holders, calls, recordsEach: pages.flatMap(({ records = [] }) => records).length / length };
}

test.each(apis)('an %s waiter costs no more in a queue that is ten times as long', async (api) => {
  const kv = await http.cluster.client();
  for (const length of [30, 300]) {
    const { holders, calls, recordsEach } = await queueCrowd(api, api, length);
    expect(recordsEach).toBeLessThan(20);
    await kv.txn({ success: [{ delete: { prefix: `${api}/` } }] });
    await Promise.all(calls);
    expect(holders).toHaveLength(1);
  }
});

test.each(apis)('a long %s queue is served in order, without the waiters that have left', async (api) => {
  const [kv, name] = [await http.cluster.client(), `order-${api}`];
  const { holders, calls } = await queueCrowd(api, name, 60);
  const queue = [];
  for await (const entry of kv.range({ prefix: `${name}/` })) queue.push(entry);
  queue.sort((one, other) => one.createRevision - other.createRevision);
  await Promise.all(queue.filter((_, at) => at % 2 === 1).map(({ key }) => kv.delete(key)));
  const rest = queue.filter((_, at) => at % 2 === 0);
  for (const [at, { key }] of rest.entries()) {
    await untilVirtual(http.cluster, () => holders.length > at);
    expect(holders).toEqual(rest.slice(0, at + 1).map(({ leaseId }) => leaseId));
    await kv.delete(key);
  }
  await Promise.all(calls);
});

test('an HTTP lock finds its holder behind several pages of other keys', async () => {
  const kv = await http.cluster.client();
  await Promise.all(Array.from({ length: 2_100 }, (_, at) => kv.put(`mixed/-${at}`, '')));
  const [first, second] = [await grant(), await grant()];
  const statuses = [];
  for (const lease of [first, second, first])
    statuses.push((await http.post('/locks', { name: 'mixed', lease, waitMs: 10 })).status);
  expect(statuses).toEqual([200, 202, 200]);
});

test("a scan that waits for one caller's limits has that caller's timeout, and does not block the others", async () => {
  const [limited, other] = [await grant(), await grant()];
  const query = backend.query.bind(backend);
  let stalled: { timeoutMs: number | undefined; resume: () => void } | undefined;
  vi.spyOn(backend, 'query').mockImplementation(async (request, options) => {
    if (request.kind === 'range' && stalled === undefined)
      await new Promise<void>((resume) => (stalled = { timeoutMs: options.timeoutMs, resume }));
    return query(request, options);
  });
  const waiting = http.post('/locks?timeoutMs=7000', { name: 'stalled', lease: limited, waitMs: 0 }, { node });
  await untilVirtual(http.cluster, () => stalled !== undefined);
  let isHeld = false;
  void lock('HTTP', 'stalled', other).then((result) => (isHeld = result));
  await untilVirtual(http.cluster, () => isHeld);
  stalled?.resume();
  expect((await waiting).status).toBe(409);
  expect(stalled?.timeoutMs).toBe(7_000);
});
