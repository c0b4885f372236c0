// TTL leases in the state machine: their format level, the reserve beside them, and their backup and restore.

import { describe, expect, test } from 'vitest';
import { BackupDecoder } from '../../src/backup/decoder.js';
import { BackupEncoder } from '../../src/backup/encoder.js';
import { decodeLeases, encodeLeases } from '../../src/kv/backup/ttl-leases.js';
import type { RestorePlan } from '../../src/kv/backup/types.js';
import { RestoreWriter } from '../../src/kv/backup/writer.js';
import { kvLimits, type ClientOperation } from '../../src/kv/commands.js';
import { commandLevels, currentFormatSupport, findNewestFeature } from '../../src/kv/format-level.js';
import { LeaseCapacity } from '../../src/kv/tables/lease-capacity.js';
import { encodeCommand } from '../../src/wire/commands/command-codec.js';
import { checkEntryPayload } from '../../src/wire/commands/entry-check.js';
import { encodeEntryPayload } from '../../src/wire/commands/entry-codec.js';
import { header } from '../backup/samples.js';
import { save } from './backup-source.js';
import { FakeStore } from './fake-store.js';
import { Bench, bytes, command, del, keysOf, openMachine } from './helpers.js';
import { runTransfer, writeTo } from './snapshot-source.js';

const grant = (leaseId: number, ttlMs: number): ClientOperation => ({
  kind: 'grantLease',
  leaseId,
  ttlMs,
  holdsTtlKeys: true,
});
const attach = (key: string, leaseId: number): ClientOperation => ({ kind: 'put', key, value: bytes('v'), leaseId });
const increment = { kind: 'mutate', how: 'increment', key: 'a', operand: bytes('1'), leaseId: 1 } as const;

test.each<[string, ClientOperation]>([
  ['a TTL lease', grant(1, 1_000)],
  ['a mutation with a lease', { kind: 'transaction', compare: [], success: [increment], failure: [] }],
])('%s needs format level 11', (_name, operation) => {
  expect(commandLevels[findNewestFeature({ operation })]).toBe(11);
  const entryAt = (level: number): Uint8Array =>
    encodeEntryPayload({ clusterTimeMs: 0, wallTimeMs: 0 }, level, [encodeCommand(command(operation, 1))]);
  expect(() => checkEntryPayload(entryAt(10), currentFormatSupport)).toThrow('needs format level 11');
  expect(() => checkEntryPayload(entryAt(11), currentFormatSupport)).not.toThrow();
});

describe('the reserve for ordinary leases', () => {
  const ttl = { owner: undefined, holdsTtlKeys: true };
  const ordinary = { owner: undefined, holdsTtlKeys: false };

  test.each<[string, (capacity: LeaseCapacity, lease: typeof ttl) => boolean, number, number, number]>([
    ["the cluster's leases", (capacity, lease) => capacity.clusterAdmits(lease), 0, 100_000, 10_000],
    ["the cluster's bytes", (capacity, lease) => capacity.clusterAdmits(lease), 1_048_576, 128, 16],
    ["a user's leases", (capacity, lease) => capacity.userAdmits(lease, 25_000), 0, 25_000, 2_500],
  ])('lies beyond the limit of %s, and exists only beside TTL leases', (_name, admits, leaseBytes, limit, reserve) => {
    const fill = (capacity: LeaseCapacity, lease: typeof ttl): number => {
      let count = 0;
      for (; admits(capacity, lease); count++) {
        capacity.addLease(lease, 1);
        capacity.addBytes(lease, leaseBytes);
      }
      return count;
    };
    const capacity = new LeaseCapacity();
    expect([fill(capacity, ttl), fill(capacity, ordinary), fill(capacity, ttl)]).toEqual([limit, reserve, 0]);
    expect(fill(new LeaseCapacity(), ordinary)).toBe(limit);
  });
});

describe('a restore', () => {
  const savedMs = 20_000;

  /** At the backup, `voucher` has 100 s left, and `renewed` 30 s. */
  function source(): Bench {
    const bench = new Bench();
    bench.one({ kind: 'raiseFormat', level: 11 });
    bench.runAll([
      grant(1, 120_000),
      grant(2, 30_000),
      grant(3, 90_000),
      { kind: 'grantLease', leaseId: 4, ttlMs: 900_000 },
    ]);
    bench.runAll([attach('voucher', 1), attach('used', 3), attach('renewed', 2), attach('lock', 4), del('used')]);
    bench.nowMs = savedMs;
    bench.run({ kind: 'keepLeases', leaseIds: [2, 4] });
    bench.write();
    return bench;
  }

  function restore(
    from: FakeStore,
    wallTimeMs: number,
    { currentOnly = false, plan = {} as RestorePlan, saverMs = savedMs } = {},
  ) {
    const { state, parts } = save(from, currentOnly);
    const bench = new Bench();
    const writer = new RestoreWriter(
      bench.store,
      { ...state, savedMs: saverMs },
      wallTimeMs,
      currentFormatSupport,
      undefined,
      undefined,
      plan,
    );
    for (const part of parts) writer.addPart(part);
    while (writer.settleLeases()) writeTo(bench.store, writer.takeBatch());
    bench.nowMs = writer.end().clusterTimeMs;
    writeTo(bench.store, writer.takeBatch());
    bench.restart();
    const leases = bench.machine.leasesAfter(0, 10) ?? [];
    const timesLeft = Object.fromEntries(
      leases.map(({ keys, deadlineMs }) => [[...keys].join(), deadlineMs - bench.nowMs]),
    );
    expect(keysOf(bench.range())).toEqual(Object.keys(timesLeft).sort());
    return { bench, timesLeft, counts: writer.leasedKeyCounts };
  }

  test.each([
    [-15_000, { voucher: 100_000, renewed: 30_000 }],
    [0, { voucher: 100_000, renewed: 30_000 }],
    [29_999, { voucher: 70_001, renewed: 1 }],
    [30_000, { voucher: 70_000 }],
    [100_000, {}],
  ])('subtracts the time since the backup from each TTL: %i ms', (elapsedMs, expected) => {
    for (const currentOnly of [false, true]) {
      const { timesLeft, counts } = restore(source().store, savedMs + elapsedMs, { currentOnly });
      const keptKeys = Object.keys(expected).length;
      expect(timesLeft).toEqual(expected);
      expect(counts).toEqual({ keptKeys, expiredKeys: 2 - keptKeys, leasedKeys: 1 });
    }
  });

  test.each([
    ["a leader's clock was ahead", -500_000, -460_000, { voucher: 60_000 }],
    ["the saver's clock was behind", -500_000, 1_000, { voucher: 99_000, renewed: 29_000 }],
    ["the saver's clock was ahead", 500_000, 40_000, { voucher: 60_000 }],
    ['the restoring clock is behind both', -500_000, -600_000, { voucher: 100_000, renewed: 30_000 }],
  ])('measures the age of the backup when %s', (_name, saverOffsetMs, restorerOffsetMs, expected) => {
    const { timesLeft } = restore(source().store, savedMs + restorerOffsetMs, { saverMs: savedMs + saverOffsetMs });
    expect(timesLeft).toEqual(expected);
  });

  test('to a past revision brings back a key that was deleted later, with its deadline', () => {
    const { timesLeft } = restore(source().store, savedMs, { plan: { revision: 2 } });
    expect(timesLeft).toEqual({ voucher: 100_000, used: 70_000 });
  });

  test('keeps etcd leases of ten minutes or more as etcd leases, with their renewals', () => {
    const yearMs = 365 * 86_400_000;
    const bench = new Bench();
    bench.one({ kind: 'raiseFormat', level: 11 });
    const ttlsMs = { short: 599_000, idle: 600_000, renewed: 600_000, year: yearMs };
    for (const [at, [key, ttlMs]] of Object.entries(ttlsMs).entries())
      bench.runAll([{ kind: 'grantLease', leaseId: at + 1, ttlMs, shared: true }, attach(key, at + 1)]);
    bench.nowMs = savedMs;
    bench.run({ kind: 'keepLeases', leaseIds: [1, 3] });
    bench.write();
    const first = restore(bench.store, savedMs + 1_000);
    expect(first.timesLeft).toEqual({ idle: 579_000, renewed: 599_000, year: yearMs - 21_000 });
    expect([first.counts.leasedKeys, first.bench.machine.leaseCount('ttl')]).toEqual([1, 0]);
    expect(restore(first.bench.store, savedMs + 590_000).timesLeft).toEqual({
      renewed: 10_000,
      year: yearMs - 610_000,
    });
  });

  test('gives a store that can be transferred and restored again, and whose keys expire', () => {
    const { bench } = restore(source().store, savedMs + 1_000);
    const copy = new FakeStore();
    const limits = { recordsMax: 2, bytesMax: 1_000 };
    expect(runTransfer(copy, { source: bench.store, chunksMax: Infinity, limits })).toBe(true);
    expect(openMachine(copy).leaseCount('ttl')).toBe(2);
    expect(restore(copy, savedMs + 2_000).timesLeft).toEqual({ voucher: 98_000, renewed: 28_000 });
    bench.nowMs += 29_000;
    bench.one({ kind: 'expireLeases' });
    bench.write();
    bench.restart();
    expect(keysOf(bench.range())).toEqual(['voucher']);
  });
});

describe('the leases in a backup', () => {
  const { leaseTtlMsMax: ttlMs, longLeaseTtlMsMax: longMs } = kvLimits;
  const lease = { id: Number.MAX_SAFE_INTEGER, holdsTtlKeys: true, ttlMs, remainingMs: ttlMs };
  const long = { id: 7, holdsTtlKeys: false, ttlMs: longMs, remainingMs: longMs };
  const { ttlLeases = '' } = encodeLeases([{ ...lease, ttlMs: 1_000, remainingMs: 1_000 }]);

  test('hold the largest numbers', () => {
    expect([...decodeLeases(encodeLeases([lease, long])).values()]).toEqual([lease, long]);
  });

  test('have space for a TTL lease of 400 days', () => {
    const { longLeases = '' } = encodeLeases([{ id: 1, holdsTtlKeys: true, ttlMs: 34_560_000_000, remainingMs: 2 }]);
    expect(Buffer.from(longLeases, 'base64').toString('hex')).toBe(
      '00000000000001' + '00080befc000' + '000000000002' + '0100',
    );
  });

  test.each([
    ['ttlLeases', ttlLeases.repeat(kvLimits.leasesMax), 1],
    ['longLeases', encodeLeases([long]).longLeases?.repeat(70_000), 1],
    ['longLeases', encodeLeases([long, { ...lease, ttlMs: ttlMs + 1 }]).longLeases, 5],
    ['longLeases', encodeLeases([long]).longLeases?.repeat(kvLimits.leasesMax + kvLimits.reservedLeases), 5],
  ])(
    'fit into the header, which needs a new version only if it is large or has a long TTL lease: %s %#',
    (field, text, version) => {
      const full = { ...header, [field]: text };
      const bytes = Buffer.from(new BackupEncoder().encodePreamble(full));
      expect(bytes.readUInt32BE(8)).toBe(version);
      expect([...new BackupDecoder().push(bytes)]).toEqual([{ kind: 'header', header: full }]);
    },
  );

  test.each([
    ['truncated', { ttlLeases: ttlLeases.slice(4) }],
    ['not base64', { ttlLeases: `${ttlLeases}!` }],
    ['repeated', encodeLeases([lease, lease])],
    ['in both fields', encodeLeases([lease, { ...long, id: lease.id }])],
    ['without an id', encodeLeases([{ ...lease, id: 0 }])],
    ['longer than their TTL', encodeLeases([{ ...long, ttlMs: 1_000 }])],
  ])('are rejected if they are %s', (_name, encoded) => {
    expect(() => decodeLeases(encoded)).toThrow('the backup is corrupt');
  });
});
