// The store quota: what is measured, which writes a leader rejects, and when the alarm clears.

import fc from 'fast-check';
import { expect, test } from 'vitest';
import type { ClientCommand, ClientOperation } from '../../src/kv/commands.js';
import { thisSoftware } from '../../src/kv/format-level.js';
import { RequestService } from '../../src/server/api/request-service.js';
import { defaultNodeConfig, type NodeConfig } from '../../src/server/config/node-config.js';
import { StoreQuota } from '../../src/server/resources/store-quota.js';
import { testCluster, type TestCluster } from '../../src/sim/index.js';
import { encodeCommand } from '../../src/wire/commands/command-codec.js';
import { iterations } from '../iterations.js';
import { Bench, command, del, deleteRange, put } from '../kv/helpers.js';
import { VirtualTime } from './snapshot-world.js';

/** A leader with a quota of 1,000 bytes. A key of one letter is charged 65 bytes and its value. */
function leaderOf(bench: Bench, quotaBytes = 1_000) {
  const time = new VirtualTime();
  const events: string[] = [];
  const env = {
    clock: time.clock,
    timers: time.timers,
    report: ({ kind }: { kind: string }) => void events.push(kind),
  };
  const config = { ...defaultNodeConfig, store: { ...defaultNodeConfig.store, quotaBytes } };
  const raft = { currentTerm: 1 };
  const context = {
    ...{ env, config, raft, stateMachine: bench.machine, software: thisSoftware },
    ...{ formatLevel: thisSoftware.formatLevelMax, wake: () => undefined, fail: () => undefined },
  };
  const quota = new StoreQuota(context);
  const freeSpace = { checkWrite: () => undefined, hasSpaceToDelete: () => true };
  const replica = { context, quota, freeSpace, acceptsWrites: () => true };
  const { requests } = new RequestService(replica as never, {} as never);
  /** The error code with which the leader rejects the write, or `proposed`. */
  const send = (operation: ClientOperation, sequence = 2): string => {
    let outcome = 'proposed';
    const caller = { principal: 'anonymous', respond: ({ code }: { code: string }) => void (outcome = code) };
    const bytes = encodeCommand(command(operation, sequence) as ClientCommand);
    requests.receive(caller as never, { kind: 'write', requestId: 1, timeoutMs: 1_000, command: bytes });
    return outcome;
  };
  return { quota, events, raft, send, time };
}

test('the measured size equals the live data, across restarts and with writes during the scan', () => {
  const key = fc.constantFrom('a', 'bb', 'ccc', 'd');
  const operations = fc.array(
    fc.oneof(
      fc.tuple(key, fc.string({ maxLength: 9 })).map(([name, value]) => put(name, value)),
      key.map((name) => del(name)),
      key.map((name) => deleteRange(name, undefined)),
    ),
  );
  const property = fc.property(
    operations,
    operations,
    operations,
    operations,
    (stored, early, during, late) => {
      const bench = new Bench();
      bench.runAll(stored);
      bench.write();
      bench.restart();
      bench.runAll(early);
      bench.machine.measureData(
        (proceed) => bench.store.fetchMany([], (error) => proceed(error)),
        (error) => expect(error).toBeUndefined(),
      );
      bench.runAll(during);
      bench.write();
      bench.runAll(late);
      const sizes = bench.range().records.map((record) => 64 + record.key.length + record.value.length);
      expect(bench.machine.dataBytes).toBe(sizes.reduce((sum, size) => sum + size, 0));
    },
  );
  fc.assert(property, { numRuns: iterations(400) });
});

test('the quota warns, then rejects writes that add data, and a delete clears it without a compaction', () => {
  const bench = new Bench();
  const { quota, events, send } = leaderOf(bench);
  const outcomes = [734, 735, 934, 935].map((bytes) => {
    bench.run(put('a', 'x'.repeat(bytes)));
    quota.check();
    return [events.at(-1), send(put('b', ''))];
  });
  expect(outcomes).toEqual([
    [undefined, 'proposed'],
    ['storeQuotaWarning', 'proposed'],
    ['storeQuotaWarning', 'proposed'],
    ['storeQuotaExceeded', 'NO_SPACE'],
  ]);
  expect([send(del('a')), send(deleteRange('a', undefined))]).toEqual(['proposed', 'proposed']);
  bench.run(del('a'));
  quota.check();
  expect([events.at(-1), send(put('b', '')), quota.shortage]).toEqual([
    'storeQuotaCleared',
    'proposed',
    undefined,
  ]);
});

test('a retry of the applied write that reached the quota is not rejected', () => {
  const bench = new Bench();
  const large = put('a', 'x'.repeat(1_000));
  bench.entry(command(put('b', ''), 1), command(large, 2));
  const { send } = leaderOf(bench);
  expect([send(large, 2), send(large, 3)]).toEqual(['proposed', 'NO_SPACE']);
});

test('a new leader that has entries left to apply asks for a retry instead of rejecting', () => {
  const bench = new Bench();
  bench.run(put('a', 'x'.repeat(1_000)));
  const { send, raft } = leaderOf(bench);
  raft.currentTerm = 2;
  expect(send(put('b', ''))).toBe('UNAVAILABLE');
});

test('a restarted node measures its data only if it has a quota', () => {
  const bench = new Bench();
  bench.run(put('a', 'x'.repeat(1_000)));
  bench.write();
  bench.restart();
  const outcomes = [0, 1_000].map((quotaBytes) => {
    const { quota, send, time } = leaderOf(bench, quotaBytes);
    quota.check();
    for (let slice = 0; slice < 5; slice++) {
      bench.store.drain();
      time.run(10);
    }
    return [bench.machine.dataBytes, send(put('b', ''))];
  });
  expect(outcomes).toEqual([
    [undefined, 'proposed'],
    [1_065, 'NO_SPACE'],
  ]);
});

/** A test cluster has no option for the quota. A machine keeps its configuration across restarts. */
function setQuota({ machines }: TestCluster, quotaBytes: number): void {
  for (const machine of machines)
    Object.assign((machine as unknown as { config: NodeConfig }).config.store, { quotaBytes });
}

test('three nodes agree on the size, and each new leader enforces the quota and clears it', async () => {
  await using cluster = await testCluster({ nodes: 3, seed: 1 });
  setQuota(cluster, 1_000);
  const kv = cluster.client();
  const untilSize = (bytes: number) =>
    cluster.waitFor(() => cluster.machines.every(({ node }) => node?.health?.quota?.dataBytes === bytes));
  const rejected = { code: 'NO_SPACE', outcome: 'none' };
  await kv.put('a', 'x'.repeat(35));
  await kv.put('b', 'x'.repeat(835), { lease: await kv.grantLease({ ttlMs: 20_000 }) });
  await untilSize(1_000);
  // Long enough for a flush, so that a restarted node must scan its store.
  await cluster.advance(2 * defaultNodeConfig.store.groupIntervalMs);

  for (let round = 0; round < 3; round++) {
    const { leader } = cluster;
    cluster.crash(leader);
    await expect(kv.put('c', '')).rejects.toMatchObject({ code: 'NO_SPACE' });
    cluster.restart(leader);
    await untilSize(1_000);
  }

  // The rejected write would have opened this client's session.
  const other = cluster.client();
  await expect(other.put('c', '')).rejects.toMatchObject(rejected);
  await other.delete('a');
  await untilSize(900);
  await other.put('c', 'x'.repeat(35));
  await expect(kv.put('d', '')).rejects.toMatchObject(rejected);

  await cluster.advance(25_000);
  await untilSize(100);
  await kv.put('d', '');
  expect(await kv.get('b')).toBeUndefined();
});
