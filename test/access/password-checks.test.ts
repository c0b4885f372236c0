// The verification of passwords: shared hashes, remembered passwords, the back-off and the queue.

import { createHmac } from 'node:crypto';
import { expect, test } from 'vitest';
import { KvorumError } from '../../src/base/errors.js';
import type { User } from '../../src/kv/access/model.js';
import { PasswordChecks, passwordCheckLimits, cachedWrongGuessesMax } from '../../src/server/access/password-checks.js';
import { bytes } from '../kv/helpers.js';

/** Like scrypt, it uses the password as an HMAC key, and so ignores trailing zero bytes. */
const fastHash = (password: Uint8Array): string => createHmac('sha256', password).digest('hex');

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
let guessCount = 0;
/** Passwords that no earlier attempt has tried. */
const guesses = (count: number) => Array.from({ length: count }, () => ({ password: `guess ${guessCount++}` }));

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

test('the right password is not remembered as wrong after a login with an equivalent one', () => {
  const world = new World();
  for (const attempt of [{ password: 'secret\0' }, right, right]) expect(world.attempt([attempt])).toEqual(['right']);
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

test.each([false, true])('a repeated old password locks no one out, and is hashed once (remembered: %s)', (isKnown) => {
  const world = new World();
  if (isKnown) world.attempt([right]);
  const retries = Array.from({ length: 2 * cachedWrongGuessesMax }, (_, at) => ({ password: `old ${at % 2}` }));
  for (let round = 0; round < 3; round++) {
    expect(new Set(world.attempt(retries))).toEqual(new Set(['wrong']));
    expect(world.attempt([right])).toEqual(['right']);
  }
  expect(world.hashed.toSorted()).toEqual(['old 0', 'old 1', 'secret']);
  world.setPassword('old 0');
  expect(world.attempt([{ password: 'old 0' }])).toEqual(['right']);
});

test.each(['ada', 'unknown'])('repeats between guesses for %s gain no guess, and do not prolong the delay', (user) => {
  const world = new World();
  const old = { user, password: 'old' };
  for (const guess of guesses(4)) expect(world.attempt([old, { ...guess, user }])).toEqual(['wrong', 'wrong']);
  world.nowMs += 999;
  expect(world.attempt([old, { ...right, user }])).toEqual(['OVERLOADED', 'OVERLOADED']);
  world.nowMs += 1;
  expect(world.attempt([old, ...guesses(2).map((guess) => ({ ...guess, user }))])).toEqual([
    'wrong',
    'wrong',
    'OVERLOADED',
  ]);
});
