// Access control in the state machine: stamps, leases, shares, logins, persistence and backups.

import { describe, expect, test } from 'vitest';
import { requiredFormatVersion } from '../../src/backup/header.js';
import { tokenUri } from '../../src/certificates/identity.js';
import { accessLimits, type AccessChange } from '../../src/kv/access/model.js';
import { checkAccessName } from '../../src/kv/access/validation.js';
import type { ClientOperation, Command } from '../../src/kv/commands.js';
import { currentFormatSupport } from '../../src/kv/format-level.js';
import { decodeCommand, encodeCommand } from '../../src/wire/commands/command-codec.js';
import { checkEntryPayload } from '../../src/wire/commands/entry-check.js';
import { encodeEntryPayload } from '../../src/wire/commands/entry-codec.js';
import { header } from '../backup/samples.js';
import { save } from '../kv/backup-source.js';
import { Bench, bytes, closeSession, command, machineOf, put } from '../kv/helpers.js';
import { AccessBench, readRole, tokenOf, userWith } from './bench.js';

const enable: AccessChange = { kind: 'enable' };
const hash = 'p'.repeat(accessLimits.passwordHashBytes);
const password = (passwordHash: string): AccessChange => ({ kind: 'setPassword', name: 'ada', passwordHash });
const grant = (leaseId: number): ClientOperation => ({ kind: 'grantLease', leaseId, ttlMs: 10_000 });
const revoke = (leaseId: number): ClientOperation => ({ kind: 'revokeLease', leaseId });
const attach = (key: string, leaseId: number) => ({ kind: 'put', key, value: bytes(''), leaseId }) as const;

function benchWithAda(level?: number): AccessBench {
  const bench = new AccessBench(level);
  bench.change(readRole('r', 'a', true), userWith('ada', 'r'), password(hash), {
    kind: 'createToken',
    token: tokenOf('ada', 1),
  });
  bench.one({ kind: 'login', token: tokenOf('ada', 2, { isLogin: true }), passwordHash: hash });
  return bench;
}

describe('a write', () => {
  test('that was authorized before a right was taken away is refused, and its refusal is not stored', () => {
    const acquisitions: AccessChange[][] = [
      [readRole('r', 'a')],
      [userWith('ada')],
      [{ kind: 'removeRole', name: 'r' }],
      [{ kind: 'removeUser', name: 'bob' }],
      [{ kind: 'revokeToken', id: tokenOf('ada', 1).id }],
      [password('q'.repeat(hash.length))],
      [{ kind: 'disable' }, enable],
    ];
    for (const changes of acquisitions) {
      const bench = benchWithAda();
      bench.change(userWith('bob'), enable);
      const write = bench.commandOf('ada', put('a', '1'));
      expect(bench.change(...changes)).toBe('OK');
      expect([changes, bench.one(write).code, bench.machine.get('a')]).toEqual([changes, 'UNAVAILABLE', undefined]);
      const authorization = { accessRevision: bench.machine.access.state.accessRevision, isRoot: false };
      expect(bench.one({ ...write, authorization } as typeof write).code).toBe('OK');
    }
  });

  test('that was admitted before enable is refused, but a repeat gets its stored result', () => {
    const bench = benchWithAda();
    const [done, late] = [bench.commandOf('ada', put('a', '1')), bench.commandOf('ada', put('b', '1'))];
    const result = bench.one(done);
    bench.change(enable);
    expect(bench.entry(done, late)).toMatchObject([result, { code: 'UNAVAILABLE' }]);
  });

  test('is not disturbed by new users, roles and tokens', () => {
    const bench = benchWithAda();
    bench.change(enable);
    const write = bench.commandOf('ada', put('a', '1'));
    bench.change(readRole('s', 'b'), userWith('ada', 'r', 's'), userWith('bob'), {
      kind: 'createToken',
      token: tokenOf('bob', 3),
    });
    expect(bench.one(write).code).toBe('OK');
  });
});

describe('with access control on', () => {
  test("a lease without an owner is anonymous's, anyone may keep it, and root may revoke every lease", () => {
    const bench = benchWithAda();
    bench.as('anonymous', grant(1));
    bench.as('ada', grant(2));
    bench.change(enable);
    const inTransaction: ClientOperation = {
      kind: 'transaction',
      compare: [],
      success: [attach('a', 1)],
      failure: [],
    };
    expect([attach('a', 1), inTransaction, revoke(1)].map((one) => bench.as('ada', one))).toEqual([
      'DENIED',
      'DENIED',
      'DENIED',
    ]);
    expect(bench.one(bench.commandOf('ada', { kind: 'keepLeases', leaseIds: [1] })).count).toBe(1);
    expect([bench.as('anonymous', revoke(2)), bench.as('anonymous', revoke(1)), bench.as('admin', revoke(2))]).toEqual([
      'DENIED',
      'OK',
      'OK',
    ]);
  });

  test('a shared lease needs write access to all its keys', () => {
    const bench = benchWithAda();
    bench.change(enable);
    for (const leaseId of [1, 2]) bench.as('admin', { kind: 'grantLease', leaseId, ttlMs: 10_000, shared: true });
    bench.as('admin', attach('a1', 1));
    bench.as('admin', attach('b', 2));
    expect([attach('a2', 2), revoke(2), attach('a2', 1), revoke(1)].map((one) => bench.as('ada', one))).toEqual([
      'DENIED',
      'DENIED',
      'OK',
      'OK',
    ]);
  });

  test('a user gets only its share of sessions and leases, also after a restart', () => {
    const bench = benchWithAda();
    bench.change({ kind: 'putUser', name: 'ada', roles: [], limits: { sessions: 2, leases: 1 } }, enable);
    expect([bench.as('ada', grant(1), 's1'), bench.as('ada', put('a', ''), 's2')]).toEqual(['OK', 'OK']);
    bench.write();
    bench.restart();
    expect([bench.as('ada', grant(2), 's1'), bench.as('ada', put('a', ''), 's3')]).toEqual([
      'LEASE_LIMIT',
      'SESSION_LIMIT',
    ]);
    expect(bench.as('admin', grant(3), 's4')).toBe('OK');
    bench.as('ada', revoke(1), 's1');
    bench.as('ada', closeSession, 's1');
    expect(bench.as('ada', grant(2), 's5')).toBe('OK');
  });

  test("a shared lease counts only against its grantor's share, also after a restart", () => {
    const bench = benchWithAda();
    const shared = (leaseId: number) => ({ kind: 'grantLease', leaseId, ttlMs: 10_000, shared: true }) as const;
    bench.change({ kind: 'putUser', name: 'ada', roles: [], limits: { leases: 2 } }, enable);
    for (const leaseId of [1, 2, 3]) bench.as('admin', shared(leaseId));
    expect([bench.as('ada', shared(4)), bench.as('ada', grant(5))]).toEqual(['OK', 'OK']);
    bench.write();
    bench.restart();
    expect([bench.as('ada', shared(6)), bench.as('ada', grant(6))]).toEqual(['LEASE_LIMIT', 'LEASE_LIMIT']);
    expect([bench.as('admin', revoke(4)), bench.as('ada', shared(6))]).toEqual(['OK', 'OK']);
  });

  test("a token's user keeps its session and lease when TLS is turned on, and no other user gets them", () => {
    const bench = benchWithAda();
    bench.change(userWith('bob', 'r'), enable);
    const by = (principal: string, operation: ClientOperation, session = 'ada') =>
      bench.one({ ...bench.commandOf('ada', operation, session), principal } as Command);
    expect(by(tokenUri(undefined, 'ada'), grant(1)).code).toBe('OK');
    const keep: ClientOperation = { kind: 'keepLeases', leaseIds: [1] };
    const [ada, bob] = [tokenUri('prod', 'ada'), tokenUri('prod', 'bob')];
    expect([by(bob, keep, 'bob').count, by(bob, revoke(1), 'bob').code, by(bob, put('a', '')).code]).toEqual([
      0,
      'DENIED',
      'DENIED',
    ]);
    expect([by(ada, keep).count, by(ada, attach('a', 1)).code, by(ada, revoke(1)).code]).toEqual([1, 'OK', 'OK']);
  });

  test('the default share is a quarter of the sessions', () => {
    const bench = benchWithAda();
    bench.change(enable);
    const results = bench.entry(
      ...Array.from({ length: 2_501 }, (_, i) => bench.commandOf('ada', put('a', ''), `s${i}`)),
    );
    expect(results.findIndex(({ code }) => code === 'SESSION_LIMIT')).toBe(2_500);
  });
});

describe('a login', () => {
  test('fails if the password has changed since it was checked', () => {
    const bench = benchWithAda();
    bench.change(password('q'.repeat(hash.length)));
    expect(bench.one({ kind: 'login', token: tokenOf('ada', 3, { isLogin: true }), passwordHash: hash }).code).toBe(
      'DENIED',
    );
    expect([...bench.machine.access.tokens.keys()]).toEqual([tokenOf('ada', 1).id]);
  });

  test('replaces expired tokens, and then the oldest login', () => {
    const bench = benchWithAda(12);
    const login = (number: number, expiresMs = 0) =>
      ({
        kind: 'login',
        token: tokenOf('ada', number, { isLogin: true, createdMs: number, expiresMs }),
        passwordHash: hash,
      }) as const;
    bench.one(login(3, 4));
    bench.nowMs = 10;
    bench.entry(...Array.from({ length: accessLimits.userLoginsMax }, (_, i) => login(10 + i)));
    const { tokens } = bench.machine.access;
    expect([tokens.size, ...[1, 2, 3, 10].map((number) => tokens.has(tokenOf('ada', number).id))]).toEqual([
      1_001,
      true,
      false,
      false,
      true,
    ]);
  });
});

describe('the table', () => {
  test('is the same, with the same state hash, whenever a replica flushes and restarts', () => {
    const [steady, restarting] = [benchWithAda(), benchWithAda()];
    const steps: AccessChange[][] = [
      [userWith('zoe', 'r'), userWith('bob', 'r'), enable],
      [{ kind: 'removeUser', name: 'ada' }, userWith('eve', 'missing')],
      [{ kind: 'removeRole', name: 'r' }],
      [{ kind: 'removeUser', name: 'ada' }],
    ];
    for (const changes of steps) {
      expect(restarting.change(...changes)).toBe(steady.change(...changes));
      restarting.write();
      restarting.restart();
      const [a, b] = [steady, restarting].map(({ machine: { access, stateHash } }) => [
        stateHash,
        access.state,
        access.users,
        access.roles,
        access.tokens,
      ]);
      expect(b).toEqual(a);
    }
    expect([...steady.machine.access.users.keys()].sort()).toEqual(['admin', 'bob', 'zoe']);
  });

  test('cannot be changed below format level 8', () => {
    const bench = new Bench();
    bench.machine = machineOf(bench.store);
    bench.machine.load(() => undefined);
    bench.store.drain();
    bench.one({ kind: 'raiseFormat', level: 7 });
    expect(bench.run({ kind: 'changeAccess', changes: [userWith('ada')] }).code).toBe('UNSUPPORTED');
    const times = { clusterTimeMs: 1, wallTimeMs: 1 };
    const stamped = (level: number) =>
      encodeEntryPayload(
        times,
        level,
        [encodeCommand(command(put('a', ''), 1))],
        [undefined],
        [{ accessRevision: 1, isRoot: false }],
      );
    expect(() => checkEntryPayload(stamped(7), currentFormatSupport)).toThrow('unknown kind 2');
    checkEntryPayload(stamped(8), currentFormatSupport);
  });

  test('makes a backup version 2 only if it has users or roles', () => {
    const versionOf = (bench: Bench): number => {
      bench.write();
      return requiredFormatVersion({ ...header, ...save(bench.store).state });
    };
    const bench = new AccessBench();
    expect(versionOf(bench)).toBe(2);
    bench.change({ kind: 'removeUser', name: 'admin' });
    expect(versionOf(bench)).toBe(1);
  });
});

test('a token that is given as a name is not repeated in the error', () => {
  const token = `kvt_${'0'.repeat(16)}_${'a'.repeat(64)}`;
  expect(() => checkAccessName(token, 'user')).toThrow(/^the user name is an access token; give a name instead$/);
});

test('access commands survive encoding, and every truncation is rejected', () => {
  const token = tokenOf('ada', 1, { note: 'é', expiresMs: 2 ** 52 + 1 });
  const changes = [
    enable,
    readRole('r', '\xff'),
    userWith('ada', 'r'),
    password(hash),
    { kind: 'createToken', token } as const,
  ];
  const login = { kind: 'login', token: { ...token, isLogin: true }, passwordHash: hash } as const;
  for (const one of [command({ kind: 'changeAccess', changes, ifVersion: 3 }, 1), login]) {
    const encoded = encodeCommand(one);
    expect(decodeCommand(encoded)).toEqual(one);
    for (let length = 0; length < encoded.length; length++) {
      expect(() => decodeCommand(encoded.subarray(0, length))).toThrow(/^malformed/);
    }
  }
});
