// The store quota: what is measured, which writes a leader rejects, and when the alarm clears.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { z } from 'zod';
import type { ClientCommand, ClientOperation, Compare, TransactionOperation } from '../../../src/kv/commands.js';
import { currentFormatSupport } from '../../../src/kv/format-level.js';
import { sizeKey } from '../../../src/kv/records/size-record.js';
import { task } from '../../../src/kit/index.js';
import { RequestService } from '../../../src/server/api/request-service.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import { StoreQuota } from '../../../src/server/resources/store-quota.js';
import { testCluster } from '../../../src/testing/index.js';
import { encodeCommand } from '../../../src/wire/commands/command-codec.js';
import { VirtualTime } from '../../fake-time.js';
import { iterations } from '../../iterations.js';
import { FakeStore } from '../../kv/fake-store.js';
import { Bench, bytes, command, del, deleteRange, ifRevision, openMachine, put } from '../../kv/helpers.js';
import { runTransfer, writeTo } from '../../kv/snapshot-source.js';
import { setQuota } from './set-quota.js';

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
  const raft = { currentTerm: 1, lastIndex: 0 };
  const context = {
    env,
    config,
    raft,
    membership: () => ({}),
    stateMachine: bench.machine,
    formatSupport: currentFormatSupport,
    formatLevel: currentFormatSupport.formatLevelMax,
    scheduleFlush: () => undefined,
    fail: () => undefined,
  };
  const quota = new StoreQuota(context, () => bench.write());
  const space = { checkWrite: () => undefined, hasLogSpaceForDeletes: () => true };
  const replica = { context, quota, space, readBarrier: {}, acceptsWrites: () => true };
  const { requests, proposals } = new RequestService(replica as never, {} as never);
  /** The error code with which the leader rejects the write, or `proposed`. The write stays pending. */
  const queue = (operation: ClientOperation, sequence = 2): string => {
    let outcome = 'proposed';
    const caller = { principal: 'anonymous', respond: ({ code }: { code: string }) => void (outcome = code) };
    const bytes = encodeCommand(command(operation, sequence) as ClientCommand);
    requests.receive(caller as never, { kind: 'write', requestId: 1, timeoutMs: 1_000, command: bytes });
    return outcome;
  };
  /** Applies the pending writes. */
  const settle = (): void => proposals.dropAll((write) => void bench.run(write.command.operation));
  /** Like `queue`, but drops the write. */
  const send = (operation: ClientOperation, sequence?: number): string => {
    const outcome = queue(operation, sequence);
    proposals.dropAll(() => undefined);
    return outcome;
  };
  /** Applies the operations one at a time until one is rejected, and returns the size of the data. */
  const fill = (operationAt: (at: number) => ClientOperation): number => {
    for (let at = 0; at < 5_000; at++) {
      if (queue(operationAt(at)) !== 'proposed') return bench.machine.dataBytes ?? NaN;
      settle();
    }
    throw new Error('no write was rejected');
  };
  const finishScan = (): void => {
    quota.check();
    for (let slice = 0; slice < 5; slice++) {
      bench.store.drain();
      time.run(10);
    }
  };
  return { quota, events, raft, queue, settle, send, fill, finishScan };
}

const reserveBytes = 524_288;
const kibibyte = 'x'.repeat(1_024);

function txn(success: ClientOperation[], compare: Compare[] = [], failure: ClientOperation[] = []): ClientOperation {
  return { kind: 'transaction', compare, success, failure } as TransactionOperation;
}

function hasRevision(of: string, number: number): Compare {
  return { kind: 'modRevision', of, relation: '=', number };
}

/** A store whose key `a`, of revision 1, has a value of this size. */
function benchWith(valueBytes: number): Bench {
  const bench = new Bench();
  bench.run(put('a', 'x'.repeat(valueBytes)));
  return bench;
}

/** Flushes as release 0.2.0 does, which leaves the saved size as it is, and restarts. */
function restartAfterOlderRelease(bench: Bench): void {
  const operations = [...(bench.machine.freeze() ?? [])].filter(({ key }) => key !== sizeKey);
  writeTo(bench.store, operations);
  bench.restart();
}

test('the measured size equals the live data, across restarts and with writes during the scan', async () => {
  const key = fc.constantFrom('a', 'bb', 'ccc', 'd');
  const operations = fc.array(
    fc.oneof(
      fc.tuple(key, fc.string({ maxLength: 9 })).map(([name, value]) => put(name, value)),
      key.map((name) => del(name)),
      key.map((name) => deleteRange(name, undefined)),
    ),
  );
  const property = fc.property(operations, operations, operations, operations, (stored, early, during, late) => {
    const bench = new Bench();
    bench.runAll(stored);
    restartAfterOlderRelease(bench);
    bench.runAll(early);
    bench.machine.measureDataSize(
      (proceed) => bench.store.fetchMany([], (error) => proceed(error)),
      (error) => expect(error).toBeUndefined(),
    );
    bench.runAll(during);
    bench.write();
    bench.runAll(late);
    const sizes = bench.range().records.map((record) => 64 + record.key.length + record.value.length);
    expect(bench.machine.dataBytes).toBe(sizes.reduce((sum, size) => sum + size, 0));
    const { dataBytes } = bench.machine;
    bench.write();
    bench.restart();
    expect(bench.machine.dataBytes).toBe(dataBytes);
  });
  await fc.assert(property, { numRuns: iterations(400) });
});

test('the quota warns, then rejects writes that add data, and a delete clears it without a compaction', () => {
  const bench = new Bench();
  const { quota, events, send } = leaderOf(bench);
  const outcomes = [734, 735, 934, 935].map((length) => {
    bench.run(put('a', 'x'.repeat(length)));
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
  expect([events.at(-1), send(put('b', '')), quota.shortageMessage]).toEqual([
    'storeQuotaCleared',
    'proposed',
    undefined,
  ]);
});

test('a retry of the applied write that reached the quota is not rejected', () => {
  const bench = new Bench();
  const large: ClientOperation = {
    kind: 'transaction',
    compare: [],
    success: [{ kind: 'putStamped', prefix: 'a', value: bytes(kibibyte) }],
    failure: [],
  };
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

test('a new leader counts the entries that it has not applied', () => {
  const bench = benchWith(1);
  const { send, raft } = leaderOf(bench);
  raft.currentTerm = 2;
  const outcomes = [1, 2].map((entries) => {
    raft.lastIndex = bench.machine.appliedIndex + entries;
    return send(put('b', ''));
  });
  expect(outcomes).toEqual(['proposed', 'UNAVAILABLE']);
});

test('the quota holds from the first write after a restart', () => {
  const bench = benchWith(1_000);
  bench.write();
  bench.restart();
  expect(leaderOf(bench).send(put('b', ''))).toBe('NO_SPACE');
});

test('a store that was built from an interrupted snapshot knows its size', () => {
  const bench = benchWith(1_000);
  for (const operation of [put('b', '12'), put('a', '1'), del('b'), put('c', '123')]) bench.run(operation);
  bench.write();
  const target = new FakeStore();
  const transfer = { source: bench.store, limits: { bytesMax: 100, recordsMax: 1 } };
  expect(runTransfer(target, { ...transfer, chunksMax: 2 })).toBe(false);
  expect(runTransfer(target, { ...transfer, chunksMax: Infinity })).toBe(true);
  expect(openMachine(target).dataBytes).toBe(66 + 68);
});

test("an older release's data is measured only with a quota, and only once", () => {
  const bench = benchWith(1_000);
  restartAfterOlderRelease(bench);
  const outcomes = [0, 1_000].map((quotaBytes) => {
    const { send, finishScan } = leaderOf(bench, quotaBytes);
    finishScan();
    bench.restart();
    return [bench.machine.dataBytes, send(put('b', ''))];
  });
  expect(outcomes).toEqual([
    [undefined, 'proposed'],
    [1_065, 'NO_SPACE'],
  ]);
});

test('writes do not wait for the scan, but add a bounded amount until it ends', () => {
  const bench = benchWith(1_000);
  restartAfterOlderRelease(bench);
  const { queue } = leaderOf(bench, 1_000_000);
  const outcomes = ['b', 'c', 'd'].map((key) => queue(put(key, kibibyte.repeat(100))));
  expect(outcomes).toEqual(['proposed', 'proposed', 'UNAVAILABLE']);
});

test('a size that an older release has outdated is measured again', () => {
  const bench = benchWith(1_000);
  bench.write();
  bench.run(put('a', '1'));
  restartAfterOlderRelease(bench);
  const { send, finishScan } = leaderOf(bench);
  expect([send(put('b', '')), send(put('a', '2'))]).toEqual(['UNAVAILABLE', 'proposed']);
  finishScan();
  expect([bench.machine.dataBytes, send(put('b', ''))]).toEqual([66, 'proposed']);
});

test('writes that do not grow the data are admitted, however large', () => {
  const large = kibibyte.repeat(1_000);
  const bench = benchWith(large.length);
  bench.run(put('n', '8'));
  const { send } = leaderOf(bench);
  const increment = (by: string) => txn([{ kind: 'mutate', key: 'n', how: 'increment', operand: bytes(by) } as never]);
  const admitted = [
    put('a', large),
    txn([del('a'), put('b', large)]),
    increment('1'),
    put('a', kibibyte, ifRevision(0)),
  ];
  expect(admitted.map((operation) => send(operation))).toEqual(admitted.map(() => 'proposed'));
  const rejected = [
    put('a', `${large}x`),
    increment('2'),
    txn([del('missing'), put('b', '')]),
    txn([del('a'), del('a'), put('b', large), put('c', large)]),
    txn([put('a', `${large}x`)], [hasRevision('a', 1)]),
    txn([], [hasRevision('a', 1)], [put('b', large)]),
  ];
  expect(rejected.map((operation) => send(operation))).toEqual(rejected.map(() => 'NO_SPACE'));
});

test('concurrent writes cannot spend the same freed bytes twice', () => {
  const large = kibibyte.repeat(1_000);
  const { queue, settle } = leaderOf(benchWith(large.length));
  const moveTo = (key: string): string => queue(txn([del('a'), put(key, large)]));
  expect([moveTo('b'), moveTo('c')]).toEqual(['proposed', 'OVERLOADED']);
  settle();
  expect(moveTo('c')).toBe('NO_SPACE');
});

test('each kind of write fills only its share of the reserve, and a restart adds nothing', () => {
  const bench = benchWith(0);
  const { queue, settle, fill, send } = leaderOf(bench);
  for (let at = 0; at < 1_000; at++) queue(put(`burst${at}`, kibibyte));
  settle();
  const burstBytes = bench.machine.dataBytes ?? NaN;
  expect(send({ kind: 'grantLease', leaseId: 7, ttlMs: 60_000 })).toBe('proposed');
  bench.run({ kind: 'grantLease', leaseId: 7, ttlMs: 60_000 });
  const move = (at: number) => txn([del(`burst${at}`), put(`moved${at}`, kibibyte.repeat(2))]);
  const sizes = [
    burstBytes,
    fill((at) => txn([put(`step${at}`, kibibyte)], [hasRevision('a', 1)])),
    fill((at) => ({ kind: 'put', key: `worker${at}`, value: bytes('x'.repeat(900)), leaseId: 7 })),
    fill(move),
  ];
  const eighths = sizes.map((size) => (8 * (size - 1_000)) / reserveBytes);
  expect(eighths.map(Math.ceil)).toEqual([4, 6, 7, 8]);
  bench.write();
  bench.restart();
  expect(leaderOf(bench).send(move(200))).toBe('NO_SPACE');
});

test('a full store gains a bounded number of leases', () => {
  const bench = benchWith(1_000);
  leaderOf(bench).fill((at) => ({ kind: 'grantLease', leaseId: at + 1, ttlMs: 60_000 }));
  expect(bench.machine.tableSize('leases')).toBe(1_024);
});

test('keys with a TTL are ordinary writes in a full store, and leave the reserves of locks alone', () => {
  const bench = benchWith(1_000);
  const { fill, send } = leaderOf(bench);
  fill((at) => ({ kind: 'grantLease', leaseId: at + 1, ttlMs: 60_000, holdsTtlKeys: true }));
  expect(bench.machine.tableSize('leases')).toBe(1_024);
  const leased = (key: string, leaseId: number): string => send({ kind: 'put', key, value: bytes(''), leaseId });
  expect([leased('new', 1), leased('a', 1)]).toEqual(['NO_SPACE', 'proposed']);
  expect([send({ kind: 'grantLease', leaseId: 9_000, ttlMs: 60_000 }), leased('lock', 9_000)]).toEqual([
    'proposed',
    'proposed',
  ]);
});

test('a store far above a lowered quota has a reserve too', () => {
  const bench = benchWith(1_000_000);
  bench.run(put('k0', ''));
  const size = leaderOf(bench).fill((at) => txn([del(`k${at}`), put(`k${at + 1}`, kibibyte.repeat(50 * (at + 1)))]));
  expect(Math.round((size - 1_000_000) / 1_024)).toBe(500);
});

test('a follower has a reserve once it leads, even if the previous leader had a higher quota', () => {
  const bench = benchWith(1_000);
  const { quota, raft, send } = leaderOf(bench);
  const grant = (leaseId: number): ClientOperation => ({ kind: 'grantLease', leaseId, ttlMs: 60_000 });
  quota.check();
  bench.run(put('b', kibibyte.repeat(1_000)));
  for (let leaseId = 1; leaseId <= 1_024; leaseId++) bench.run(grant(leaseId));
  quota.check();
  bench.term = raft.currentTerm = 2;
  bench.entry();
  const claim = txn([del('a'), put('claimed', kibibyte)]);
  expect([send(grant(2_000)), send(claim), send(put('c', ''))]).toEqual(['proposed', 'proposed', 'NO_SPACE']);
});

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
  // Long enough for a flush, so that a restarted node starts from its saved size.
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

test('a queue that has filled the store is drained by a worker that starts afterwards', async () => {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  setQuota(cluster, 100_000);
  const kv = cluster.client();
  const jobs = task(kv, 'jobs/', { input: z.string() });
  const starts = await Promise.allSettled(Array.from({ length: 30 }, () => jobs.start(kibibyte.repeat(20))));
  const started = starts.filter(({ status }) => status === 'fulfilled').length;
  expect(started).toBeGreaterThan(4);
  await expect(jobs.start('')).rejects.toMatchObject({ code: 'NO_SPACE' });
  const worker = jobs.work(() => undefined);
  while ((await jobs.list('succeeded').all()).length < started) await cluster.advance(100);
  await jobs.start('');
  await worker.close();
});
