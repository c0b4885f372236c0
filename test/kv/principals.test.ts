// Ownership of sessions and leases. A non-owner's commands leave no trace and reveal nothing, and all
// replicas agree, however they got their records.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { Hash64 } from '../../src/base/hash.js';
import { kvLimits, type ClientOperation, type Command, type CommandResult } from '../../src/kv/commands.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import { sessionKey } from '../../src/kv/records/schema.js';
import { leaseRecord } from '../../src/kv/tables/leases.js';
import { sessionRecord, SessionTable, type Session } from '../../src/kv/tables/sessions.js';
import { iterations } from '../iterations.js';
import { FakeStore } from './fake-store.js';
import { Bench, bytes, closeSession, command, expireTables, machineOf, put, sessionId, text } from './helpers.js';
import { runTransfer } from './snapshot-source.js';

const ada = 'kvorum://shop/user/ada';
const bob = 'kvorum://shop/user/bob';
const sessionTtlMs = kvLimits.sessionTtlMs;

/** Principals other than ada. */
const nonOwners = [undefined, bob, `${ada}a`, 'kvorum://shop/user/ad'] as const;

/** A write in one session by a principal; `undefined` is anonymous. */
const by = (
  principal: string | undefined,
  operation: ClientOperation,
  sequence: number,
  stamp: { readonly session?: string; readonly acknowledged?: number } = {},
): Command => command(operation, sequence, { ...stamp, ...(principal === undefined ? {} : { principal }) });

/** The state of a bench, without its log position. */
function traceOf(bench: Bench): unknown {
  bench.write();
  const records = [...bench.store.records].filter(([key]) => key !== 'M/applied' && !key.startsWith('G/'));
  const { revision, contentHash } = bench.machine;
  return { records: new Map(records), revision, contentHash };
}

const grant = (leaseId: number): ClientOperation => ({ kind: 'grantLease', leaseId, ttlMs: 5_000 });
const keep = (...leaseIds: number[]): ClientOperation => ({ kind: 'keepLeases', leaseIds });
const revoke = (leaseId: number): ClientOperation => ({ kind: 'revokeLease', leaseId });
const putUnder = (leaseId: number, key: string): ClientOperation => ({
  kind: 'put',
  key,
  value: bytes('x'),
  leaseId,
});
const transaction = (...success: Extract<ClientOperation, { kind: 'transaction' }>['success']) =>
  ({ kind: 'transaction', compare: [], success, failure: [] }) as const;

const denied = (revision: number): CommandResult => ({ code: 'DENIED', revision, count: 0 });

describe('a session', () => {
  const opened = (): Bench => {
    const bench = new Bench();
    bench.one(by(ada, put('a', '1'), 1));
    bench.one(by(ada, put('a', '2'), 2));
    return bench;
  };

  it.each(nonOwners)('owned by ada cannot be used by %s', (nonOwner) => {
    const bench = opened();
    const before = traceOf(bench);
    bench.nowMs = 1_000;
    // A retry, the next sequence, an acknowledgement of results that ada may still need, and a close.
    expect(bench.one(by(nonOwner, put('a', '1'), 1))).toEqual(denied(2));
    expect(bench.one(by(nonOwner, put('a', 'x'), 3))).toEqual(denied(2));
    expect(bench.one(by(nonOwner, put('a', 'x'), 9, { acknowledged: 8 }))).toEqual(denied(2));
    expect(bench.one(by(nonOwner, closeSession, 4))).toEqual(denied(2));
    expect(traceOf(bench)).toEqual(before);
    expect(bench.one(by(ada, put('a', '1'), 1))).toEqual({ code: 'OK', revision: 1, count: 0 });
    expect(bench.one(by(ada, put('a', '3'), 3))).toEqual({ code: 'OK', revision: 3, count: 0 });
  });

  it('is not refreshed by a non-owner, and does not reveal to one that it is closed', () => {
    const bench = opened();
    bench.nowMs = sessionTtlMs - 1;
    bench.one(by(bob, put('a', 'x'), 3));
    bench.nowMs = sessionTtlMs;
    bench.one(expireTables);
    expect(bench.machine.tableSize('sessions')).toBe(0);
    expect(bench.one(by(bob, put('a', 'x'), 3)).code).toBe('SESSION_EXPIRED');
    const closed = opened();
    closed.one(by(ada, closeSession, 3));
    expect(closed.one(by(bob, put('a', 'x'), 4)).code).toBe('DENIED');
    expect(closed.one(by(ada, put('a', 'x'), 4)).code).toBe('SESSION_EXPIRED');
  });

  it('opened anonymously is open to all principals', () => {
    const bench = new Bench();
    bench.one(by(undefined, put('a', '1'), 1));
    expect(bench.one(by(ada, put('a', '2'), 2)).code).toBe('OK');
    expect(bench.one(by(bob, put('a', '1'), 1))).toMatchObject({ code: 'OK', revision: 1 });
    expect(bench.one(by(undefined, put('a', '3'), 3)).code).toBe('OK');
  });

  it('keeps its owner after a restart', () => {
    const bench = opened();
    bench.write();
    bench.restart();
    expect(bench.one(by(bob, put('a', '1'), 1))).toEqual(denied(2));
    expect(bench.one(by(ada, put('a', '1'), 1)).code).toBe('OK');
  });

  it('with a different owner gives a different state hash', () => {
    const hashes = [undefined, ada, bob].map((principal) => {
      const bench = new Bench();
      bench.one(by(principal, put('a', '1'), 1));
      const { stateHash } = bench.machine;
      bench.write();
      return [stateHash, Buffer.from(bench.store.records.get('M/applied') ?? []).toString('hex')];
    });
    expect(new Set(hashes.flat()).size).toBe(6);
  });

  it('counts its owner against the table limit, and frees those bytes when it ends', () => {
    const table = new SessionTable();
    const owner = 'u'.repeat(kvLimits.principalBytesMax);
    const enter = (sessionId: string, nowMs: number, principal?: string): Session | undefined => {
      const stamp = { sessionId, createdClusterTimeMs: nowMs, sequence: 1, acknowledgedThrough: 0 };
      const verdict = table.checkCommand(stamp, nowMs, false, principal);
      return verdict === 'execute' ? table.recordCommandArrival(stamp, nowMs, verdict, principal) : undefined;
    };
    const capacityBytes = 100_000;
    const fill = (nowMs: number): number => {
      const first = enter('first', nowMs) ?? expect.unreachable('no room');
      const path = 'x'.repeat(kvLimits.sessionTableBytesMax - capacityBytes - 256 - 96 - 1);
      table.cacheResult(first, 1, { code: 'OK', revision: 1, count: 0, path });
      let opened = 0;
      while (enter(String(opened), nowMs, owner) !== undefined) opened++;
      return opened;
    };
    const places = Math.floor((capacityBytes - 96) / (256 + 1 + owner.length));
    expect(fill(0)).toBe(places);
    table.expire(sessionTtlMs, new Hash64());
    expect(fill(sessionTtlMs)).toBe(places);
  });

  it('is corrupt if the owner in its record is incomplete', () => {
    const table = new SessionTable();
    const id = sessionId('x');
    const stamp = { sessionId: id, createdClusterTimeMs: 0, sequence: 1, acknowledgedThrough: 0 };
    const session = table.recordCommandArrival(stamp, 0, 'execute', ada);
    if (session === undefined) throw new Error('not opened');
    table.cacheResult(session, 1, { code: 'DENIED', revision: 1, count: 2, path: '\x01\x00' });
    table.addSessionToStateHash(session, 1, new Hash64());
    const record = sessionRecord.encode(session);
    expect(table.flushBytes).toBe(record.length);
    const decode = (bytes: Uint8Array): unknown => sessionRecord.decode(sessionKey(id), bytes);
    expect(decode(record)).toEqual({ ...session, isDirty: false });
    for (let length = 0; length < record.length; length++) {
      expect(() => decode(record.subarray(0, length)), `${length}`).toThrow(/^store record /);
    }
    for (const length of [0, kvLimits.principalBytesMax + 1]) {
      const lying = Uint8Array.from(record);
      lying[29] = length;
      expect(() => decode(lying)).toThrow(/has an invalid owner at byte 29/);
    }
  });
});

describe('a lease', () => {
  /** Ada owns lease 1 with the key `a`. Lease 2 has no owner. */
  const granted = (): Bench => {
    const bench = new Bench();
    bench.one(by(ada, grant(1), 1));
    bench.one(by(ada, putUnder(1, 'a'), 2));
    bench.run(grant(2));
    return bench;
  };
  const other = { session: 'other' };

  it.each(nonOwners)('owned by ada cannot be used by %s', (nonOwner) => {
    const bench = granted();
    // The non-owner has its own session, which caches the results.
    bench.one(by(nonOwner, put('b', '1'), 1, other));
    const leases = (): unknown => structuredClone(bench.machine.leasesAfter(0, 9));
    const before = leases();
    bench.nowMs = 1_000;
    expect(bench.one(by(nonOwner, keep(1), 2, other))).toEqual({ code: 'OK', revision: 2, count: 0 });
    expect(bench.one(by(nonOwner, revoke(1), 3, other))).toEqual(denied(2));
    expect(bench.one(by(nonOwner, putUnder(1, 'a'), 4, other))).toEqual(denied(2));
    expect(bench.one(by(nonOwner, putUnder(1, 'c'), 5, other))).toEqual(denied(2));
    expect(leases()).toEqual(before);
    expect(text(bench.machine.get('a'))).toBe('x');
    // A retry gets the same result, whatever has happened to the lease since.
    bench.one(by(ada, revoke(1), 3));
    expect(bench.one(by(nonOwner, revoke(1), 3, other))).toEqual(denied(2));
    expect(bench.one(by(nonOwner, revoke(1), 6, other)).code).toBe('LEASE_NOT_FOUND');
  });

  it('accepts keys only from its owner’s transactions, and others are rejected as a whole', () => {
    const bench = granted();
    const steps = transaction(put('b', '1') as never, putUnder(2, 'c') as never, putUnder(1, 'd') as never);
    const rejection = { code: 'DENIED', revision: 1, count: 2, path: '\x01' };
    expect(bench.one(by(bob, steps, 1, other))).toEqual(rejection);
    const stamped = { kind: 'putStamped', prefix: 's/', value: bytes('1'), leaseId: 1 } as const;
    expect(bench.one(by(bob, transaction(stamped), 2, other))).toEqual({ ...rejection, count: 0 });
    expect(bench.machine.revision).toBe(1);
    expect(bench.one(by(bob, steps, 1, other))).toEqual(rejection);
    expect(bench.one(by(ada, steps, 3))).toMatchObject({ code: 'OK', count: 3 });
  });

  it('keeps a key that a non-owner increments, and loses one that a non-owner overwrites', () => {
    const bench = new Bench();
    bench.one(by(ada, grant(1), 1));
    bench.one(by(ada, { kind: 'put', key: 'n', value: bytes('1'), leaseId: 1 }, 2));
    const increment = { kind: 'mutate', key: 'n', how: 'increment', operand: bytes('1') } as const;
    expect(bench.one(by(bob, transaction(increment), 1, other)).code).toBe('OK');
    expect(bench.machine.get('n')?.leaseId).toBe(1);
    expect(bench.one(by(bob, put('n', '0'), 2, other)).code).toBe('OK');
    expect(bench.machine.get('n')?.leaseId).toBe(0);
  });

  it('without an owner is open to all principals', () => {
    const bench = granted();
    expect(bench.one(by(bob, keep(1, 2), 1, other)).count).toBe(1);
    expect(bench.one(by(bob, putUnder(2, 'b'), 2, other)).code).toBe('OK');
    expect(bench.one(by(ada, keep(1, 2), 3)).count).toBe(2);
    expect(bench.one(by(bob, revoke(2), 3, other))).toMatchObject({ code: 'OK', count: 1 });
  });

  it('keeps its owner after a restart, and the owner affects the state hash', () => {
    const bench = granted();
    bench.write();
    bench.restart();
    expect(bench.one(by(bob, revoke(1), 1, other)).code).toBe('DENIED');
    expect(bench.one(by(ada, revoke(1), 3))).toMatchObject({ code: 'OK', count: 1 });
    const hashes = [undefined, ada, bob].map((principal) => {
      const own = new Bench();
      own.one(by(undefined, put('a', '1'), 1));
      own.one(by(principal, grant(1), 2));
      return own.machine.stateHash;
    });
    expect(new Set(hashes).size).toBe(3);
  });

  it('is corrupt if the owner in its record is incomplete', () => {
    const bench = granted();
    bench.write();
    const leases = [...bench.store.records].filter(([key]) => key.startsWith('E/') && key.length === 10);
    expect(leases.map(([, record]) => record.length)).toEqual([20 + 1 + ada.length, 20]);
    const [key, record] = leases[0] ?? expect.unreachable('no lease');
    expect(leaseRecord.decode(key, record)).toEqual({
      kind: 'lease',
      ttlMs: 5_000,
      deadlineMs: 5_000,
      owner: ada,
    });
    for (let length = 0; length < record.length; length++) {
      expect(() => leaseRecord.decode(key, record.subarray(0, length)), `${length}`).toThrow(/^store record /);
    }
  });
});

describe('non-owners', () => {
  it('do not affect other principals, whatever they send and whenever flushes happen', async () => {
    const operationOf = fc.constantFrom<ClientOperation>(
      put('a', '1'),
      grant(1),
      keep(1),
      revoke(1),
      putUnder(1, 'b'),
      closeSession,
      transaction(putUnder(1, 'c') as never),
    );
    const writeOf = fc.record({
      isOutsider: fc.boolean(),
      operation: operationOf,
      sequence: fc.integer({ min: 1, max: 9 }),
      acknowledged: fc.nat(9),
      stepMs: fc.constantFrom(0, 900, 4_000),
      restarts: fc.boolean(),
    });
    let refused = 0;
    await fc.assert(
      fc.property(fc.array(writeOf, { minLength: 5, maxLength: 40 }), (writes) => {
        const [alone, disturbed] = [new Bench(), new Bench()];
        for (const bench of [alone, disturbed]) bench.one(by(ada, put('a', '0'), 1));
        for (const { isOutsider: isUnknown, operation, sequence, acknowledged, stepMs, restarts } of writes) {
          for (const bench of [alone, disturbed]) bench.nowMs += stepMs;
          if (isUnknown) {
            expect(disturbed.one(by(bob, operation, sequence, { acknowledged })).code).toBe('DENIED');
            refused++;
          } else {
            const own = by(ada, operation, sequence, { acknowledged });
            expect(disturbed.one(own)).toEqual(alone.one(own));
          }
          if (!restarts) continue;
          disturbed.write();
          disturbed.restart();
        }
        expect(traceOf(disturbed)).toEqual(traceOf(alone));
      }),
      { numRuns: iterations(300) },
    );
    expect(refused).toBeGreaterThan(iterations(1_000));
  });
});

it('sessions and leases keep their owners through a snapshot', () => {
  const bench = new Bench();
  bench.entry(by(ada, put('a', '1'), 1), by(ada, grant(1), 2), by(ada, putUnder(1, 'b'), 3));
  bench.write();
  const { stateHash } = bench.machine;
  const staging = new FakeStore();
  const limits = { bytesMax: 1_000_000, recordsMax: 1_000 };
  expect(runTransfer(staging, { source: bench.store, chunksMax: Infinity, limits })).toBe(true);
  bench.store = staging;
  bench.restart();
  expect(bench.machine.stateHash).toBe(stateHash);
  expect(bench.one(by(bob, put('a', '1'), 1))).toEqual(denied(2));
  expect(bench.one(by(bob, revoke(1), 1, { session: 'other' }))).toEqual(denied(2));
  expect(bench.one(by(ada, revoke(1), 4))).toMatchObject({ code: 'OK', count: 1 });
});

describe('a state below the level of principals', () => {
  it('ignores the principals in commands', () => {
    const entries = (principals: readonly (string | undefined)[]): Command[] => [
      by(principals[0], grant(1), 1),
      by(principals[1], putUnder(1, 'a'), 2),
      by(principals[2], put('b', '1'), 1, { session: 'other' }),
      by(principals[1], revoke(1), 3),
    ];
    const states = [
      [undefined, undefined, undefined],
      [ada, bob, ada],
    ].map((principals) => {
      const store = new FakeStore();
      const machine = machineOf(store);
      machine.load((error) => expect(error).toBeUndefined());
      store.drain();
      const formatLevel = currentFormatSupport.commandLevels.principal - 1;
      machine.applyEntry({ index: 1, term: 1, times: undefined, commands: [], formatLevel });
      const times = { clusterTimeMs: 1, wallTimeMs: 1 };
      const step = machine.applyEntry({ index: 2, term: 1, times, commands: entries(principals) });
      const codes = step.kind === 'done' ? step.results.map(({ code }) => code) : [];
      expect(codes).toEqual(['OK', 'OK', 'OK', 'OK']);
      store.writeBatch(machine.freeze() ?? [], () => machine.onFlushCompleted());
      store.drain();
      return { hash: machine.stateHash, records: store.records };
    });
    expect(states[1]).toEqual(states[0]);
  });
});
