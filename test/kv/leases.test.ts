// Leases and guards in the state machine: one rule per test.

import { expect, it } from 'vitest';
import type { ClientOperation, Guard } from '../../src/kv/commands.js';
import { Bench, bytes, command, del, put, text } from './helpers.js';

const ttlMs = 5_000;
const grant: ClientOperation = { kind: 'grantLease', leaseId: 1, ttlMs };
const keep = (...leaseIds: number[]): ClientOperation => ({ kind: 'keepLeases', leaseIds });

it('renewal restarts a lease’s TTL, and an ended lease cannot be renewed', () => {
  const bench = new Bench();
  bench.run(grant);
  bench.run({ kind: 'put', key: 'a', value: bytes('1'), leaseId: 1 });
  bench.nowMs = 4_000;
  expect(bench.run(keep(1))).toMatchObject({ code: 'OK', count: 1 });
  expect(bench.machine.leasesAfter(0, 9)).toMatchObject([{ id: 1, deadlineMs: 4_000 + ttlMs }]);
  bench.run({ kind: 'revokeLease', leaseId: 1 });
  expect(bench.machine.get('a')).toBeUndefined();
  // A renewal reports that the lease is gone.
  expect(bench.run(keep(1))).toMatchObject({ count: 0 });
  expect(bench.machine.leasesAfter(0, 9)).toEqual([]);
});

it('leases expire by deadline and then by id, as many as fit into a command', () => {
  const bench = new Bench();
  // Ids of several lengths, in no order, which a sort as text would not order either.
  const leases = Array.from({ length: 10_600 }, (_, at) => ({
    leaseId: 1 + ((at * 7_919) % 10_607) ** 3,
    ttlMs: [9_999, 10_000, 10_000, 9_000][at % 4] ?? 0,
  }));
  leases.push({ leaseId: 3, ttlMs: 10_001 });
  bench.runAll(leases.map((lease) => ({ kind: 'grantLease', ...lease })));
  const expiryOrder = leases.sort((a, b) => a.ttlMs - b.ttlMs || a.leaseId - b.leaseId).map(({ leaseId }) => leaseId);
  const remainingIds = (): number[] | undefined => bench.machine.leasesAfter(0, Infinity)?.map(({ id }) => id);
  bench.nowMs = 10_000;
  bench.one({ kind: 'expireLeases' });
  expect(remainingIds()).toEqual(expiryOrder.slice(10_000).sort((a, b) => a - b));
  bench.one({ kind: 'expireLeases' });
  expect(remainingIds()).toEqual([3]);
});

it('a guarded write is applied only while the lock has the named holder', () => {
  const bench = new Bench();
  let sequence = 0;
  const guarded = (value: string, guard: Guard): string =>
    bench.one({ ...command(put('state', value), ++sequence), guard } as ReturnType<typeof command>).code;
  bench.run(put('lock', 'first'));
  const first = { key: 'lock', createRevision: 1 };
  expect(guarded('first', first)).toBe('OK');
  bench.run(del('lock'));
  expect(guarded('of nobody', first)).toBe('GUARD_FAILED');
  const { revision } = bench.run(put('lock', 'second'));
  expect(guarded('late', first)).toBe('GUARD_FAILED');
  expect(text(bench.machine.get('state'))).toBe('first');
  expect(guarded('second', { key: 'lock', createRevision: revision })).toBe('OK');
});
