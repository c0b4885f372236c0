// The verification of passwords: shared hashes, remembered passwords, the back-off and the queue.

import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import type { User } from '../../src/kv/access/model.js';
import { PasswordChecks, passwordCheckLimits, cachedWrongGuessesMax } from '../../src/server/access/password-checks.js';
import { bytes } from '../kv/helpers.js';

const fastHash = (password: Uint8Array): string => createHash('sha256').update(password).digest('hex');

class World {
  readonly users = new Map<string, User>();
  readonly hashed: string[] = [];
  nowMs = 0;
  private readonly deferred: (() => void)[] = [];
  private readonly checks = new PasswordChecks({
    table: this,
    hasher: (password, _salt, done) => {
      this.hashed.push(Buffer.from(password).toString());
      done(fastHash(password));
    },
    env: {
      clock: { nowMs: () => this.nowMs, wallMs: () => 0 },
      entropy: { bytes: (length) => new Uint8Array(length) },
      timers: { defer: (callback) => void this.deferred.push(callback) },
    },
  });

  constructor() {
    this.setPassword('secret');
  }

  setPassword(password: string): void {
    this.users.set('ada', { name: 'ada', roles: [], limits: {}, passwordHash: fastHash(bytes(password)) });
  }

  /** Makes the attempts at once, and returns their results. */
  attempt(attempts: readonly { password: string; user?: string; address?: string; isAbandoned?: true }[]): string[] {
    const results = attempts.map(() => 'pending');
    for (const [at, { password, user = 'ada', address = 'a', isAbandoned }] of attempts.entries()) {
      this.checks.verify({
        user,
        address,
        password: bytes(password),
        isAbandoned: () => isAbandoned === true,
        done: (result) => (results[at] = result instanceof KvorumError ? result.code : result ? 'right' : 'wrong'),
      });
    }
    for (const callback of this.deferred) callback();
    this.deferred.length = 0;
    return results;
  }
}

const right = { password: 'secret' };
const guesses = (count: number) => Array.from({ length: count }, (_, at) => ({ password: `guess ${at}` }));

test('a fleet shares one hash, and later logins need none', () => {
  const world = new World();
  expect(new Set(world.attempt(Array.from({ length: 2_000 }, () => right)))).toEqual(new Set(['right']));
  expect(world.attempt([right, { password: 'guess' }, { ...right, user: 'bob' }])).toEqual(['right', 'wrong', 'wrong']);
  expect(world.hashed).toEqual(['secret', 'guess', 'secret']);
});

test('a remembered password ends with the stored hash', () => {
  const world = new World();
  world.attempt([right]);
  world.setPassword('new');
  expect(world.attempt([right, { password: 'new' }])).toEqual(['wrong', 'right']);
  world.users.delete('ada');
  expect(world.attempt([{ password: 'new' }])).toEqual(['wrong']);
});

test('guesses that queue together stop at the back-off', () => {
  const world = new World();
  expect(world.attempt([...guesses(6), right]).slice(4)).toEqual(['wrong', 'OVERLOADED', 'OVERLOADED']);
  expect(world.hashed).toHaveLength(5);
});

test('a remembered password allows no more guesses than the back-off does', () => {
  const world = new World();
  world.attempt([right]);
  expect(world.attempt([...guesses(6), right])).toEqual([
    ...Array<string>(5).fill('wrong'),
    'OVERLOADED',
    'OVERLOADED',
  ]);
  expect(world.attempt([{ ...right, address: 'b' }])).toEqual(['right']);
  world.nowMs += 1_000;
  expect(world.attempt([right])).toEqual(['right']);
  world.attempt(guesses(5).map((guess) => ({ ...guess, isAbandoned: true })));
  expect(world.attempt([right])).toEqual(['OVERLOADED']);
});

test('many addresses get only a limited number of guesses without a hash', () => {
  const world = new World();
  const guess = (count: number) =>
    world.attempt(guesses(count).map((one, at) => ({ ...one, address: `b${at}`, isAbandoned: true })));
  const countHashes = () => {
    expect(world.attempt([right])).toEqual(['right']);
    return world.hashed.length;
  };
  expect(countHashes()).toBe(1);
  guess(cachedWrongGuessesMax - 1);
  expect(countHashes()).toBe(1);
  guess(1);
  expect([countHashes(), countHashes()]).toEqual([2, 2]);
});

test('an address that fills its share of the queue delays another one by two hashes', () => {
  const world = new World();
  const flood = guesses(passwordCheckLimits.addressChecksMax + 2).map((guess, at) => ({ ...guess, user: `u${at}` }));
  const results = world.attempt([...flood, { ...right, address: 'b' }]);
  expect(results.slice(-3)).toEqual(['wrong', 'OVERLOADED', 'right']);
  expect(world.hashed.indexOf('secret')).toBe(2);
});
