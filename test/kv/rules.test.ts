// The registries: what each operation touches, which operations grow the store, and that every kind of
// command, table and record is registered.

import { describe, expect, it } from 'vitest';
import type { ClientOperation } from '../../src/kv/commands.js';
import { commandLevels, formatLevels, currentFormatSupport } from '../../src/kv/format-level.js';
import { leaderCommandRules, operationRules, findSingleKey, visitTouchedKeys } from '../../src/kv/operations/index.js';
import { findRecordKind, recordKinds } from '../../src/kv/record-kinds.js';
import { liveKey, sessionKey, tombstoneKey, versionKey } from '../../src/kv/records/schema.js';
import { orderedKinds, tableKinds } from '../../src/kv/tables/index.js';
import { Bench, closeSession, command, del, deleteRange, ifRevision, put } from './helpers.js';

function touchesOf(operation: ClientOperation): string[] {
  const touches: string[] = [];
  visitTouchedKeys(operation, {
    visitKey: (access, key) => touches.push(`${access} ${key}`),
    visitRange: (access, start, end) => touches.push(`${access} ${start}..${end ?? ''}`),
  });
  return touches;
}

describe('operations', () => {
  it.each<[ClientOperation, string[], string | undefined]>([
    [put('a', '1'), ['write a'], 'a'],
    [put('a', '1', ifRevision(3)), ['write a'], 'a'],
    [del('b', ifRevision(3)), ['write b'], 'b'],
    [deleteRange('a', 'c'), ['write a..c'], undefined],
    [deleteRange('', undefined), ['write ..'], undefined],
    [closeSession, [], undefined],
  ])('%j declares the keys that it writes', (operation, touches, soleKey) => {
    expect(touchesOf(operation)).toEqual(touches);
    expect(findSingleKey(operation)).toBe(soleKey);
  });

  it('write no key that they have not declared', () => {
    for (const operation of [put('b', '2'), del('b'), deleteRange('b', 'd'), closeSession]) {
      const bench = new Bench();
      bench.runAll(['a', 'b', 'c', 'd'].map((key) => put(key, '1')));
      const before = bench.machine.revision;
      bench.run(operation);
      const touched = new Set<string>();
      const names = ['a', 'b', 'c', 'd'];
      visitTouchedKeys(operation, {
        visitKey: (_access, key) => touched.add(key),
        visitRange: (_access, start, end) => {
          for (const name of names) if (name >= start && (end === undefined || name < end)) touched.add(name);
        },
      });
      const changed = names.filter((name) => {
        const record = bench.machine.get(name);
        return record === undefined || record.modRevision > before;
      });
      expect(changed).toEqual([...touched]);
    }
  });

  it('grow the store, cache their result and close their session as declared', () => {
    const deletes = { kind: 'transaction', compare: [], success: [del('a')], failure: [] } as ClientOperation;
    const puts = { ...deletes, failure: [deletes, put('a', '1')] } as ClientOperation;
    const compact = { kind: 'compact', revision: 1 } as const;
    const all = [put('a', '1'), del('a'), deleteRange('a', 'b'), closeSession, deletes, puts, compact];
    const output = all.map((one) => {
      const { growsStore, cachesResult: keepsOutcome, endsSession } = operationRules[one.kind];
      return [one.kind, growsStore(one), keepsOutcome, endsSession];
    });
    expect(output).toEqual([
      ['put', true, true, false],
      ['delete', false, true, false],
      ['deleteRange', false, true, false],
      ['closeSession', false, false, true],
      ['transaction', false, true, false],
      ['transaction', true, true, false],
      ['compact', false, true, false],
    ]);
  });

  it('and leader commands each have a supported format level', () => {
    const laterParts = [
      'putWithLease',
      'guard',
      'principal',
      'sessionSlot',
      'deadlinePages',
      'distinctKeys',
      'largeBulkDelete',
      'etcdOption',
      'slidingLogin',
      'forcedAccess',
      'renewalRights',
      'ttlLease',
      'ttlLeaseEviction',
      'sessionReserve',
      'fleetLogins',
      'shortCompares',
      'ttlLeaseRights',
      'sharedTtlLeases',
      'longTtl',
      'boundedIncrement',
    ];
    const kinds = [...Object.keys(operationRules), ...Object.keys(leaderCommandRules), ...laterParts];
    expect(Object.keys(commandLevels).sort()).toEqual(kinds.sort());
    expect(Math.max(...Object.values(commandLevels))).toBeLessThanOrEqual(formatLevels.max);
    expect(Math.min(...Object.values(commandLevels))).toBeGreaterThanOrEqual(1);
    expect(currentFormatSupport).toEqual({ formatLevelMax: formatLevels.max, commandLevels });
  });
});

describe('records', () => {
  it('map to exactly one kind by their key', () => {
    const keys = {
      live: liveKey(''),
      tombstone: tombstoneKey('x'),
      version: versionKey(1, 0),
      session: sessionKey('s'),
      revisionTime: 'R/x',
      lease: 'E/x',
      configuration: 'C/members',
      access: 'A/s',
      applied: 'M/applied',
      superseded: 'G/x',
      gcProgress: 'M/removal',
      size: 'M/size',
      staging: 'M/staging',
    };
    for (const [name, key] of Object.entries(keys)) {
      expect(findRecordKind(key)).toBe(recordKinds[name as keyof typeof keys]);
    }
    expect(Object.keys(keys).sort()).toEqual(Object.keys(recordKinds).sort());
    expect(findRecordKind('X/1')).toBeUndefined();
    expect(findRecordKind('M/applied2')).toBeUndefined();
  });

  it('in a store all have a kind, decode, and encode to the same bytes', () => {
    const bench = new Bench();
    bench.one(command(put('z', '1'), 1, { session: 'other', principal: 'ada' }));
    bench.runAll([put('a', '1'), put('b', '2'), del('a'), deleteRange('b', undefined), put('c', '3')]);
    bench.run({ kind: 'grantLease', leaseId: 7, ttlMs: 1_000 });
    bench.run({ kind: 'put', key: 'd', value: Buffer.from('4'), leaseId: 7 });
    const grant = { kind: 'grantLease', leaseId: 8, ttlMs: 1_000 } as const;
    bench.one(command(grant, 2, { session: 'other', principal: 'ada' }));
    bench.write();
    const seen = new Set<string>();
    for (const [key, value] of bench.store.records) {
      const kind = findRecordKind(key) ?? expect.fail(key);
      seen.add(kind.keyOrPrefix);
      expect(Buffer.compare(kind.encode(kind.decode(key, value)), value)).toBe(0);
      const flipped = Uint8Array.from(value);
      flipped[flipped.length - 1] = (flipped[flipped.length - 1] ?? 0) ^ 1;
      expect(() => kind.decode(key, flipped)).toThrow(/^store record /);
    }
    expect([...seen].sort()).toEqual(['E/', 'G/', 'L/', 'M/applied', 'M/size', 'R/', 'S/', 'T/', 'V/']);
    expect(() => recordKinds.version.decode('V/short', new Uint8Array(60))).toThrow(/is not a history record/);
  });

  it('of every table are among the kinds, and go into snapshots as tables', () => {
    const kinds: unknown[] = Object.values(recordKinds).filter(({ snapshotRole }) => snapshotRole === 'table');
    const records: unknown[] = orderedKinds(tableKinds).map(({ recordKind }) => recordKind);
    expect(new Set(records)).toEqual(new Set(kinds));
  });
});
