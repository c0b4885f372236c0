// The accounting of usage: its bounds, its sample of the keys, the addresses of leases, and the warnings of limits.

import { expect, test } from 'vitest';
import type { Clock, Timers } from '../../../src/base/env.js';
import type { RequestFrame } from '../../../src/server/api/dispatcher.js';
import { LeaseRenewals, rememberedLeasesMin } from '../../../src/server/usage/lease-renewals.js';
import { LimitMonitor } from '../../../src/server/usage/limit-monitor.js';
import { labelledUsersMax, UsageMeter } from '../../../src/server/usage/meter.js';
import { TopTable } from '../../../src/server/usage/top-table.js';
import { UsageWindow } from '../../../src/server/usage/window.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';

const clock = { nowMs: () => 0 } as Clock;
const user = (name: string) => ({ name: `kvorum://shop/user/${name}` });
const get = (key: string) => ({ kind: 'get', key }) as RequestFrame;

test('a table stays bounded, and keeps a heavy row that arrives after it is full', () => {
  const table = new TopTable<{ id: string; count: number }>(10, ({ count }) => count);
  const use = (id: string) => (table.get(id) ?? table.add(id, { id, count: 0 })).count++;
  for (let at = 0; at < 5_000; at++) {
    use(`light ${at}`);
    if (at > 1_000 && at % 4 === 0) use('heavy');
    expect(table.size).toBeLessThanOrEqual(20);
  }
  expect(table.top(1)[0]?.id).toBe('heavy');
});

test('the sample finds a hot key and its user among 50,000 keys and addresses', () => {
  const meter = new UsageMeter(clock);
  const window = new UsageWindow();
  meter.startCounting(window);
  for (let at = 0; at < 50_000; at++) {
    meter.onRequest(user('crowd'), `address ${at}`, get(`cold ${at}`));
    if (at % 10 === 0) meter.onRequest(user('poller'), '10.0.0.7', get('hot'));
  }
  const { users, addresses, keys, isTruncated } = window.summarize();
  expect(users).toMatchObject([
    { user: 'crowd', reads: 50_000 },
    { user: 'poller', reads: 5_000 },
  ]);
  expect([addresses.length, keys.length, isTruncated]).toEqual([1_000, 100, true]);
  expect(addresses[0]).toMatchObject({ address: '10.0.0.7', reads: 5_000 });
  expect(keys[0]).toMatchObject({ key: 'hot', user: 'poller' });
  expect(Math.abs((keys[0]?.reads ?? 0) - 5_000)).toBeLessThan(750);
});

test('a measurement of one user has its keys exactly, also those that busy users share', () => {
  const meter = new UsageMeter(clock);
  const windows = [new UsageWindow('quiet'), new UsageWindow()];
  for (const window of windows) meter.startCounting(window);
  for (let at = 0; at < 20_000; at++) {
    meter.onRequest(user('crowd'), '10.0.0.1', get(`key ${at % 200}`));
    if (at % 5_000 === 0) meter.onRequest(user('quiet'), '10.0.0.2', get('key 0'));
  }
  expect(windows[0]?.summarize()).toMatchObject({
    users: [{ user: 'quiet', reads: 4 }],
    keys: [{ key: 'key 0', user: 'quiet', reads: 4 }],
  });
  expect(windows[1]?.summarize().users).toHaveLength(2);
});

test('nothing observes a read while no measurement runs', () => {
  expect(new UsageMeter(clock).onRequest(user('a'), '10.0.0.1', get('key'))).toBeUndefined();
});

test('the metrics have a bounded number of users, and lose no request', () => {
  const meter = new UsageMeter(clock, true);
  for (let at = 0; at < 1_000; at++) meter.onRequest(user(`u${at}`), '10.0.0.1', get('key'));
  const totals = [...(meter.totals ?? [])];
  expect(totals).toHaveLength(labelledUsersMax + 1);
  expect(totals.at(-1)).toMatchObject({ user: '(other)', reads: 1_000 - labelledUsersMax });
});

test('a refused renewal does not put its address on the lease', () => {
  const meter = new UsageMeter(clock);
  const session = { sessionId: 'a'.repeat(16), createdClusterTimeMs: 1, sequence: 1, acknowledgedThrough: 0 };
  const operation = { kind: 'keepLeases', leaseIds: [1, 2] } as const;
  const command = encodeCommand({ kind: 'client', session, operation });
  const frame = { kind: 'write', requestId: 1, timeoutMs: 1, command };
  const leases = [
    { state: 'denied', remainingMs: 0 },
    { state: 'alive', remainingMs: 1 },
  ] as const;
  const observe = meter.onRequest(user('a'), '10.0.0.1', frame as RequestFrame);
  observe?.({ kind: 'written', requestId: 1, code: 'OK', revision: 1, count: 1, current: undefined, leases });
  expect([...meter.renewals.entries()]).toEqual([[2, { address: '10.0.0.1', atMs: 0 }]]);
});

test('the remembered leases are bounded, and include one that is still renewed', () => {
  const renewals = new LeaseRenewals();
  for (let id = 2; id < 5 * rememberedLeasesMin; id++) {
    renewals.record(id, { address: 'other', atMs: 0 });
    if (id % rememberedLeasesMin === 2) renewals.record(1, { address: 'holder', atMs: 0 });
  }
  expect([...renewals.entries()].length).toBeLessThanOrEqual(2 * rememberedLeasesMin);
  expect(renewals.find(1)?.address).toBe('holder');
});

test('a limit warns from 80%, and only the log names the largest user', () => {
  const events: unknown[] = [];
  const warningsAt = (used: number) =>
    new LimitMonitor({
      clock,
      timers: {} as Timers,
      report: (event) => events.push(event),
      listLimits: (kind) => (kind === 'connections' ? [{ used, limit: 100, scope: 'this node', setting: 'max' }] : []),
      listHoldings: () => [
        { principalName: user('billing').name, address: 'a', count: 30 },
        { principalName: user('leaky').name, address: 'b', count: 21 },
        { principalName: user('leaky').name, address: 'c', count: 29 },
      ],
    }).warnings;
  expect(warningsAt(79)).toEqual([]);
  expect(warningsAt(80)).toEqual([
    { kind: 'clientLimit', message: expect.stringMatching(/^connections use 80 of the 100 (?!.*leaky).*kvorum top/) },
  ]);
  expect(events).toMatchObject([{ kind: 'clientLimitNear', user: 'leaky', userCount: 50, address: 'c' }]);
});
