// Transactions on a simulated cluster: arguments and results, retries of functions after conflicts, and
// conservation of account balances during leader changes.

import { describe, expect, test } from 'vitest';
import { type Kvorum, type Transaction } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';

const codeOf = async (call: () => Promise<unknown>): Promise<unknown> => {
  try {
    await call();
    return undefined;
  } catch (error) {
    return error;
  }
};

describe('txn', () => {
  test('executes one branch and returns the result of each step', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    const kv = cluster.client();
    await kv.batch([
      { put: 'stock/apple', value: '3' },
      { put: 'stock/pear', value: '0' },
    ]);
    const order: Transaction = {
      compare: [
        { key: 'stock/apple', value: { '!=': '0' }, version: 1 },
        { key: 'order/1', exists: false },
        { prefix: 'stock/', leaseId: 0 },
      ],
      success: [
        { get: 'stock/apple' },
        { put: 'stock/apple', value: '2' },
        { put: 'order/1', value: 'apple' },
        { delete: 'stock/pear' },
        { range: { prefix: 'stock/' } },
        { transaction: { compare: [{ key: 'order/1', exists: true }], failure: [{ get: 'order/1' }] } },
      ],
      failure: [{ range: { prefix: 'stock/', limit: 1, keysOnly: true, reverse: true } }],
    };
    const done = await kv.txn(order);
    expect(done).toMatchObject({ succeeded: true, revision: 2 });
    const [apple, , , pear, stock, inner] = done.results;
    expect(apple?.entry?.text()).toBe('3');
    expect(pear?.deleted).toBe(1);
    expect(stock?.entries?.map((entry) => [entry.keyText, entry.text()])).toEqual([['stock/apple', '2']]);
    // It is evaluated against the state before the whole transaction.
    expect(inner?.transaction?.succeeded).toBe(false);
    expect(inner?.transaction?.results[0]?.entry?.text()).toBe('apple');
    const again = await kv.txn(order);
    expect(again).toMatchObject({ succeeded: false, revision: 2 });
    expect(again.results[0]?.entries?.map((entry) => entry.keyText)).toEqual(['stock/apple']);
  });

  test('that only reads is no write', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    const kv = cluster.client();
    await kv.put('a', '1');
    const committed = async (): Promise<number> =>
      Math.max(...(await kv.status()).nodes.map(({ commitIndex }) => commitIndex ?? 0));
    const before = await committed();
    const read = await kv.txn({
      compare: [{ key: 'a', value: '1' }],
      success: [{ get: 'a' }],
      failure: [{ get: 'b' }],
    });
    expect(read).toMatchObject({ succeeded: true, revision: 1 });
    expect(read.results[0]?.entry?.text()).toBe('1');
    expect(await committed()).toBe(before);
  });

  test.each<[string, unknown, RegExp]>([
    ['a misspelt field', { compares: [] }, /compares is not a field of the transaction/],
    ['a compare of nothing', { compare: [{ key: 'a' }] }, /compare\[0\] of the transaction has no condition/],
    [
      'a compare of a key and a range',
      { compare: [{ key: 'a', prefix: 'b', exists: true }] },
      /either a key or a range/,
    ],
    [
      'an unknown relation',
      { compare: [{ key: 'a', version: { '>=': 1 } }] },
      /version in compare\[0\].*relations are/,
    ],
    ['two steps in one', { success: [{ get: 'a', put: 'a', value: '' }] }, /success\[0\] .* must have one of/],
    ['a value without a put', { failure: [{ get: 'a', value: '' }] }, /failure\[0\] .* has a value/],
    [
      'a fault deep inside',
      { success: [{ transaction: { success: [{ put: '' }] } }] },
      /put in success\[0\] of transaction in/,
    ],
    [
      'a key written twice',
      { success: [{ put: 'a', value: '' }, { delete: { prefix: 'a' } }] },
      /writes the key "a" more than once/,
    ],
  ])('rejects %s, naming the path', async (_name, given, message) => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = cluster.client();
    const error = await codeOf(() => kv.txn(given as Transaction));
    expect(error).toMatchObject({ code: 'INVALID_ARGUMENT' });
    expect((error as Error).message).toMatch(message);
    expect((await kv.getWithRevision('a')).revision).toBe(0);
  });

  test('beyond its limits names them, and does nothing', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const kv = cluster.client();
    const many = Array.from({ length: 12_001 }, (_, n) => ({ put: `k${n}`, value: '' }));
    for (const [count, message] of [
      [12_001, '12001 compares and steps, over the limit of 12000'],
      [10_001, 'touches 10001 keys or more; the limits are 10000 keys'],
    ] as const) {
      const error = await codeOf(() => kv.batch(many.slice(0, count)));
      expect(error).toMatchObject({ code: 'TOO_LARGE', outcome: 'none' });
      expect((error as Error).message).toContain(message);
    }
    expect((await kv.batch(many.slice(0, 10_000))).revision).toBe(1);
    expect(await kv.count()).toBe(10_000);
  });
});

describe('transact', () => {
  const number = async (read: Promise<{ text(): string } | undefined>): Promise<number> =>
    Number((await read)?.text() ?? 0);

  test('reads one snapshot plus its own writes, and writes nothing when it throws', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    const [kv, other] = [cluster.client(), cluster.client()];
    await kv.batch([
      { put: 'a', value: '1' },
      { put: 'b', value: '1' },
      { put: 'c', value: '1' },
    ]);
    let runs = 0;
    const seen = await kv.transact(async (scope) => {
      const a = await scope.get('a');
      if (++runs === 1)
        await other.batch([
          { put: 'b', value: '2' },
          { put: 'a', value: '2' },
        ]);
      const b = await scope.get('b');
      scope.put('b', 'mine');
      scope.delete('c');
      const all = await scope.range({ reverse: true });
      return [a?.text(), b?.text(), ...all.map((entry) => `${entry.keyText}=${entry.text()}`)];
    });
    expect(runs).toBe(2);
    expect(seen).toEqual(['2', '2', 'b=mine', 'a=2']);
    expect((await kv.get('b'))?.text()).toBe('mine');
    const thrown = await codeOf(() =>
      kv.transact((scope) => {
        scope.put('a', 'never');
        throw new Error('mine');
      }),
    );
    expect(thrown).toMatchObject({ message: 'mine' });
    expect((await kv.get('a'))?.text()).toBe('2');
  });

  test('of an empty store sees nothing that came since', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const [kv, other] = [cluster.client(), cluster.client()];
    const seen = await kv.transact(async (scope) => {
      const first = await scope.get('a');
      await other.batch([
        { put: 'a', value: '1' },
        { put: 'b', value: '1' },
      ]);
      return [first, await scope.get('b'), (await scope.range()).length];
    });
    expect(seen).toEqual([undefined, undefined, 0]);
  });

  test('names the keys that conflicted', async () => {
    await using cluster = await testCluster({ nodes: 1 });
    const [kv, other] = [cluster.client(), cluster.client()];
    const error = await codeOf(() =>
      kv.transact(
        async (scope) => {
          await scope.get('quiet');
          const hot = await number(scope.get('hot'));
          await other.put('hot', `${hot + 1}`);
          scope.put('hot', 'mine');
        },
        { attemptsMax: 3 },
      ),
    );
    expect(error).toMatchObject({ code: 'CONFLICT', outcome: 'none', details: { attempts: 3 } });
    expect((error as { details: { changed: unknown[] } }).details.changed).toEqual([
      { key: 'hot', readRevision: 2, revision: 3 },
    ]);
  });

  test('a range that it read must not have got or lost a key', async () => {
    await using cluster = await testCluster({ nodes: 3 });
    const [kv, other] = [cluster.client(), cluster.client()];
    await kv.put('seat/1', 'taken');
    let runs = 0;
    await kv.transact(async (scope) => {
      const taken = await scope.range({ prefix: 'seat/' });
      if (++runs === 1) await other.put('seat/2', 'taken');
      scope.put(`seat/${taken.length + 1}`, 'mine');
    });
    expect(runs).toBe(2);
    expect((await kv.get('seat/3'))?.text()).toBe('mine');
  });

  test('money is neither made nor lost while leaders are killed', async () => {
    await using cluster = await testCluster({ nodes: 3, seed: 7 });
    const accounts = ['a', 'b', 'c', 'd'].map((name) => `account/${name}`);
    const clients = [1, 2, 3].map(() => cluster.client());
    const first = clients[0] as Kvorum;
    await first.batch(accounts.map((put) => ({ put, value: '100' })));
    let moved = 0;
    const move = async (kv: Kvorum, round: number): Promise<void> => {
      const from = accounts[round % 4] as string;
      const to = accounts[(round * 7 + 1) % 4] as string;
      if (from === to) return;
      await kv.transact(
        async (scope) => {
          const [left, right] = [await number(scope.get(from)), await number(scope.get(to))];
          if (left < 5) return;
          scope.put(from, `${left - 5}`);
          scope.put(to, `${right + 5}`);
        },
        { timeoutMs: 60_000, attemptsMax: 1_000 },
      );
      moved++;
    };
    const work = clients.map(async (kv, index) => {
      for (let round = 0; round < 40; round++) await move(kv, round + index);
    });
    const transferCount = clients.length * 40;
    const checkSum = async (): Promise<void> => {
      const { results } = await first.txn({ success: [{ range: { prefix: 'account/' } }] }, { timeoutMs: 60_000 });
      expect(results[0]?.entries?.reduce((total, entry) => total + Number(entry.text()), 0)).toBe(400);
    };
    for (const killAfter of [20, 50, 80]) {
      while (moved < killAfter) await checkSum();
      expect(moved, 'the transfers before a kill').toBeLessThan(killAfter + 20);
      const leader = cluster.leader as string;
      cluster.kill(leader);
      await checkSum();
      cluster.restart(leader);
    }
    await Promise.all(work);
    await checkSum();
    expect(moved).toBe(transferCount);
  });
});

describe('a function', () => {
  test('reads its own writes as of the call, whatever it writes meanwhile', async () => {
    await using cluster = await testCluster();
    const kv = cluster.client();
    await kv.batch([
      { put: 'a/1', value: 'old' },
      { put: 'a/2', value: 'old' },
    ]);
    const seen = await kv.transact(async (scope) => {
      const [one, all] = [scope.get('a/1'), scope.range({ prefix: 'a/' })];
      scope.put('a/1', 'new');
      return [await one, ...(await all)].map((entry) => entry?.text());
    });
    expect(seen).toEqual(['old', 'old', 'old']);
    expect((await kv.get('a/1'))?.text()).toBe('new');
  });

  test('runs again when history was compacted between two of its reads', async () => {
    await using cluster = await testCluster();
    const kv = cluster.client();
    await kv.put('a', '1');
    let runs = 0;
    await kv.transact(async (scope) => {
      await scope.get('a');
      if (runs++ === 0) await kv.compact((await kv.put('z', '1')).revision);
      await scope.get('b');
      scope.put('c', '1');
    });
    expect(runs).toBe(2);
  });
});

test('stamped keys are returned in write order', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const inner = `q/${'1'.padStart(16, '0')}`;
  const prefixes = [inner, ...Array.from({ length: 3_000 }, () => 'q/')];
  const { results } = await kv.txn({
    success: prefixes.map((putStamped, n) => ({ putStamped, value: String(n) })),
  });
  expect(results.map(({ entry }) => entry?.text())).toEqual(prefixes.map((_, n) => String(n)));
});

test('steps that change a value return the previous entry', async () => {
  await using c = await testCluster();
  const kv = c.client();
  await kv.batch(['a', 'b', 'c', 'd'].map((put) => ({ put, value: '5' })));
  const previous = true;
  const { results } = await kv.txn({
    success: [
      { increment: 'a', previous },
      { min: 'b', value: 3, previous },
      { max: 'c', value: 3, previous },
      { append: 'd', value: 'x', previous },
      { increment: 'e', previous },
    ],
  });
  expect(results.map((result) => result.previous?.text())).toEqual(['5', '5', '5', '5', undefined]);
  expect(results.map(({ entry }) => entry?.text())).toEqual(['6', '3', '5', '5x', '1']);
  const counted = await kv.increment('a', 2, { previous });
  expect([counted.previous?.text(), counted.value]).toEqual(['6', 8]);
  expect(await kv.increment('a')).not.toHaveProperty('previous');
});
