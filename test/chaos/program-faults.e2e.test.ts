// The faults that need the observer of the programs' keys, with a real node and real proxies.

import { afterEach, expect, test, vi } from 'vitest';
import { abortableSleep, RunClock } from '../../src/chaos/clock.js';
import { FaultInjector, type FaultRecord } from '../../src/chaos/faults/injector.js';
import { ProxiedLinks, sharedProgramDialerId } from '../../src/chaos/links.js';
import type { PlannedFault } from '../../src/chaos/plan.js';
import { ProgramObserver } from '../../src/chaos/program-observer.js';
import { connect, type KvorumClient } from '../../src/client/index.js';
import { cleanUpAll, onCleanup, startSingleNode } from '../e2e/processes.js';
import { until, waitTimeoutMs } from '../waiting.js';

afterEach(cleanUpAll);

/** app1 writes `orders/1`, `orders/2` and so on, and app2 reads. A kill only records what each side knows. */
async function startRun() {
  const { cluster, client } = await startSingleNode();
  const [appIds, clock, { endpoints }] = [['app1', 'app2'], new RunClock(), cluster];
  const nodes = [{ id: 'n1', address: endpoints[0] ?? '' }];
  const links = new ProxiedLinks(nodes, [...appIds, sharedProgramDialerId], 1, appIds);
  await links.listen();
  onCleanup(() => links.close());
  const observer = new ProgramObserver({
    endpoints,
    tls: undefined,
    loadKeyPrefix: 'load/',
    listsLeases: false,
    clock,
  });
  await observer.start();
  onCleanup(() => observer.stop());

  const loop = async (id: string, call: (kv: KvorumClient) => Promise<unknown>): Promise<void> => {
    const options = { endpoints: [links.addressSeenBy(id, 'n1')], endpointsOnly: true, timeoutMs: waitTimeoutMs };
    const kv = await connect(options);
    onCleanup(() => kv.close());
    const repeat = (): void =>
      void call(kv)
        .then(() => abortableSleep(10))
        .then(repeat, () => undefined);
    repeat();
  };
  let acknowledgedCount = 0;
  await loop('app1', (kv) => kv.put(`orders/${acknowledgedCount + 1}`, '').then(() => acknowledgedCount++));
  await loop('app2', (kv) => kv.get('catalog'));
  await until(() => observer.activity.changeCount > 0, 'the first write');

  const stopApp = vi.fn(async (id: string) => ({
    id,
    unacknowledgedCount: (await client.count({ prefix: 'orders/' })) - acknowledgedCount,
  }));
  const inject = async (part: Partial<PlannedFault>): Promise<FaultRecord | undefined> => {
    const records: FaultRecord[] = [];
    const injector = new FaultInjector({
      nodeIds: ['n1'],
      clientIds: appIds,
      control: undefined,
      apps: { appIds, stopApp, startApp: vi.fn() } as never,
      links,
      clock,
      leader: () => 'n1',
      isHealthy: () => true,
      onRecord: (record) => records.push(record),
      onLoss: () => undefined,
    });
    const fault = { id: 1, kind: 'app-kill', scope: 'any', atMs: 0, durationMs: 0, dice: 1, ...part } as const;
    const pacing = { durationMs: waitTimeoutMs, hasServed: () => true, changeCount: () => Date.now() };
    await injector.runPaced({ faults: [{ ...fault, isOpening: true }] }, pacing, observer);
    return records[0];
  };
  /** On a machine that stalls, a kill can lose its aim. */
  const injectAimed = (part: Partial<PlannedFault>) =>
    until(async () => (await inject(part))?.words.includes('orders/'), 'an aimed kill');
  return { client, observer, stopApp, inject, injectAimed };
}

test('a kill after a write finds it applied but unacknowledged, and one before a write finds none such', async () => {
  const { stopApp, injectAimed, observer } = await startRun();
  await injectAimed({});
  expect(stopApp).toHaveLastResolvedWith({ id: 'app1', unacknowledgedCount: 1 });
  await injectAimed({ precedesWrite: true });
  expect(stopApp).toHaveLastResolvedWith({ id: 'app1', unacknowledgedCount: 0 });
  expect(observer.history.changes.filter(({ key }) => !key.startsWith('orders/'))).toEqual([]);
});

test("a compaction while a service is down removes the history, but none of the report's", async () => {
  const { client, observer, inject } = await startRun();
  const { modRevision } = (await client.get('orders/1')) ?? expect.fail();
  const record = await until(async () => {
    const injected = await inject({ compacts: true, appId: 'app2' });
    return injected?.done === 'done' && injected;
  }, 'a compaction');
  expect(record.words).toBe('SIGKILL to app2, and a compaction while it was down');
  await expect(client.get('orders/1', { revision: modRevision })).rejects.toMatchObject({ code: 'COMPACTED' });
  expect(observer.history.gaps).toEqual([]);
});
