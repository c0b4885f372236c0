// Watches on a cluster in virtual time: what they deliver, also under faults.

import { describe, expect, test } from 'vitest';
import type { Watch, WatchBatch, WatchOptions } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { withCluster } from '../testing/test-cluster-fixture.js';
import { survivorsOf } from '../survivors.js';

/** Takes batches until one has everything through the revision. */
async function through(watch: Watch, revision: number): Promise<WatchBatch[]> {
  const batches: WatchBatch[] = [];
  for (;;) {
    const { value, done } = await watch.next();
    if (done === true) throw new Error(`the watch ended before revision ${revision}`);
    batches.push(value);
    if (value.revision >= revision && !value.more) return batches;
  }
}

/** `+key=value@revision` or `-key@revision`; with `previous`, the previous value follows a `<`. */
function reported(batches: readonly WatchBatch[]): string[] {
  return batches.flatMap(({ events }) =>
    events.map(({ kind, keyText, entry, previous, revision }) => {
      const now = kind === 'put' ? `+${keyText}=${entry?.text()}` : `-${keyText}`;
      return `${now}@${revision}${previous === undefined ? '' : `<${previous.text()}`}`;
    }),
  );
}

const clusterId = expect.any(String);

describe('a watch gives', () => {
  test('later changes of its keys, with their previous values', () =>
    withCluster(async (kv) => {
      await kv.put('a/1', 'old');
      await using watch = kv.watch({ prefix: 'a/', previous: true });
      const began = await watch.started;
      expect(began).toBe(1);
      await kv.put('a/1', 'x');
      await kv.put('b/1', 'no');
      await kv.batch([{ put: 'a/2', value: 'y' }, { put: 'b/2', value: 'no' }, { delete: 'a/1' }]);
      const { revision } = await kv.put('a/1', 'z');
      const batches = await through(watch, revision);
      expect(reported(batches)).toEqual(['+a/1=x@2<old', '+a/2=y@4', '-a/1@4<x', '+a/1=z@5']);
      expect(batches.map(({ revision: of, more }) => [of, more])).toEqual([
        [2, false],
        [4, false],
        [5, false],
      ]);
      expect(watch.status).toEqual({ state: 'live', revision });
    }));

  test.each<[WatchOptions, string[]]>([
    [{ startRevision: 2 }, ['+a=2@2', '-a@3', '+b=4@4', '+c=5@5']],
    [{ startRevision: 2, filter: 'puts' }, ['+a=2@2', '+b=4@4', '+c=5@5']],
    [{ startRevision: 1, filter: 'deletes' }, ['-a@3']],
    [{ startRevision: 1, key: 'a' }, ['+a=1@1', '+a=2@2', '-a@3']],
    [{ startRevision: 1, ranges: [{ start: 'b' }, { start: 'bb', end: 'c' }] }, ['+b=4@4', '+c=5@5']],
    [{ startAfter: { revision: 3 } }, ['+b=4@4', '+c=5@5']],
    [{ current: true }, ['+b=4@4', '+c=5@5']],
    [{ startRevision: 4, readFrom: 'leader' }, ['+b=4@4', '+c=5@5']],
    [{ startRevision: 6 }, []],
  ])('with %j what was written: %j', (options, expected) =>
    withCluster(async (kv) => {
      await kv.put('a', '1');
      await kv.put('a', '2');
      await kv.delete('a');
      await kv.put('b', '4');
      await kv.put('c', '5');
      await using watch = kv.watch(options);
      await watch.started;
      // Whatever the keys and the filter, one of these comes in the end.
      await kv.batch([
        { put: 'a', value: 'last' },
        { put: 'b', value: 'last' },
      ]);
      const { revision } = await kv.delete({ start: 'a' });
      const batches = await through(watch, options.filter === 'puts' ? revision - 1 : revision);
      expect(reported(batches).filter((line) => !/@[67]/.test(line))).toEqual(expected);
    }),
  );

  test('thousands of old changes in order, and goes on in another process from any of them', () =>
    withCluster(async (kv) => {
      for (let i = 0; i < 40; i++) {
        const steps = Array.from({ length: 50 }, (_, at) => ({ put: `k/${at}`, value: 'x'.repeat(i * 20) }));
        await kv.batch(steps);
      }
      await using watch = kv.watch({ startRevision: 1 });
      const batches = await through(watch, 40);
      expect(reported(batches)).toHaveLength(2_000);
      expect(new Set(reported(batches)).size).toBe(2_000);
      for (const at of [0, 7, 38]) {
        await using later = kv.watch({ startAfter: batches[at]?.position });
        expect(reported(await through(later, 40))).toEqual(reported(batches.slice(at + 1)));
      }
    }));

  test('one transaction of many large values in parts that belong together', () =>
    withCluster(async (kv) => {
      const value = 'v'.repeat(100_000);
      await kv.batch(Array.from({ length: 8 }, (_, at) => ({ put: `k${at}`, value })));
      await kv.put('after', '');
      await using watch = kv.watch({ startRevision: 1 });
      const batches = await through(watch, 2);
      expect(batches.map(({ more, isFirst }) => [more, isFirst])).toEqual([
        [true, true],
        ...Array.from({ length: 6 }, () => [true, false]),
        [false, false],
        [false, true],
      ]);
      // From within the transaction.
      await using later = kv.watch({ startAfter: batches[2]?.position });
      expect(reported(await through(later, 2))).toEqual(reported(batches.slice(3)));
    }));
});

test('ranges that are too many, or too long for one watch, are refused at once', () =>
  withCluster((kv) => {
    const rangesOf = (count: number, bytes: number): WatchOptions => ({
      ranges: Array.from({ length: count }, (_, at) => ({ start: `${at}`.padEnd(bytes, 'x') })),
    });
    expect(() => kv.watch(rangesOf(65, 2))).toThrow('1 .. 64 ranges');
    expect(() => kv.watch(rangesOf(17, 4_000))).toThrow(/take \d+ bytes, the limit is 65536/);
    kv.watch(rangesOf(16, 4_000)).close();
    return Promise.resolve();
  }));

test('a watch from a revision that is still to come keeps no read waiting', () =>
  withCluster(async (kv, cluster) => {
    const { revision } = await kv.put('a', 'now');
    await using watch = kv.watch({ key: 'a', startRevision: revision + 100 });
    await cluster.advance(1_000);
    const read = kv.get('a', { consistency: 'serializable', timeoutMs: 1_000 });
    expect((await read)?.text()).toBe('now');
    expect(watch.status.revision).toBeLessThan(revision + 100);
  }));

test('an unread watch blocks no other call and misses nothing', () =>
  withCluster(async (kv) => {
    await using idle = kv.watch();
    await using other = kv.watch();
    await Promise.all([idle.started, other.started]);
    const value = 'v'.repeat(100_000);
    for (let i = 0; i < 30; i++) await kv.put(`k${i}`, value);
    const batches = await through(other, 30);
    expect(batches).toHaveLength(30);
    expect(idle.status.revision).toBeLessThan(30);
    expect(reported(await through(idle, 30))).toEqual(reported(batches));
  }));

test('watches beyond the 4,000 of a connection wait until others are closed', async () => {
  await using cluster = await testCluster({ nodes: 2, seed: 1 });
  const kv = cluster.client();
  const watches = Array.from({ length: 8_001 }, (_, at) => kv.watch({ key: String(at) }));
  const liveCount = (): number => watches.filter(({ status }) => status.state === 'live').length;
  await cluster.advance(2_000);
  expect(liveCount()).toBe(8_000);
  watches.find(({ status }) => status.state === 'live')?.close();
  await cluster.advance(1_500);
  expect(liveCount()).toBe(8_000);
});

describe('a watch goes on', () => {
  test('from its position however long it is unread, and blocks no other call', () =>
    withCluster(async (kv, cluster) => {
      await using unread = kv.watch({ startRevision: 1 });
      await using read = kv.watch({ startRevision: 1 });
      const value = 'v'.repeat(20_000);
      for (let i = 1; i <= 60; i++) await kv.put(`k/${i}`, value);
      expect(await through(read, 60)).toHaveLength(60);
      // Longer than a node may be silent: nothing is wrong with it.
      await cluster.advance(20_000);
      expect(await through(unread, 60)).toHaveLength(60);
    }));

  test.each([1, 2, 3, 4, 5, 6])('while nodes crash, are cut off and come back (seed %i)', (seed) =>
    withCluster(async (kv, cluster) => {
      const watching = cluster.client();
      await using watch = watching.watch({ prefix: 'k/', startRevision: 1 });
      const last = 160;
      const seen = through(watch, last + Math.floor((last - 1) / 20));
      for (let i = 1; i <= last; i++) {
        await kv.put(`k/${i % 10}`, String(i));
        const node = cluster.nodes[(i / 20 + seed) % 3];
        if (i % 20 !== 0 || node === undefined) continue;
        const others = cluster.nodes.filter((other) => other !== node);
        const isCut = i % 40 === 0;
        if (isCut) cluster.partition([node], others);
        else cluster.crash(node);
        await kv.put('elsewhere', '');
        await cluster.advance(i * 10);
        if (isCut) cluster.heal();
        else cluster.restart(node);
        await cluster.waitFor(() => cluster.isReady);
      }
      const numbers = (await seen).flatMap(({ events }) => events.map(({ entry }) => Number(entry?.text())));
      expect(numbers).toEqual(Array.from({ length: last }, (_, i) => i + 1));
    }, seed),
  );

  test('with a resync when history is compacted', () =>
    withCluster(async (kv, cluster) => {
      for (let i = 1; i <= 20; i++) await kv.put(`k/${i % 5}`, String(i));
      await kv.delete('k/0');
      await kv.compact(21);
      // Until every node has applied it.
      await cluster.advance(1_000);
      await using watch = kv.watch({ startRevision: 3 });
      const [set, ...rest] = await through(watch, 21);
      expect(rest).toEqual([]);
      expect(set).toMatchObject({
        kind: 'resync',
        reason: 'compacted',
        revision: 21,
        isFirst: true,
        more: false,
      });
      expect(reported(set === undefined ? [] : [set])).toEqual([
        '+k/1=16@16',
        '+k/2=17@17',
        '+k/3=18@18',
        '+k/4=19@19',
      ]);
      await kv.put('k/0', 'new');
      expect(reported(await through(watch, 22))).toEqual(['+k/0=new@22']);
      await using strict = kv.watch({ startRevision: 21, resync: false });
      expect(await errorOf(strict.next())).toMatchObject({ code: 'COMPACTED' });
      expect(await strict.next()).toEqual({ done: true, value: undefined });
    }));
});

describe('a live view', () => {
  test('matches the store, applies each transaction as a whole, and reports the changes', () =>
    withCluster(async (kv, cluster) => {
      await kv.batch([
        { put: 'u/1', value: 'Ada' },
        { put: 'u/2', value: 'Bob' },
      ]);
      await using users = await kv.live({ prefix: 'u/' });
      expect([...users].map((entry) => entry.text())).toEqual(['Ada', 'Bob']);
      const changes = users.changes();
      await kv.put('u/1', 'Eve');
      const { revision } = await kv.batch([{ delete: 'u/2' }, { put: 'u/0', value: 'Zoe' }]);
      await users.reached(revision);
      expect([...users].map(({ keyText }) => keyText)).toEqual(['u/0', 'u/1']);
      expect([users.size, users.has('u/2'), users.get('u/1')?.text(), users.revision]).toEqual([2, false, 'Eve', 3]);
      const { value } = (await changes.next()) as { value: WatchBatch };
      expect(reported([value]).sort()).toEqual(['+u/0=Zoe@3', '+u/1=Eve@2<Ada', '-u/2@3<Bob']);
      cluster.crash(cluster.leader);
      const later = await kv.put('u/9', 'Kim');
      await users.reached(later.revision);
      expect(users.get('u/9')?.modRevision).toBe(later.revision);
      users.close();
      expect(await changes.next()).toMatchObject({ value: { revision: later.revision } });
      expect(await changes.next()).toEqual({ done: true, value: undefined });
    }));
});

test('a slow reader of a live view gets each key once', () =>
  withCluster(async (kv) => {
    await kv.put('a', 'old');
    await using view = await kv.live();
    const changes = view.changes();
    for (const value of ['1', '2', '3']) await kv.put('a', value);
    await kv.put('b', 'gone');
    const { revision } = await kv.delete('b');
    await view.reached(revision);
    const { value } = (await changes.next()) as { value: WatchBatch };
    expect(reported([value])).toEqual(['+a=3@4<old']);
  }));

test('a reader that never catches up does not keep what it has read', () =>
  withCluster(async (kv, cluster) => {
    await Promise.all(Array.from({ length: 100 }, () => kv.put('k', 'v'.repeat(20_000))));
    await using watch = kv.watch({ startRevision: 1 });
    const read: WeakRef<WatchBatch>[] = [];
    while (read.length < 80) {
      await cluster.advance(50);
      read.push(new WeakRef((await watch.next()).value as WatchBatch));
    }
    // The window has room for 13 of them.
    expect(await survivorsOf(read)).toBeLessThan(25);
    expect(reported(await through(watch, 100))).toHaveLength(20);
  }));

test('an aborted watch drops unread batches, and its position is after the last one read', () =>
  withCluster(async (kv, cluster) => {
    for (const value of ['1', '2', '3']) await kv.put('a', value);
    const stop = new AbortController();
    const watch = kv.watch({ startRevision: 1, signal: stop.signal });
    await cluster.waitFor(() => watch.status.revision === 3);
    await through(watch, 1);
    stop.abort();
    expect(await errorOf(watch.next())).toMatchObject({ code: 'ABORTED' });
    expect(watch.position).toEqual({ revision: 1, clusterId });
  }));

test('a position with a sub that no revision has is refused before anything is sent', () =>
  withCluster(async (kv) => {
    const position = { revision: 1, sub: 2 ** 32 };
    await kv.put('a', '1');
    const rejection = await errorOf(kv.changesSince(position));
    expect([rejection.code, rejection.message]).toEqual(['INVALID_ARGUMENT', expect.stringMatching(/position.sub/)]);
    expect(() => kv.watch({ startAfter: position })).toThrow(/startAfter.sub/);
  }));

describe('a closed client', () => {
  test('ends loops without an error, and says so in their status', () =>
    withCluster(async (kv, cluster) => {
      const client = cluster.client();
      const watch = client.watch({ startRevision: 1 });
      const view = await client.live();
      const changes = view.changes();
      await kv.put('a', '1');
      await kv.put('b', '2');
      expect(reported(await through(watch, 1))).toEqual(['+a=1@1']);
      await view.reached(2);
      const waiting = changes.next().then(() => changes.next());
      await client.close();
      expect(reported(await through(watch, 2))).toEqual(['+b=2@2']);
      expect(await watch.next()).toEqual({ done: true, value: undefined });
      expect(await waiting).toEqual({ done: true, value: undefined });
      expect([watch.status.state, view.status.state, watch.position]).toEqual([
        'ended',
        'ended',
        { revision: 2, clusterId },
      ]);
      expect(view.get('a')?.text()).toBe('1');
    }));
});

describe('the position of a watch', () => {
  test.each([0, 1, 4])('goes on where its reader left it, after %i batches of many', (taken) =>
    withCluster(async (kv, cluster) => {
      await kv.batch(Array.from({ length: 8 }, (_, at) => ({ put: `k${at}`, value: 'v'.repeat(60_000) })));
      for (let i = 0; i < 10; i++) await kv.put('k', String(i));
      const all = reported(await through(kv.watch({ startRevision: 1 }), 11));
      const watch = kv.watch({ startRevision: 1 });
      const batches: WatchBatch[] = [];
      for (let left = taken; left > 0; left--) batches.push((await watch.next()).value as WatchBatch);
      // More has arrived than was read.
      await cluster.advance(1_000);
      await watch.return?.();
      await watch[Symbol.asyncDispose]();
      const rest = await through(kv.watch({ startAfter: watch.position }), 11);
      expect(reported([...batches, ...rest])).toEqual(all);
    }),
  );
});

describe('what others write', () => {
  test('moves the position of a watch, and a view, though it changes none of their keys', () =>
    withCluster(async (kv, cluster) => {
      await using watch = kv.watch({ prefix: 'mine/' });
      await using view = await kv.live({ prefix: 'mine/' });
      const { revision } = await kv.put('mine/1', 'x');
      expect(reported(await through(watch, revision))).toHaveLength(1);
      const later = await kv.put('theirs/1', 'x');
      await view.reached(later.revision);
      expect(view.revision).toBe(later.revision);
      await cluster.waitFor(() => watch.position?.revision === later.revision);
      await kv.put('mine/2', 'y');
      await using next = kv.watch({ prefix: 'mine/', startAfter: watch.position });
      expect(reported(await through(next, later.revision + 1))).toEqual([`+mine/2=y@${later.revision + 1}`]);
    }));
});

describe('changesSince', () => {
  test('fails under its own name', () =>
    withCluster(async (kv) => {
      expect(await errorOf(kv.changesSince(7))).toMatchObject({
        code: 'FUTURE_REVISION',
        message: expect.stringMatching(/^changesSince: /),
      });
    }));

  test('gives in pages what a watch gives', () =>
    withCluster(async (kv) => {
      for (let i = 1; i <= 10; i++) {
        await kv.batch([
          { put: `a/${i}`, value: String(i) },
          { put: `b/${i}`, value: String(i) },
        ]);
      }
      const events: string[] = [];
      let position = { revision: 2 } as WatchBatch['position'];
      for (let more = true; more;) {
        const page = await kv.changesSince(position, { prefix: 'a/', limit: 3 });
        events.push(...page.events.map(({ keyText }) => keyText));
        ({ position, more } = page);
      }
      expect(events).toEqual(Array.from({ length: 8 }, (_, i) => `a/${i + 3}`));
      expect(position).toEqual({ revision: 10, clusterId });
    }));
});
