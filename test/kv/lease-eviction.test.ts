// The rules of format level 12: the eviction of empty TTL leases, and the rights that revoking a TTL lease needs.

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { IndexedHeap } from '../../src/base/indexed-heap.js';
import type { ClientOperation, Command } from '../../src/kv/commands.js';
import { AccessBench, principalNamed, readRole } from '../access/bench.js';
import { iterations } from '../iterations.js';
import { FakeStore } from './fake-store.js';
import { bytes, del } from './helpers.js';
import { lowerLeaseLimits } from './lease-limits.js';
import { KvModel } from './model.js';
import { runTransfer } from './snapshot-source.js';

const grant = (leaseId: number, ttlMs = 60_000): ClientOperation => ({
  kind: 'grantLease',
  leaseId,
  ttlMs,
  holdsTtlKeys: true,
});
const grantOrdinary = (leaseId: number): ClientOperation => ({ kind: 'grantLease', leaseId, ttlMs: 2_000 });
const attach = (key: string, leaseId: number): ClientOperation => ({ kind: 'put', key, value: bytes('v'), leaseId });
const revoke = (leaseId: number): ClientOperation => ({ kind: 'revokeLease', leaseId });
const idsOf = (bench: AccessBench) => bench.machine.leasesAfter(0, Infinity)?.map(({ id }) => id);

/** Both users may write below `w/`. A put is authorized before it is logged, so a test can attach any key. */
function benchWithUsers(leases: number, level?: number): AccessBench {
  const bench = new AccessBench(level);
  bench.change(readRole('writer', 'w/', true));
  for (const name of ['ada', 'bob']) bench.change({ kind: 'putUser', name, roles: ['writer'], limits: { leases } });
  expect(bench.change({ kind: 'enable' })).toBe('OK');
  return bench;
}

function replaceBySnapshot(bench: AccessBench): void {
  bench.write();
  const copy = new FakeStore();
  runTransfer(copy, { source: bench.store, chunksMax: Infinity, limits: { recordsMax: 100, bytesMax: 10_000 } });
  bench.store = copy;
  bench.restart();
}

test('grants and revocations at the limits match the model, also after a snapshot', async () => {
  lowerLeaseLimits({ leasesMax: 5 });
  const id = fc.integer({ min: 1, max: 9 });
  const key = fc.constantFrom('w/1', 'w/2', 'w/3', 'protected');
  const action = fc.oneof(
    { weight: 6, arbitrary: fc.tuple(id, fc.constantFrom(1_000, 9_000)).map((given) => grant(...given)) },
    { weight: 6, arbitrary: fc.tuple(key, id).map((given) => attach(...given)) },
    id.map(grantOrdinary),
    id.map(revoke),
    key.map((one) => del(one)),
    id.map((one): ClientOperation => ({ kind: 'keepLeases', leaseIds: [one] })),
    fc.constantFrom({ kind: 'expireLeases' } as const, { kind: 'ageTtlLeases', byMs: 700 } as const),
  );
  const step = fc.tuple(fc.constantFrom('ada', 'bob'), action, fc.constantFrom(0, 100), fc.nat(15));
  const property = fc.property(fc.array(step, { minLength: 80 }), (steps) => {
    const bench = benchWithUsers(3, 12);
    const model = new KvModel();
    for (const name of ['ada', 'bob']) model.users.set(principalNamed(name), { leasesMax: 3, writablePrefix: 'w/' });
    for (const [user, next, stepMs, choice] of steps) {
      bench.nowMs += stepMs;
      const command: Command =
        next.kind === 'expireLeases' || next.kind === 'ageTtlLeases' ? next : bench.commandOf(user, next);
      const times = { clusterTimeMs: bench.nowMs, wallTimeMs: bench.nowMs };
      expect(bench.entry(command)).toEqual(model.apply({ index: 0, term: 1, times, commands: [command] }));
      if (choice === 15) replaceBySnapshot(bench);
      expect(idsOf(bench)).toEqual([...model.leases.keys()].sort());
    }
  });
  await fc.assert(property, { numRuns: iterations(1_000, 10) });
});

test('the rules begin with format level 12', () => {
  const bench = benchWithUsers(2, 11);
  const run = (...operations: ClientOperation[]) => operations.map((one) => bench.as('ada', one)).join();
  expect(run(grant(1), attach('protected', 1), revoke(1))).toBe('OK,OK,OK');
  expect(run(grant(1), attach('protected', 1), grant(2), grant(3))).toBe('OK,OK,OK,LEASE_LIMIT');
  expect(bench.machine.leaseUsage).toMatchObject({ user: 'ada', used: 2 });
  bench.one({ kind: 'raiseFormat', level: 12 });
  expect(bench.machine.leaseUsage).toMatchObject({ user: 'ada', used: 1 });
  expect(run(revoke(1), grant(3))).toBe('DENIED,OK');
  expect(idsOf(bench)).toEqual([1, 3]);
  expect(bench.as('admin', revoke(1))).toBe('OK');
});

test('a grant evicts nothing unless that admits it', () => {
  const bench = benchWithUsers(9);
  for (const one of [grant(1), grant(2), grant(3), attach('w/1', 1)]) bench.as('ada', one);
  lowerLeaseLimits({ leasesMax: 1, reservedLeases: 1 });
  expect([bench.as('ada', grant(4)), idsOf(bench)]).toEqual(['LEASE_LIMIT', [1, 2, 3]]);
  expect([bench.as('ada', grantOrdinary(4)), idsOf(bench)]).toEqual(['OK', [1, 4]]);
});

test('the heap has its smallest item first after any additions and deletions', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(40), { minLength: 80 }), (toggled) => {
      const heap = new IndexedHeap<number>((a, b) => a - b);
      const items = new Set<number>();
      for (const item of toggled) {
        const method = items.has(item) ? 'delete' : 'add';
        for (const each of [heap, items]) each[method](item);
      }
      for (const item of [...items].sort((a, b) => a - b)) {
        expect(heap.first).toBe(item);
        heap.delete(item);
      }
      expect(heap.first).toBeUndefined();
    }),
  );
});
