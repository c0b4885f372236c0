// Writing and reading a log: streams, expected versions, transactions, codecs, erasing and the checks on opening.

import { create, fromBinary, toBinary } from '@bufbuild/protobuf';
import { DurationSchema } from '@bufbuild/protobuf/wkt';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { log } from '../../src/kit/index.js';
import { listEvents } from '../../src/kit/log/inspect.js';
import { errorOf } from '../errors.js';
import { watchUnhandled } from '../testing/test-cluster-fixture.js';
import { backupOf } from './faults.js';
import { added, collect, fresh, schemas, withLostResponses, withNode } from './log-fixture.js';

watchUnhandled();

describe('append', () => {
  test('numbers the events of each stream, and orders all events by position', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      const first = await events.append('a', [added(1), { type: 'Noted', data: 'x' }], fresh);
      const published = await events.publish(added(2));
      const other = await events.append('a/b', [added(3)], fresh);
      const last = await events.append('a', [added(4)], { expected: first.version });
      expect(await collect(events.read('a', { from: 2 }))).toEqual([
        { id: first.ids[1], type: 'Noted', data: 'x', stream: 'a', version: 2, timeMs: expect.any(Number) },
        { id: last.ids[0], ...added(4), stream: 'a', version: 3, timeMs: expect.any(Number) },
      ]);
      const positions = (await collect(listEvents(kv, 'log/'))).map(({ position }) => position);
      expect(positions.slice(1)).toEqual([first, published, other, last].map(({ position }) => position));
      expect(await collect(events.read('missing'))).toEqual([]);
    }));

  test.for([
    ['behind', 1],
    ['ahead of', 3],
  ] as const)('refuses a version that is %s the stream', ([, expected]) =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      await events.append('a', [added(1), added(2)], fresh);
      const conflict = { code: 'CONFLICT', outcome: 'none', details: { stream: 'a', expected, version: 2 } };
      expect(await errorOf(events.append('a', [added(3)], { expected }))).toMatchObject(conflict);
      const inside = kv.transact((tx) => events.in(tx).append('a', [added(3)], { expected }));
      expect(await errorOf(inside)).toMatchObject(conflict);
      expect(await collect(listEvents(kv, 'log/'))).toHaveLength(2);
    }),
  );

  test('finds its own events after a lost response, and only its own', () =>
    withNode(async (kv, cluster) => {
      const events = log(cluster.client({ name: 'writer', timeoutMs: 500 }), 'log/', schemas);
      await events.append('a', [added(1)], fresh);
      const append = (): Promise<unknown> => events.append('a', [added(2)], { expected: 1 });
      const result = await withLostResponses(cluster, 'writer', append);
      const stored = await collect(listEvents(kv, 'log/'));
      expect(stored).toHaveLength(2);
      expect(result).toEqual({ version: 2, position: stored[1]?.position, ids: [stored[1]?.id] });
      expect((await errorOf(withLostResponses(cluster, 'writer', append))).code).toBe('CONFLICT');
    }));

  test('a publish whose response is lost reports that, and is not repeated', () =>
    withNode(async (kv, cluster) => {
      const events = log(cluster.client({ name: 'writer', timeoutMs: 500 }), 'log/', schemas);
      await events.publish(added(1));
      const error = await errorOf(withLostResponses(cluster, 'writer', () => events.publish(added(2))));
      expect(error.outcome).toBe('unknown');
      expect(await collect(listEvents(kv, 'log/'))).toHaveLength(2);
    }));
});

describe('in a transaction', () => {
  test('events commit with the other writes, or not at all', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      const place = (isSoldOut: boolean): Promise<void> =>
        kv.transact(async (tx) => {
          tx.increment('orders');
          events.in(tx).publish(added(1));
          await events.in(tx).append('a', [added(2)], fresh);
          await events.in(tx).append('a', [added(3)], { expected: 1 });
          if (isSoldOut) throw new Error('sold out');
        });
      await expect(place(true)).rejects.toThrow('sold out');
      expect(await kv.count({ prefix: 'log/e/' })).toBe(0);
      await place(false);
      const stored = await collect(listEvents(kv, 'log/'));
      expect(stored.map(({ version }) => version)).toEqual([undefined, 1, 2]);
      expect((await kv.get('orders'))?.text()).toBe('1');
    }));

  test('of two concurrent appends at one version, one fails', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      const both = kv.transact((tx) => Promise.all([1, 2].map((n) => events.in(tx).append('a', [added(n)], fresh))));
      expect((await errorOf(both)).code).toBe('CONFLICT');
      const racing = [1, 2].map((n) => kv.transact((tx) => events.in(tx).append('b', [added(n)], fresh)));
      const outcomes = (await Promise.allSettled(racing)).map(({ status }) => status);
      expect(outcomes.sort()).toEqual(['fulfilled', 'rejected']);
      expect(await kv.count({ prefix: 'log/e/' })).toBe(1);
    }));
});

describe('schemas', () => {
  test('each type has its own codec and version, such as protobuf', () =>
    withNode(async (kv) => {
      const Waited = {
        schema: z.object({ seconds: z.bigint() }),
        codec: {
          encode: (value: { seconds: bigint }) => toBinary(DurationSchema, create(DurationSchema, value)),
          decode: (bytes: Uint8Array) => fromBinary(DurationSchema, bytes),
        },
      };
      const old = log(kv, 'log/', { Waited, Added: z.number() });
      await old.append(
        'a',
        [
          { type: 'Waited', data: { seconds: 10n } },
          { type: 'Added', data: 1 },
        ],
        fresh,
      );
      expect((await collect(listEvents(kv, 'log/'))).map(({ body }) => [...body])[0]).toEqual([8, 10]);

      const Added = { schema: schemas.Added, version: 2, upgrade: (n: unknown) => ({ n }) };
      const current = log(kv, 'log/', { Waited, Added });
      await current.append('a', [added(2)], { expected: 2 });
      expect((await collect(current.read('a'))).map(({ data }) => data)).toEqual([
        { seconds: 10n },
        { n: 1 },
        { n: 2 },
      ]);
      expect((await errorOf(collect(old.read('a')))).code).toBe('INVALID_VALUE');
      expect((await errorOf(collect(log(kv, 'log/', { Added }).read('a')))).message).toContain(
        'no schema for the type',
      );
    }));

  test('bad input is refused with its cause, and nothing is written', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      const bus = log(kv, 'bus/', schemas, { keepMs: 600_000 });
      const cases: [() => unknown, string][] = [
        [() => log(kv, 'log', schemas), 'prefix must end in a separator'],
        [() => log(kv, 'log/', schemas.Added as never), 'a schema for each event type'],
        [() => log(kv, 'log/', schemas, { keepMs: 5 }), 'keepMs must be an integer 600000'],
        [() => log(Promise.resolve(kv) as never, 'log/', schemas), 'takes a client'],
        [() => events.publish({ type: 'Added', data: { n: 'one' } } as never), 'expected number'],
        [() => events.publish({ type: 'toString', data: 1 } as never), 'its types are Added, Noted'],
        [() => events.publish({ type: 'Noted', data: 'x'.repeat(524_288) }), 'the limit is 524288'],
        [() => events.append('a\0b', [added(1)], fresh), 'without NUL'],
        [() => events.append('a', [], fresh), 'at least one event'],
        [() => events.append('a', [added(1)], undefined as never), 'expected must be an integer'],
        [() => events.append('a', new Array(1_001).fill(added(1)) as never, fresh), 'the limit is 1000'],
        [() => bus.append('a', [added(1)], fresh), 'has keepMs'],
        [() => events.follow('a/b', { Added: () => 1 }), 'must not contain a slash'],
        [() => events.follow('a', { Addde: () => 1 } as never), 'no schema for the type "Addde"'],
        [() => events.follow('a', {}), 'at least one event type'],
        [() => events.follow('a', { Added: () => 1 }, { from: 'last' as never }), "'first' or 'now'"],
        [() => events.on('a', { Added: () => 1 }, { paralel: 2 } as never), 'not an option of on'],
      ];
      for (const [call, message] of cases) await expect(async () => call()).rejects.toThrow(message);
      expect(await kv.count()).toBe(0);
    }));
});

describe('erase', () => {
  test('removes the data of one stream, and keeps ids and versions', () =>
    withNode(async (kv) => {
      const events = log(kv, 'log/', schemas);
      const secrets = Array.from({ length: 300 }, () => ({ type: 'Noted', data: 'secret' }) as const);
      const { ids } = await events.append('ada', secrets, fresh);
      await events.append('adam', [added(1)], fresh);
      expect([await events.erase('ada'), await events.erase('ada')]).toEqual([300, 0]);
      expect(
        (await collect(events.read('ada'))).map(({ id, version, data, erased }) => [id, version, data, erased]),
      ).toEqual(ids.map((id, at) => [id, at + 1, undefined, true]));
      expect((await kv.range().all()).filter((entry) => entry.text().includes('secret'))).toEqual([]);

      const { position } = await events.append('ada', [added(2)], { expected: 300 });
      const seen: unknown[] = [];
      const note = ({ data }: { data: unknown }): number => seen.push(data);
      await events.follow('all', { Added: note, Noted: note }).reached(position);
      expect(seen).toEqual([{ n: 1 }, { n: 2 }]);
    }));

  test('does not bring back an event that a restore has removed', () =>
    withNode(async (kv, cluster) => {
      const events = log(kv, 'log/', schemas);
      const { ids } = await events.append('a', [added(1)], fresh);
      const backup = await backupOf(kv);
      await events.append('a', [added(2)], { expected: 1 });
      let restored: Promise<unknown> | undefined;
      const slow = cluster.client();
      const txn = slow.txn.bind(slow);
      slow.txn = async (...given) => {
        await (restored ??= cluster.restore(backup).then(() => slow.get('reconnect').catch(() => 0)));
        return txn(...given);
      };
      await log(slow, 'log/', schemas).erase('a');
      expect(await collect(events.read('a'))).toMatchObject([{ id: ids[0], erased: true }]);
    }));
});

describe('opening', () => {
  test('with another keepMs is refused, also when two processes create the log at once', () =>
    withNode(async (kv) => {
      const racing = [undefined, 600_000].map((keepMs) => log(kv, 'log/', schemas, { keepMs }).publish(added(1)));
      const outcomes = (await Promise.allSettled(racing)).map(({ status }) => status);
      expect(outcomes.sort()).toEqual(['fulfilled', 'rejected']);
      const other = log(kv, 'log/', schemas, { keepMs: 700_000 });
      await expect(kv.transact((tx) => other.in(tx).publish(added(1)))).rejects.toThrow('opened with keepMs 700000');
      const follower = other.follow('a', { Added: () => 1 }).on('error', () => undefined);
      await expect(follower.started).rejects.toThrow('opened with keepMs 700000');
      expect(await kv.count({ prefix: 'log/e/' })).toBe(1);
    }));

  test('is refused while an event or a cursor is ahead of the store', () =>
    withNode(async (kv) => {
      const ahead = `${(5_000).toString(16).padStart(16, '0')}0000`;
      await kv.put(`log/e/${ahead}`, '{"id":"1","type":"Added","timeMs":0}\n{"n":1}');
      await kv.put('other/c/a/cursor', JSON.stringify({ kind: 'follow', position: ahead, types: ['Added'] }));
      const events = log(kv, 'log/', schemas);
      const rejection = {
        code: 'FUTURE_REVISION',
        message: expect.stringContaining('kvorum raise-revision 5000'),
      };
      expect(await errorOf(events.publish(added(2)))).toMatchObject(rejection);
      const follower = log(kv, 'other/', schemas).follow('a', { Added: () => 1 });
      follower.on('error', () => undefined);
      expect(await errorOf(follower.reached('f'.repeat(20), { timeoutMs: 2_000 }))).toMatchObject(rejection);
      await kv.raiseRevision(5_000);
      expect((await events.publish(added(2))).position > ahead).toBe(true);
    }));
});
