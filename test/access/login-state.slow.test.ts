// The rules of format levels 10 and 13 in the state machine: sliding logins, the limits on logins, and the right to renew a lease.

import { expect, test } from 'vitest';
import { accessLimits, type Token } from '../../src/kv/access/model.js';
import type { Command } from '../../src/kv/commands.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import type { AccessTable } from '../../src/kv/tables/access.js';
import { tableUsageWarnings } from '../../src/server/resources/table-usage.js';
import { decodeCommand, encodeCommand } from '../../src/wire/commands/command-codec.js';
import { checkEntryPayload } from '../../src/wire/commands/entry-check.js';
import { encodeEntryPayload } from '../../src/wire/commands/entry-codec.js';
import { bytes, command } from '../kv/helpers.js';
import { AccessBench, readRole, tokenOf, userWith } from './bench.js';

const passwordHash = 'p'.repeat(accessLimits.passwordHashBytes);
const idOf = (number: number): string => tokenOf('ada', number).id;
const extend = (number: number, expiresMs: number) => ({ kind: 'extendLogin', id: idOf(number), expiresMs }) as const;
const login = (number: number, fields: Partial<Token> = { isSliding: true }): Command => ({
  kind: 'login',
  token: tokenOf('ada', number, { isLogin: true, expiresMs: 1_000_000 + number, ...fields }),
  passwordHash,
});

function benchAt(level?: number): AccessBench {
  const bench = new AccessBench(level);
  bench.change(readRole('r', 'a', true), userWith('ada', 'r'), userWith('bob'), { kind: 'enable' });
  bench.change({ kind: 'setPassword', name: 'ada', passwordHash });
  return bench;
}

test('an extension moves only a sliding login that exists, only forward, and survives a restart', () => {
  const bench = benchAt();
  bench.entry(login(1), login(2, {}), login(3), login(4), login(5));
  bench.change({ kind: 'revokeToken', id: idOf(3) });
  const { state } = bench.machine.access;
  const changes = [extend(1, 2_000_000), extend(2, 2_000_000), extend(3, 2_000_000), extend(4, 5), extend(5, 2 ** 50)];
  expect(bench.change(...changes)).toBe('OK');
  bench.write();
  bench.restart();
  const expiries = [1, 2, 3, 4, 5].map((number) => bench.machine.access.tokens.get(idOf(number))?.expiresMs);
  expect(expiries.slice(0, 4)).toEqual([2_000_000, 1_000_002, undefined, 1_000_004]);
  expect(expiries[4]).toBeLessThan(3 * accessLimits.loginTtlMs);
  expect([bench.machine.access.state, bench.machine.access.tokens.get(idOf(1))?.isSliding]).toEqual([state, true]);
});

test('sliding logins have their own limit, at which the least recently used one ends', () => {
  const bench = benchAt();
  const access = bench.machine.access as AccessTable;
  bench.entry(login(0, {}));
  // Logging in this often would take seconds.
  for (let number = 1; number <= accessLimits.userFleetLoginsMax; number++) {
    const { token } = login(number) as Extract<Command, { kind: 'login' }>;
    access.put({ kind: 'token', token });
  }
  bench.change(extend(1, 2_000_000));
  bench.one(login(20_000));
  expect([0, 1, 2, 3, 20_000].map((number) => access.tokens.has(idOf(number)))).toEqual([
    true,
    true,
    false,
    true,
    true,
  ]);
});

/** Stores native logins directly, because logging in this often would take seconds. */
function addLogins(bench: AccessBench, user: string, first: number, count: number, expiresMs = 1_000_000): void {
  for (let number = first; number < first + count; number++) {
    const token = tokenOf(user, number, { isLogin: true, expiresMs });
    (bench.machine.access as AccessTable).put({ kind: 'token', token });
  }
}

test.each([
  [12, 1_000],
  [13, 10_000],
])('at format level %i, a user keeps %i native logins, with a warning from 80%% until they expire', (level, limit) => {
  const bench = benchAt(level);
  addLogins(bench, 'ada', 1, 0.8 * limit - 1);
  expect(tableUsageWarnings(bench.machine, 0)).toEqual([]);
  bench.one(login(20_000, {}));
  expect(tableUsageWarnings(bench.machine, 0).join()).toContain(
    `${0.8 * limit} of the ${limit} logins that the user ada`,
  );
  expect(tableUsageWarnings(bench.machine, 1_000_000)).toEqual([]);
  addLogins(bench, 'ada', limit, 0.2 * limit - 1);
  const { tokens } = bench.machine.access;
  bench.one(login(20_001, {}));
  expect([tokens.size, tokens.has(idOf(1))]).toEqual([limit, true]);
  bench.one(login(20_002, {}));
  expect([tokens.size, tokens.has(idOf(1))]).toEqual([limit, false]);
});

test("the logins of other users lower a user's limit only until they expire", () => {
  const bench = benchAt();
  addLogins(bench, 'ada', 1, 1_000);
  addLogins(bench, 'bob', 10_000, 49_000, 5);
  const access = bench.machine.access as AccessTable;
  bench.one(login(2_000, {}));
  expect(access.countTokens('ada')).toBe(1_000);
  bench.nowMs = 5;
  bench.one(login(2_001, { createdMs: 5 }));
  expect([access.countTokens('ada'), access.tokens.size]).toEqual([1_001, 1_001]);
});

test('sliding logins and their extensions need format level 10', () => {
  for (const one of [login(1), command({ kind: 'changeAccess', changes: [extend(1, 2)] }, 1)]) {
    const payloadAt = (level: number) =>
      encodeEntryPayload({ clusterTimeMs: 1, wallTimeMs: 1 }, level, [encodeCommand(one)]);
    expect(decodeCommand(encodeCommand(one))).toEqual(one);
    expect(() => checkEntryPayload(payloadAt(9), currentFormatSupport)).toThrow('needs format level 10');
    checkEntryPayload(payloadAt(10), currentFormatSupport);
  }
  expect(benchAt(9).change(extend(1, 2))).toBe('UNSUPPORTED');
});

test('from format level 10, a renewal needs write access to all keys that the lease has at that moment', () => {
  const bench = benchAt(9);
  const attach = (user: string, key: string, leaseId: number) =>
    bench.as(user, { kind: 'put', key, value: bytes(''), leaseId });
  const renews = (user: string) =>
    [1, 2].map((id) => bench.one(bench.commandOf(user, { kind: 'keepLeases', leaseIds: [id] })).count);
  bench.as('ada', { kind: 'grantLease', leaseId: 1, ttlMs: 600_000, shared: true });
  bench.as('ada', { kind: 'grantLease', leaseId: 2, ttlMs: 600_000 });
  for (let at = 0; at < 20; at++) attach('ada', `a${at}`, 1 + (at % 2));
  expect(renews('bob')).toEqual([1, 0]);
  bench.one({ kind: 'raiseFormat', level: 10 });
  expect([...renews('bob'), ...renews('ada')]).toEqual([0, 0, 1, 1]);
  attach('admin', 'b', 1);
  expect(renews('ada')).toEqual([0, 1]);
  bench.as('admin', { kind: 'delete', key: 'b' });
  expect(renews('ada')).toEqual([1, 1]);
  bench.change({ kind: 'disable' });
  attach('ada', 'b', 2);
  bench.change({ kind: 'enable' });
  expect(renews('ada')).toEqual([1, 0]);
  bench.change(readRole('r', 'a'));
  expect(renews('ada')).toEqual([0, 0]);
  bench.change({ kind: 'disable' });
  expect(renews('ada')).toEqual([1, 1]);
});
