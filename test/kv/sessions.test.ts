// Exactly-once writes: how a session handles repeated, late, early and forged sequences, and when it expires.

import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { kvLimits, type Command } from '../../src/kv/commands.js';
import { Hash64 } from '../../src/base/hash.js';
import { sessionKey } from '../../src/kv/records/schema.js';
import { sessionRecord, SessionTable, type Session } from '../../src/kv/tables/sessions.js';
import { iterations } from '../iterations.js';
import { Bench, closeSession, command, del, expireTables, ifRevision, put, sessionId, text } from './helpers.js';

const sessionTtlMs = kvLimits.sessionTtlMs;

describe('sequences', () => {
  it('returns the first result for a retry and does not execute it again', () => {
    const bench = new Bench();
    const first = bench.one(command(put('a', '1'), 1));
    bench.one(command(put('a', '2'), 2));
    expect(bench.one(command(put('a', '1'), 1))).toEqual(first);
    expect(text(bench.machine.get('a'))).toBe('2');
    expect(bench.machine.revision).toBe(2);
  });

  it('caches conflicts as results too', () => {
    const bench = new Bench();
    const refused = bench.one(command(put('a', '1', ifRevision(9)), 1));
    expect(refused).toEqual({ code: 'CONFLICT', revision: 0, count: 0 });
    for (let i = 0; i < 9; i++) bench.run(put('a', 'x'));
    expect(bench.one(command(put('a', '1', ifRevision(9)), 1))).toEqual(refused);
  });

  it('executes commands that arrive out of order', () => {
    const bench = new Bench();
    const results = bench.entry(
      command(put('a', '1'), 1),
      command(put('c', '3'), 3),
      command(put('b', '2'), 2),
      command(put('c', '3'), 3),
    );
    expect(results.map((result) => result.revision)).toEqual([1, 2, 3, 2]);
  });

  it('returns STALE at or below acknowledgedThrough, which never decreases', () => {
    const bench = new Bench();
    bench.one(command(put('a', '1'), 1));
    bench.one(command(put('a', '2'), 2));
    bench.one(command(put('a', '3'), 3, { acknowledged: 2 }));
    bench.one(command(put('a', '4'), 4, { acknowledged: 0 }));
    for (const sequence of [-1, 0, 1, 2]) {
      const result = bench.one(command(del('a'), sequence));
      expect(result).toEqual({ code: 'STALE', revision: 4, count: 0 });
    }
    expect(bench.one(command(put('a', '3'), 3)).revision).toBe(3);
  });

  it('ignores an acknowledgement of the command itself or of later ones', () => {
    const bench = new Bench();
    bench.one(command(put('a', '1'), 1, { acknowledged: 999 }));
    expect(bench.one(command(put('a', '1'), 1, { acknowledged: 999 }))).toMatchObject({
      code: 'OK',
      revision: 1,
    });
    bench.one(command(put('a', '2'), 2, { acknowledged: 5 }));
    expect(bench.one(command(put('a', '2'), 2))).toMatchObject({ code: 'OK', revision: 2 });
    expect(bench.one(command(put('a', '3'), 3))).toMatchObject({ code: 'OK', revision: 3 });
  });

  it('rejects sequences beyond the window without caching the rejection', () => {
    const bench = new Bench();
    bench.one(command(put('a', '1'), 1));
    const beyond = command(put('a', 'x'), kvLimits.sessionWindow + 1);
    expect(bench.one(beyond)).toEqual({ code: 'SESSION_LIMIT', revision: 1, count: 0 });
    expect(bench.one(command(put('a', 'y'), kvLimits.sessionWindow)).code).toBe('OK');
    bench.one(command(put('a', '2'), 2, { acknowledged: 1 }));
    expect(bench.one(beyond).code).toBe('OK');
    const jump = command(put('a', 'z'), 1_000_000, { acknowledged: 999_999 });
    expect(bench.one(jump).code).toBe('OK');
    expect(bench.one(command(put('a', 'late'), 3)).code).toBe('STALE');
  });

  it('never executes or stores a session header with unencodable numbers', () => {
    const bench = new Bench();
    bench.one(command(put('a', '1'), 1));
    const bad = [1.5, NaN, Infinity, 2 ** 53];
    for (const number of bad) {
      const stale = { code: 'STALE', revision: 1, count: 0 };
      expect(bench.one(command(put('a', 'x'), number))).toEqual(stale);
      expect(bench.one(command(put('a', 'x'), 2, { acknowledged: number }))).toEqual(stale);
      expect(bench.one(command(put('a', 'x'), 1, { session: 'new', created: number }))).toEqual(stale);
    }
    expect(bench.one(command(put('a', 'x'), 1, { session: 'new', created: -1 })).code).toBe('STALE');
    expect(bench.machine.tableSize('sessions')).toBe(1);
    expect(bench.one(command(put('a', '1'), 1))).toMatchObject({ code: 'OK', revision: 1 });
    expect(bench.one(command(put('a', '2'), 2))).toMatchObject({ code: 'OK', revision: 2 });
  });

  it('has one effect per command in a storm of retries over restarts', async () => {
    const storm = fc.array(fc.record({ sequence: fc.integer({ min: 1, max: 8 }), write: fc.boolean() }), {
      minLength: 30,
      maxLength: 60,
    });
    await fc.assert(
      fc.property(storm, (retries) => {
        const bench = new Bench();
        bench.one(command(put('k1', ''), 1));
        for (const { sequence, write } of retries) {
          bench.one(command(put(`k${sequence}`, ''), sequence));
          if (write) bench.write();
          if (write) bench.restart();
        }
        for (const { key, version } of bench.range().records) expect([key, version]).toEqual([key, 1]);
        expect(bench.machine.revision).toBe(new Set([1, ...retries.map((retry) => retry.sequence)]).size);
      }),
      { numRuns: iterations(40) },
    );
  });
});

describe('opening', () => {
  it('requires sequence 1', () => {
    const bench = new Bench();
    expect(bench.one(command(put('a', '1'), 2))).toEqual({ code: 'SESSION_EXPIRED', revision: 0, count: 0 });
    expect(bench.machine.tableSize('sessions')).toBe(0);
    expect(bench.one(command(put('a', '1'), 1)).code).toBe('OK');
    expect(bench.machine.tableSize('sessions')).toBe(1);
  });

  it('rejects an id as old as the session TTL, or too far in the future', () => {
    const bench = new Bench();
    bench.nowMs = 100_000;
    const open = (name: string, created: number): string =>
      bench.one(command(put('a', '1'), 1, { session: name, created })).code;
    expect(open('old', 100_000 - sessionTtlMs)).toBe('SESSION_EXPIRED');
    expect(open('young', 100_001 - sessionTtlMs)).toBe('OK');
    expect(open('ahead', 100_000 + kvLimits.sessionAheadMsMax)).toBe('OK');
    expect(open('far ahead', 100_001 + kvLimits.sessionAheadMsMax)).toBe('SESSION_EXPIRED');
  });

  it('never executes a late copy of sequence 1, whenever it comes', async () => {
    const created = fc.constantFrom(0, 10, 30_000, 90_000);
    const steps = fc.array(fc.tuple(fc.integer({ min: 0, max: 40_000 }), fc.nat(3)), { maxLength: 40 });
    await fc.assert(
      fc.property(created, steps, (createdMs, moves) => {
        const bench = new Bench();
        const first: Command = command(put('a', '1'), 1, { created: createdMs });
        bench.one(first);
        for (const [stepMs, kind] of moves) {
          // Steps of exactly the TTL test the boundary.
          bench.nowMs += stepMs > 39_000 ? sessionTtlMs : stepMs;
          if (kind === 0) bench.one(command(closeSession, 2, { created: createdMs }));
          else if (kind === 1) bench.entry(expireTables, first);
          else bench.one(first);
        }
        expect(bench.machine.get('a')?.version).toBe(1);
      }),
      { numRuns: iterations(200) },
    );
  });
});

describe('ending', () => {
  it('happens at the entry’s cluster time, one TTL after the last command', () => {
    const bench = new Bench();
    bench.one(command(put('a', '1'), 1));
    bench.nowMs = 50_000;
    bench.one(command(put('a', '1'), 1));
    expect(bench.machine.nextDeadlineMs).toBeLessThanOrEqual(50_000 + sessionTtlMs);
    bench.nowMs = 50_000 + sessionTtlMs - 1;
    bench.one(expireTables);
    expect(bench.machine.tableSize('sessions')).toBe(1);
    expect(bench.machine.nextDeadlineMs).toBe(50_000 + sessionTtlMs);
    bench.nowMs = 50_000 + sessionTtlMs;
    bench.one(expireTables);
    expect(bench.machine.tableSize('sessions')).toBe(0);
    expect(bench.machine.nextDeadlineMs).toBeUndefined();
    expect(bench.one(command(put('a', '2'), 2)).code).toBe('SESSION_EXPIRED');
    expect(bench.machine.revision).toBe(1);
  });

  it('does not happen without the expiry command, however late', () => {
    const bench = new Bench();
    bench.one(command(put('a', '1'), 1));
    bench.nowMs = 10 * sessionTtlMs;
    expect(bench.one(command(put('a', '2'), 2)).code).toBe('OK');
  });

  it('is delayed for a session created ahead of cluster time', () => {
    const bench = new Bench();
    const late = command(put('a', '1'), 1, { created: 40_000 });
    bench.one(late);
    bench.nowMs = sessionTtlMs;
    expect(bench.entry(expireTables, late)[1]).toMatchObject({ code: 'OK', revision: 1 });
    bench.nowMs = 3 * sessionTtlMs;
    expect(bench.entry(expireTables, late)[1]?.code).toBe('SESSION_EXPIRED');
    expect(bench.machine.revision).toBe(1);
  });

  it('by closing rejects all commands still in flight', () => {
    const bench = new Bench();
    bench.one(command(put('a', '1'), 1));
    expect(bench.one(command(closeSession, 3))).toEqual({ code: 'OK', revision: 1, count: 0 });
    expect(bench.machine.tableSize('sessions')).toBe(0);
    bench.write();
    bench.restart();
    for (const sequence of [1, 2, 3, 4]) {
      expect(bench.one(command(put('a', 'x'), sequence)).code).toBe('SESSION_EXPIRED');
    }
    expect(bench.machine.nextDeadlineMs).toBe(sessionTtlMs);
    bench.nowMs = sessionTtlMs;
    bench.one(expireTables);
    bench.write();
    expect([...bench.store.records.keys()].filter((key) => key.startsWith('S/'))).toEqual([]);
    expect(bench.one(command(put('a', 'x'), 1)).code).toBe('SESSION_EXPIRED');
  });

  it('by closing removes an old session at once', () => {
    const bench = new Bench();
    bench.one(command(put('a', '1'), 1));
    bench.nowMs = sessionTtlMs;
    bench.one(command(closeSession, 2));
    expect(bench.machine.nextDeadlineMs).toBeUndefined();
    expect(bench.one(command(put('a', 'x'), 1)).code).toBe('SESSION_EXPIRED');
  });
});

describe('session records', () => {
  it('survive a restart with all cached results', () => {
    const bench = new Bench();
    bench.nowMs = 77;
    bench.entry(command(put('a', '1'), 1), command(put('a', '3', ifRevision(5)), 3), command(del('a'), 4_096));
    bench.entry(command(put('a', '9'), 9, { acknowledged: 2 }));
    bench.write();
    const before = bench.machine.nextDeadlineMs;
    bench.restart();
    expect(bench.machine.nextDeadlineMs).toBe(before);
    expect(bench.one(command(put('a', 'x'), 2)).code).toBe('STALE');
    expect(bench.one(command(put('a', 'x'), 3))).toEqual({ code: 'CONFLICT', revision: 1, count: 0 });
    expect(bench.one(command(put('a', 'x'), 4_096))).toEqual({ code: 'OK', revision: 2, count: 1 });
    expect(bench.machine.revision).toBe(3);
  });

  it('expire with the same effects in any order of the table, which a restart changes', () => {
    const effectsOf = (...names: string[]): Hash64 => {
      const [table, effects] = [new SessionTable(), new Hash64()];
      for (const name of names) {
        const stamp = { sessionId: sessionId(name), createdClusterTimeMs: 0, sequence: 1, acknowledgedThrough: 0 };
        table.recordCommandArrival(stamp, 0, 'execute');
      }
      table.expire(2 * sessionTtlMs, effects);
      return effects;
    };
    expect(effectsOf('b', 'a')).toEqual(effectsOf('a', 'b'));
    expect(effectsOf('a', 'c')).not.toEqual(effectsOf('a', 'b'));
  });

  it('are rejected when corrupt', () => {
    const table = new SessionTable();
    const id = sessionId('x');
    const stamp = { sessionId: id, createdClusterTimeMs: 0, sequence: 1, acknowledgedThrough: 0 };
    const session = table.recordCommandArrival(stamp, 0, 'execute');
    if (session === undefined) throw new Error('not opened');
    table.cacheResult(session, 1, { code: 'OK', revision: 1, count: 0 });
    const record = sessionRecord.encode(session);
    const decode = (bytes: Uint8Array): Session => sessionRecord.decode(sessionKey(id), bytes);
    expect(decode(record)).toEqual(session);
    expect(() => decode(record.subarray(1))).toThrow(/outcomes/);
    expect(() => decode(record.subarray(0, 20))).toThrow(/20 bytes/);
    const unknown = new Uint8Array(record);
    unknown[31] = 9;
    expect(() => decode(unknown)).toThrow(/unknown write outcome/);
  });
});
