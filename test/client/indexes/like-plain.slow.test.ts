// Adding an index does not change how a collection's writes behave: their results, order, waits and refusals.

import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { KvorumError, type Kvorum, type Lock } from '../../../src/client/index.js';
import { log, task } from '../../../src/kit/index.js';
import { testCluster } from '../../../src/testing/index.js';
import { errorOf } from '../../errors.js';
import { iterations } from '../../iterations.js';
import { watchUnhandled, withCluster } from '../../testing/test-cluster-fixture.js';
import { idsOf, indexedUsers, plainUsers, User } from './fixture.js';

watchUnhandled();

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const invalid = { email: 5 } as never;

describe('compared with a plain collection', () => {
  const call = fc.record({
    kind: fc.constantFrom('put', 'put', 'delete', 'setTtl', 'update', 'transact'),
    id: fc.constantFrom('1', '1', '2'),
    age: fc.constantFrom(1, 2, 3, 'invalid'),
    options: fc.constantFrom<object>({}, {}, { ifAbsent: true }, { previous: true }, { keepLease: true }),
    hasLostGuard: fc.constantFrom(false, false, false, true),
    pauseMs: fc.nat(3),
  });
  type Call = typeof call extends fc.Arbitrary<infer Value> ? Value : never;

  function perform(kv: Kvorum, users, { kind, id, age, options, hasLostGuard }: Call): Promise<unknown> {
    const value = { email: id, team: 'a', age };
    const guard = hasLostGuard ? { key: 'lock', token: 1 } : null;
    const addAge = (user) => user && { ...user.value, age: user.value.age + age };
    const calls = {
      put: () => users.put(id, value, { ...options, guard }),
      delete: () => users.delete(id, { previous: 'previous' in options, guard }),
      setTtl: () => users.setTtl(id, age === 1 ? null : 3_600_000),
      update: () => users.update(id, addAge, { guard }),
      transact: () =>
        kv.transact((tx) =>
          Promise.all([users.in(tx).put(id, value), users.in(tx).update(id, addAge)]).then(([, user]) => user),
        ),
    };
    return calls[kind]().then(
      (result) => [result?.deleted, result?.value, result?.previous?.value, result === undefined],
      (error) => [error.name, error.code, error.outcome, error.details.key],
    );
  }

  /** A plain collection orders updates only among themselves, and a write may overtake one that waits for a lease or a read. */
  const orderOf = ({ kind, options }: Call): string | undefined =>
    kind === 'update'
      ? 'updates'
      : (kind === 'put' || kind === 'delete') && !('keepLease' in options)
        ? 'writes'
        : undefined;

  async function outcomesOf(
    open: (kv: Kvorum) => ReturnType<typeof plainUsers | typeof indexedUsers>,
    calls: Call[],
  ): Promise<unknown[]> {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = cluster.client();
    const users = open(kv);
    const outcomes: Promise<unknown>[] = [];
    for (const [at, one] of calls.entries()) {
      if (at > 0 && (orderOf(one) === undefined || orderOf(one) !== orderOf(calls[at - 1])))
        await Promise.all(outcomes);
      outcomes.push(perform(kv, users, one));
      await kv.clock.sleep(one.pauseMs);
    }
    const results = await Promise.all(outcomes);
    const records = await users.range().all();
    if ('reindex' in users) expect(await users.reindex({ checkOnly: true })).toMatchObject({ added: 0, removed: 0 });
    return [results, records.map(({ id, value, stored }) => [id, value, stored.version, stored.leaseId > 0])];
  }

  test('the same calls have the same outcomes', async () => {
    const bursts = [undefined, 'writes', 'updates'].map((order) =>
      fc.array(
        call.filter((one) => order === undefined || orderOf(one) === order),
        { minLength: 6, maxLength: 10 },
      ),
    );
    const property = fc.property(fc.array(fc.oneof(...bursts), { minLength: 3, maxLength: 4 }), async (groups) => {
      const calls = groups.flat();
      expect(await outcomesOf(indexedUsers, calls)).toEqual(await outcomesOf(plainUsers, calls));
    });
    await fc.assert(property, { numRuns: iterations(300, 5), endOnFailure: true });
  });
});

describe('the writes of one id', () => {
  test('apply in the order of their calls, across the collection objects of a client', () =>
    withCluster(async (kv) => {
      const users = () => indexedUsers(kv);
      const results = await Promise.allSettled([
        users().put('1', { email: 'first' }, { ttlMs: 60_000 }),
        users().put('1', { email: 'refused' }, { ifAbsent: true }),
        users().delete('1'),
        users().put('1', { email: 'a' }),
        users().update('1', (user) => ({ email: `${user?.value.email}b` })),
        users().setTtl('1', 60_000),
      ]);
      expect(results.flatMap(({ status }, at) => (status === 'rejected' ? [at] : []))).toEqual([1]);
      expect((await users().getBy('email', 'ab'))?.stored.leaseId).toBeGreaterThan(0);
    }));

  type Users = ReturnType<typeof indexedUsers>;
  const throwConflict = () => {
    throw new KvorumError('CONFLICT', 'the user has changed');
  };
  test.for<[string, (users: Users, at: number, guard: Lock) => Promise<unknown>, unknown]>([
    ['renew a TTL', (users) => users.setTtl('1', 600_000).then((result) => result !== undefined), true],
    ['skip an update', (users) => users.update('1', () => undefined).then((user) => user?.value.email), 'a'],
    [
      'fail a condition',
      (users) => users.put('1', { email: 'b' }, { ifAbsent: true }).catch(({ code }) => code),
      'CONFLICT',
    ],
    [
      'repeat unique keys',
      (users, at) => users.put('2', { email: `taken${at % 30}`, age: at }).catch(({ details }) => details.reason),
      'duplicate',
    ],
    [
      'update to a unique key that is taken',
      (users, at) => users.update('1', () => ({ email: `taken${at % 30}` })).catch(({ details }) => details.reason),
      'duplicate',
    ],
    [
      'have lost their guards',
      (users, at) =>
        users.put('1', { email: 'b' }, { guard: { key: 'lost', token: at + 1 } }).catch(({ code }) => code),
      'GUARD_FAILED',
    ],
    ['delete nothing', (users) => users.delete('2').then(({ deleted }) => deleted), 0],
    ['set different TTLs', (users, at) => users.setTtl('1', 600_000 - at).then(Boolean), true],
    ['remove a TTL', (users) => users.setTtl('1', null).then(Boolean), true],
    [
      'skip an update and then renew a TTL',
      (users) => users.update('1', () => undefined).then(async () => Boolean(await users.setTtl('1', 600_000))),
      true,
    ],
    ['throw', (users) => users.update('1', () => JSON.parse('')).catch(({ name }) => name), 'SyntaxError'],
    ['throw a KvorumError', (users) => users.update('1', throwConflict).catch(({ code }) => code), 'CONFLICT'],
    ['skip a guarded update', (users, _, guard) => users.update('1', () => undefined, { guard }).then(Boolean), true],
    [
      'delete nothing with a guard',
      (users, _, guard) => users.delete('2', { guard }).then(({ deleted }) => deleted),
      0,
    ],
  ])('do not queue up if they only %s', async ([, call, expected]) => {
    await using cluster = await testCluster({ roundTripMs: 100 });
    const users = indexedUsers(cluster.client({ timeoutMs: 1_000 }));
    await users.put('1', { email: 'a' }, { ttlMs: 600_000 });
    await Promise.all(upTo(30).map((at) => users.put(`other${at}`, { email: `taken${at}` })));
    const guard = await cluster.client().lock('lock');
    const calls = upTo(100).map((at) => call(users, at, guard));
    for (let count = 0; count < 100; count++) {
      calls.push(call(users, count, guard));
      await cluster.advance(20);
    }
    expect(new Set(await Promise.all(calls))).toEqual(new Set([expected]));
  });

  test('refuse an async function without an unhandled rejection, also in a dry run', () =>
    withCluster(async (kv) => {
      const users = indexedUsers(kv);
      const reject = () => Promise.reject(new Error('failed')) as never;
      const [, error] = await Promise.all([users.delete('1'), errorOf(users.update('1', reject)), users.delete('1')]);
      expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', message: expect.stringContaining('not a promise') });
    }));

  test('are not refused for a full queue once they have their turn', async () => {
    await using cluster = await testCluster({ roundTripMs: 100 });
    const kv = cluster.client({ limits: { requestsMax: 100 } });
    const users = indexedUsers(kv);
    await users.put('1', { email: 'a' });
    const calls: Promise<unknown>[] = [users.put('1', { email: 'b' }), users.setTtl('1', 60_000)];
    const last = users.put('1', { email: 'c' });
    const setTtl = kv.setTtl.bind(kv);
    vi.spyOn(kv, 'setTtl').mockImplementation((...given) => {
      calls.push(...upTo(10_002).map(() => users.delete('2').catch(({ code }) => code)));
      return setTtl(...given);
    });
    await last;
    expect(await Promise.all(calls)).toContain('OVERLOADED');
    expect((await users.get('1'))?.value.email).toBe('c');
  });

  test('keep the order of different TTLs', () =>
    withCluster(async (kv) => {
      const users = indexedUsers(kv);
      await users.put('1', { email: 'a' });
      await Promise.all([60_000, 60_000, null].map((ttlMs) => users.setTtl('1', ttlMs)));
      expect((await users.get('1'))?.stored.leaseId).toBe(0);
    }));

  test('wait for an earlier change of the TTL, until their timeout', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = cluster.client();
    const users = indexedUsers(kv);
    await users.put('1', { email: 'a' });
    const setTtl = kv.setTtl.bind(kv);
    vi.spyOn(kv, 'setTtl').mockImplementation((...given) => kv.clock.sleep(1_000).then(() => setTtl(...given)));
    const renewal = users.setTtl('1', 60_000);
    expect(await errorOf(users.delete('1', { timeoutMs: 100 }))).toMatchObject({ code: 'TIMEOUT', outcome: 'none' });
    await Promise.all([renewal, users.put('1', { email: 'b' })]);
    expect((await users.get('1'))?.stored).toMatchObject({ version: 3, leaseId: 0 });
  });

  test('each have their own guard checked', () =>
    withCluster(async (kv) => {
      const users = indexedUsers(kv);
      const held = await kv.lock('lock');
      const lost = { key: held.key, token: held.token + 1 };
      const guards = [null, null, lost, held, held, lost, held];
      const results = await Promise.allSettled(guards.map((guard) => users.delete('1', { guard })));
      expect(results.map(({ status }) => status === 'rejected')).toEqual(guards.map((guard) => guard === lost));
    }));

  test('use no dry run from before an earlier write', () =>
    withCluster(async (kv) => {
      const users = indexedUsers(kv);
      const remove = () => users.delete('1').then(({ deleted }) => deleted);
      const calls = [
        remove(),
        remove(),
        remove(),
        users.put('1', { email: 'a' }).then(() => 'put'),
        remove(),
        remove(),
      ];
      expect(await Promise.all(calls)).toEqual([0, 0, 0, 'put', 1, 0]);
    }));

  test('write nothing in a dry run', () =>
    withCluster(async (kv) => {
      const users = indexedUsers(kv);
      const guard = { key: 'lost', token: 1 };
      const put = (email: string, options = {}) => users.put('1', { email }, options).catch(({ code }) => code);
      await Promise.all([put('refused', { guard }), put('refused', { guard }), put('a'), put('b')]);
      expect(await users.get('1')).toMatchObject({ value: { email: 'b' }, stored: { version: 2 } });
    }));

  test('waste a bounded number of dry runs each if skipped and real writes alternate', () =>
    withCluster(async (kv) => {
      const users = indexedUsers(kv);
      const callsPerUpdate = async (count: number): Promise<number> => {
        const change = vi.fn((at: number) => (at % 2 === 0 ? undefined : { email: String(at) }));
        await Promise.all(upTo(count).map((at) => users.update('1', () => change(at), { timeoutMs: 600_000 })));
        return change.mock.calls.length / count;
      };
      expect(Math.max(await callsPerUpdate(10), await callsPerUpdate(100))).toBeLessThan(6);
    }));

  test('fail like plain writes while no node is reachable', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const users = indexedUsers(cluster.client({ timeoutMs: 3_000 }));
    await users.put('1', { email: 'a' });
    cluster.crash(cluster.nodes[0] ?? '');
    await cluster.advance(30_000);
    const calls = [...upTo(3).map(() => users.put('1', { email: 'b' })), users.delete('1', { timeoutMs: 1_000 })];
    for (const error of await Promise.all([...calls, users.setTtl('1', 60_000)].map(errorOf)))
      expect(error).toMatchObject({ code: 'UNAVAILABLE', outcome: 'none', details: { key: 'users/1' } });
  });

  // The seed decides whether the responses arrive together, and then each duplicate sends two further reads at once.
  test.for([1, 2, 3, 4])('stay below the limit of pending requests if they are duplicates, seed %i', async (seed) => {
    await using cluster = await testCluster({ nodes: 1, seed });
    const kv = cluster.client({ limits: { requestsMax: 100 } });
    const users = indexedUsers(kv);
    await users.put('holder', { email: 'taken' });
    await kv.clock.sleep(500);
    const errors = await Promise.all(upTo(99).map(() => errorOf(users.put('1', { email: 'taken' }))));
    expect(new Set(errors.map(({ code }) => code))).toEqual(new Set(['CONFLICT']));
  });

  test('stop waiting at a timeout, an abort, the limit of the queue and close', async () => {
    await using cluster = await testCluster({ roundTripMs: 100 });
    const kv = cluster.client({ limits: { requestsMax: 100 } });
    const users = indexedUsers(kv);
    await users.get('1');
    const controller = new AbortController();
    const first = users.put('1', { email: 'a' });
    const [timedOut, aborted] = [{ timeoutMs: 1 }, { signal: controller.signal }].map((options) =>
      errorOf(users.put('1', { email: 'never' }, options)),
    );
    const last = users.update('1', (user) => ({ email: `${user?.value.email}b` }));
    controller.abort();
    const unsent = { outcome: 'none', message: expect.stringContaining('waited for earlier ones') };
    expect(await aborted).toMatchObject({ ...unsent, code: 'ABORTED', details: { operation: 'put', key: 'users/1' } });
    expect(await timedOut).toMatchObject({ ...unsent, code: 'TIMEOUT' });
    await first;
    expect((await last)?.value.email).toBe('ab');

    const queued = upTo(10_001).map(() => users.delete('1').catch((error: KvorumError) => error.code));
    const details = { requestsMax: 100, writesWaitingMax: 10_000, waitingBytesMax: Infinity };
    expect(await errorOf(users.delete('1'))).toMatchObject({ code: 'OVERLOADED', outcome: 'none', details });
    await kv.close();
    expect(new Set(await Promise.all(queued))).toEqual(new Set(['CLOSED']));
  });
});

test.for(['empty', 'not built', 'built', 'being built', 'being dropped', 'in one transaction'])(
  'writes of different ids do not wait for each other: %s',
  async (state) => {
    await using cluster = await testCluster({ roundTripMs: 100 });
    const kv = cluster.client({ timeoutMs: 60_000 });
    const users = indexedUsers(kv);
    if (state !== 'empty') await plainUsers(kv).put('z', { email: 'z' });
    if (state === 'built' || state === 'being dropped') await users.reindex();
    await kv.put('session', '');
    const putOf = (at: number) => [String(at), { email: String(at), team: 'a' }] as const;
    const startMs = kv.clock.nowMs();
    // This write arrives between the reads and the commits of the burst.
    const newState = { 'being built': 'building users/', 'being dropped': 'drop users/' }[state];
    const writes = [
      { put: 'users-by/team.state', value: newState ?? '' },
      { put: 'users-by/.indexes', value: state === 'being built' ? 'users-by/team.state' : 'users-by/email.state' },
      { put: 'users-by/.indexes.valid', value: '' },
    ];
    const change = newState && kv.clock.sleep(20).then(() => kv.batch(writes));
    await (state === 'in one transaction'
      ? kv.transact((tx) => Promise.all(upTo(40).map((at) => users.in(tx).put(...putOf(at)))))
      : Promise.all([change, ...upTo(40).map((at) => users.put(...putOf(at)))]));
    expect(kv.clock.nowMs() - startMs).toBeLessThan(1_000);
    expect(await kv.count({ prefix: 'users-by/email/' })).toBeGreaterThanOrEqual(40);
  },
);

describe('a refused write in a transaction', () => {
  const refusals = {
    'an invalid value': (users) => users.put('2', invalid),
    'a duplicate': (users) => users.put('2', { email: 'a' }),
    'an invalid id': (users) => users.delete(''),
    'an update': (users) => users.update('1', () => invalid),
  };

  test.for(Object.keys(refusals))('fails it unless it is caught: %s', (name) =>
    withCluster(async (kv) => {
      const users = indexedUsers(kv);
      await users.put('1', { email: 'a' });
      const run = (handle: (refused: Promise<unknown>) => unknown) =>
        kv.transact(async (tx) => {
          const refused = refusals[name](users.in(tx));
          await users.in(tx).get('1');
          await handle(refused);
          tx.put('stock', 'taken');
        });
      const error = await errorOf(run(() => undefined));
      expect(await kv.get('stock')).toBeUndefined();
      await run(async (refused) => expect((await errorOf(refused)).message).toBe(error.message));
      expect([await kv.count({ prefix: 'stock' }), await users.count()]).toEqual([1, 1]);
    }),
  );

  test('fails it if the function returns at once, or only passes the refusal on', () =>
    withCluster(async (kv) => {
      const passedOn: Promise<unknown>[] = [];
      for (const chain of [(put) => put, (put) => put.then(vi.fn()), (put) => put.finally(vi.fn())]) {
        const done = kv.transact((tx) => {
          passedOn.push(chain(indexedUsers(kv).in(tx).put('1', invalid)));
          // This handler does not count, because it bypasses the promise's own `then`.
          void Promise.prototype.then.call(passedOn.at(-1), undefined, () => undefined);
          tx.put('stock', 'taken');
        });
        await expect(done).rejects.toThrow('put users/1: email');
      }
      expect(await kv.count()).toBe(0);
    }));

  test("fails only its own event in a follower's batch", () =>
    withCluster(async (kv, cluster) => {
      const events = log(kv, 'events/', { Joined: User });
      for (const email of ['a', 'bad']) await events.publish({ type: 'Joined', data: { email } });
      const errors: Error[] = [];
      const follower = events.follow('users', {
        async Joined({ data }, { tx }) {
          void indexedUsers(kv)
            .in(tx)
            .put(data.email, data.email === 'bad' ? invalid : data);
          await plainUsers(kv).in(tx).get('any');
          tx.put(`seen/${data.email}`, '');
        },
      });
      follower.on('error', (error) => errors.push(error));
      await cluster.waitFor(() => errors.length > 0);
      expect(errors[0]?.message).toContain('put users/bad: email');
      expect((await kv.range({ prefix: 'seen/' }).all()).map(({ keyText }) => keyText)).toEqual(['seen/a']);
    }));

  test('fails the attempt of a task', () =>
    withCluster(async (kv) => {
      const queue = task(kv, 'tasks/', { input: User, attempts: 1 });
      queue.work((_, { tx }) => void indexedUsers(kv).in(tx).put('1', invalid)).on('error', vi.fn());
      await expect((await queue.start({ email: 'a' })).result()).rejects.toThrow('put users/1: email');
    }));
});

test.for([plainUsers, indexedUsers])('update in a transaction sees earlier writes, and keeps the TTL: %#', (open) =>
  withCluster(async (kv) => {
    const users = open(kv);
    await users.put('1', { email: 'a' }, { ttlMs: 60_000 });
    const older = (user) => user && { ...user.value, age: user.value.age + 1 };
    const updated = await kv.transact((tx) => Promise.all(['1', '1', '2'].map((id) => users.in(tx).update(id, older))));
    expect(updated.map((user) => user?.value.age)).toEqual([1, 2, undefined]);
    await kv.transact((tx) => users.in(tx).update('3', () => ({ email: 'c' }), { ttlMs: 1_000 }));
    await expect(kv.transact((tx) => users.in(tx).update('1', async () => invalid))).rejects.toThrow('not a promise');
    await expect(kv.transact((tx) => void users.in(tx).update('1', older))).rejects.toThrow('await every call');
    await kv.clock.sleep(5_000);
    expect(idsOf(await users.range().all())).toEqual(['1']);
    expect(await users.get('1')).toMatchObject({
      value: { age: 2 },
      stored: { leaseId: expect.toSatisfy((id) => id > 0) },
    });
  }),
);

describe('a read in a transaction', () => {
  test('of an index does not see a write that is called after it', () =>
    withCluster(async (kv) => {
      for (const id of ['1', '2', '3']) await indexedUsers(kv).put(id, { email: id, team: 'a' });
      // The stale entries make the page take several reads.
      for (const id of ['1', '2']) await plainUsers(kv).delete(id);
      const [page] = await kv.transact((tx) => {
        const users = indexedUsers(kv).in(tx);
        return Promise.all([users.page('team', { limit: 1 }), users.put('3', { email: '3', team: 'b' })]);
      });
      expect(page.entries.map(({ value }) => value.team)).toEqual(['a']);
    }));

  test('does not wait for a write of another collection', () =>
    withCluster(async (kv) => {
      const admins = kv.collection('admins/', User);
      await admins.put('1', { email: 'old' });
      const [, admin] = await kv.transact((tx) =>
        Promise.all([
          indexedUsers(kv).in(tx).put('1', { email: 'a' }),
          admins.in(tx).get('1'),
          admins.in(tx).put('1', { email: 'new' }),
        ]),
      );
      expect(admin?.value.email).toBe('old');
    }));
});

test.for(['put', 'delete'] as const)('a plain %s in a transaction never overtakes an update of its record', (kind) =>
  withCluster(async (kv) => {
    await plainUsers(kv).put('1', { email: 'a' });
    const run = (id: string, isAwaited: boolean) =>
      kv.transact(async (tx) => {
        const users = plainUsers(kv).in(tx);
        const updated = users.update('1', () => ({ email: 'updated' }));
        if (isAwaited) await updated;
        if (kind === 'put') users.put(id, { email: 'last' });
        else users.delete(id);
        await updated;
      });
    await expect(run('1', false)).rejects.toThrow(`${kind} users/1: an update of this record is pending`);
    await run('2', false);
    await run('1', true);
    expect((await plainUsers(kv).get('1'))?.value.email).toBe(kind === 'put' ? 'last' : undefined);
  }),
);

test('queries and deletes work on a wrapper that has only the public methods of a scope', () =>
  withCluster(async (kv) => {
    const users = indexedUsers(kv);
    await users.put('1', { email: 'a', team: 'a' });
    const methods = ['get', 'range', 'put', 'delete', 'putStamped', 'increment', 'expect'] as const;
    await kv.transact(async (tx) => {
      const wrapped = users.in(Object.fromEntries(methods.map((name) => [name, tx[name].bind(tx)])) as never);
      expect((await wrapped.getBy('email', 'a'))?.id).toBe('1');
      const [, page] = await Promise.all([wrapped.delete('1'), wrapped.page('team')]);
      expect(page.entries).toEqual([]);
      await expect(wrapped.put('2', { email: 'b' })).rejects.toThrow('pass tx itself');
    });
    expect([await users.count(), await kv.count({ prefix: 'users-by/email/' })]).toEqual([0, 0]);
  }));
