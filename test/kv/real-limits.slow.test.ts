// The limits of the session table and of a range delete, at their real sizes.

import { describe, expect, it } from 'vitest';
import { Hash64 } from '../../src/base/hash.js';
import { kvLimits, type Command } from '../../src/kv/commands.js';
import { SessionTable } from '../../src/kv/tables/sessions.js';
import { Bench, closeSession, command, del, deleteRange, put, sessionId } from './helpers.js';

const { sessionTtlMs } = kvLimits;

describe('a new session', () => {
  it('is rejected beyond 10,000 sessions, also after a restart', () => {
    const bench = new Bench();
    const open = (i: number): Command => command(put('a', ''), 1, { session: `s${i}` });
    bench.entry(...Array.from({ length: kvLimits.sessionsMax }, (_, i) => open(i)));
    const { revision } = bench.machine;
    expect(bench.one(open(10_000))).toEqual({ code: 'SESSION_LIMIT', revision, count: 0 });
    bench.write();
    bench.restart();
    expect(bench.machine.tableSize('sessions')).toBe(kvLimits.sessionsMax);
    expect(bench.one(open(10_000)).code).toBe('SESSION_LIMIT');
    expect(bench.one(command(put('a', ''), 2, { session: 's5' })).code).toBe('OK');
    bench.one(command(closeSession, 3, { session: 's5' }));
    expect(bench.one(open(10_000)).code).toBe('OK');
  });

  it('is rejected, like new results, when the table is full, until an acknowledgement frees space', () => {
    const table = new SessionTable();
    const stamp = (name: number, sequence: number, acknowledged = 0) => ({
      sessionId: sessionId(`t${name}`),
      createdClusterTimeMs: 0,
      sequence,
      acknowledgedThrough: acknowledged,
    });
    const result = { code: 'OK', revision: 1, count: 0 } as const;
    let name = 0;
    let sequence = 1;
    const fill = (nowMs: number): number => {
      for (let kept = 0; ; kept++) {
        const next = { ...stamp(name, sequence), createdClusterTimeMs: nowMs };
        const verdict = table.checkCommand(next, nowMs, false);
        if (verdict !== 'execute') return kept;
        const session = table.recordCommandArrival(next, nowMs, verdict);
        if (session !== undefined) table.cacheResult(session, sequence, result);
        sequence++;
        if (sequence > kvLimits.sessionWindow) [name, sequence] = [name + 1, 1];
      }
    };
    const openSmall = (nowMs: number): void => {
      const small = { ...stamp(5_000, 1), createdClusterTimeMs: nowMs };
      const session = table.recordCommandArrival(small, nowMs, 'execute');
      if (session !== undefined) table.cacheResult(session, 1, result);
    };
    openSmall(0);
    const kept = fill(0);
    expect(table.checkCommand(stamp(5_000, 2), 0, false)).toBe('execute');
    expect(kept * 96).toBeGreaterThan(kvLimits.sessionTableBytesMax * 0.99);
    expect(kept * 96).toBeLessThanOrEqual(kvLimits.sessionTableBytesMax);
    expect(table.checkCommand(stamp(9_999, 1), 0, false)).toBe('SESSION_LIMIT');
    expect(table.checkCommand(stamp(name, sequence), 0, false)).toBe('SESSION_LIMIT');
    expect(table.checkCommand(stamp(name, sequence), 0, true)).toBe('execute');
    table.recordCommandArrival(stamp(name, sequence, sequence - 1), 0, 'SESSION_LIMIT');
    expect(table.checkCommand(stamp(name, sequence), 0, false)).toBe('execute');
    table.expire(sessionTtlMs, new Hash64());
    expect(table.size).toBe(0);
    [name, sequence] = [0, 1];
    openSmall(sessionTtlMs);
    expect(fill(sessionTtlMs)).toBe(kept);
  });
});

describe('a range delete', () => {
  it('rejects more than 10,000 keys without an effect, in memory or in the store', () => {
    const bench = new Bench();
    const keys = Array.from({ length: kvLimits.commandKeysMax + 5 }, (_, i) => `k${String(i).padStart(6, '0')}`);
    bench.runAll(keys.map((key) => put(key, key)));
    const results: unknown[] = [];
    const attempt = (): void => {
      const { revision, contentHash } = bench.machine;
      results.push({ ...bench.run(deleteRange('', undefined)), revision: undefined });
      expect(bench.machine.revision).toBe(revision);
      expect(bench.machine.contentHash).toBe(contentHash);
    };
    attempt();
    bench.write();
    attempt();
    bench.runAll([del('k000000'), del('k000003'), put('k1', '')]);
    attempt();
    bench.write();
    attempt();
    const refused = { code: 'TOO_LARGE', revision: undefined, count: kvLimits.commandKeysMax + 1 };
    expect(results).toEqual([refused, refused, refused, refused]);
    bench.runAll(keys.slice(10, 14).map((key) => del(key)));
    expect(bench.run(deleteRange('', undefined))).toMatchObject({
      code: 'OK',
      count: kvLimits.commandKeysMax,
    });
    expect(bench.count()).toBe(0);
  });

  it('keeps fetching past stored keys that the memtables have deleted', () => {
    const bench = new Bench();
    const keys = Array.from({ length: 12_000 }, (_, i) => `k${String(i).padStart(6, '0')}`);
    bench.runAll(keys.map((key) => put(key, '')));
    bench.write();
    bench.runAll(keys.slice(0, 11_990).map((key) => del(key)));
    expect(bench.run(deleteRange('', undefined))).toMatchObject({ code: 'OK', count: 10 });
    expect(bench.machine.contentHash).toBe('0'.repeat(16));
  });

  it('rejects keys totalling more than 8 MiB', () => {
    const bench = new Bench();
    const keys = Array.from({ length: 2_049 }, (_, i) => String(i).padStart(kvLimits.keyBytesMax, '0'));
    bench.runAll(keys.map((key) => put(key, '')));
    expect(bench.run(deleteRange('', undefined))).toMatchObject({ code: 'TOO_LARGE', count: 2_049 });
    bench.run(del(keys[5] ?? ''));
    expect(bench.run(deleteRange('', undefined))).toMatchObject({ code: 'OK', count: 2_048 });
  });
});
