// Typed collections on a simulated cluster: validation before sending, how invalid stored values are
// reported, ids staying within their prefix, and upgrades of old values.

import { type } from 'arktype';
import protobuf from 'protobufjs';
import * as v from 'valibot';
import { describe, expect, expectTypeOf, test } from 'vitest';
import { z } from 'zod';
import { ConflictError, type Collection, type CollectionEntry, type Kvorum } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';
import { errorOf } from '../errors.js';
import { withIndexedCollections } from './indexes/as-indexed.js';

const User = z.object({ name: z.string(), age: z.int().min(0), tags: z.array(z.string()).default([]) });
type User = z.output<typeof User>;

const ada = { name: 'Ada', age: 36, tags: ['author'] };

class Amount {
  readonly cents = 5;
}

/** For the scenarios that meet a documented difference of indexed collections. */
async function withPlainClient(scenario: (kv: Kvorum) => Promise<void>): Promise<void> {
  await using cluster = await testCluster({ nodes: 3 });
  await scenario(cluster.client());
}

/** Runs the scenario with plain collections, and again with indexed ones. */
async function withClient(scenario: (kv: Kvorum) => Promise<void>): Promise<void> {
  await withPlainClient(scenario);
  await withPlainClient((kv) => scenario(withIndexedCollections(kv)));
}

/** Ids, with the codes of those whose values do not fit. */
const idsOf = (entries: Iterable<CollectionEntry<unknown>>): string =>
  [...entries].map(({ id, error }) => (error === undefined ? id : `${id}:${error.code}`)).join(' ');

describe('a value', () => {
  test.each([
    ['zod', User, 'age: Too small: expected number to be >=0'],
    [
      'valibot',
      v.object({ name: v.string(), age: v.pipe(v.number(), v.minValue(0)), tags: v.array(v.string()) }),
      'age: Invalid value: Expected >=0 but received -1',
    ],
    ['arktype', type({ name: 'string', age: 'number >= 0', tags: 'string[]' }), 'age: must be non-negative'],
  ])('is checked by %s before it is sent', (_name, schema, message) =>
    withClient(async (kv) => {
      const users = kv.collection('users/', schema);
      const { revision } = await users.put('1', ada);
      const found = await users.get('1');
      expect(found).toMatchObject({ id: '1', modRevision: revision, value: ada, error: undefined });
      expect(await users.get('2')).toBeUndefined();

      const error = await errorOf(() => users.put('1', { ...ada, age: -1 }));
      expect(error).toMatchObject({ code: 'INVALID_ARGUMENT', outcome: 'none' });
      expect(error.message).toBe(`put users/1: ${message}`);
      expect(error.details).toMatchObject({ operation: 'put', key: 'users/1', issues: [{ path: 'age' }] });
      expect((await kv.getWithRevision('users/1')).revision).toBe(revision);
    }),
  );

  test('is stored as the schema gives it', () =>
    withClient(async (kv) => {
      const users = kv.collection('users/', User);
      const fromOutside: z.input<typeof User> & { isAdmin: boolean } = { name: 'Eve', age: 1, isAdmin: true };
      await users.put('1', fromOutside);
      expect((await kv.get('users/1'))?.json()).toEqual({ name: 'Eve', age: 1, tags: [] });
    }));

  test('that could not be read again is refused', () =>
    withClient(async (kv) => {
      const dates = z.object({ at: z.date() });
      const error = await errorOf(() => kv.collection('dates/', dates).put('1', { at: new Date(5) }));
      expect(error.code).toBe('INVALID_ARGUMENT');
      expect(error.message).toMatch(
        /^put dates\/1: the value would not read back as written, after decoding and validating it again: at: .*date/,
      );
      const lengths = kv.collection(
        'lengths/',
        z.string().transform((text) => text.length),
      );
      expect((await errorOf(() => lengths.put('1', 'four'))).code).toBe('INVALID_ARGUMENT');
      const odd = z.object({
        number: z.number().or(z.nan()),
        call: z.custom((given) => given instanceof Function),
      });
      for (const wrong of [
        { number: Number.NaN, call: test },
        { number: 1, call: test },
      ]) {
        expect((await errorOf(() => kv.collection('odd/', odd).put('1', wrong))).message).toContain(
          'would not read back as written',
        );
      }
      const amounts = kv.collection(
        'amounts/',
        z.instanceof(Amount).transform((amount) => ({ ...amount })),
      );
      expect((await errorOf(() => amounts.put('1', new Amount()))).message).toContain('would not read back as written');
      expect(await kv.count()).toBe(0);

      const coerced = kv.collection('dates/', z.object({ at: z.coerce.date() }));
      await coerced.put('1', { at: new Date(5) });
      expect((await coerced.get('1'))?.value.at.getTime()).toBe(5);
    }));

  test('with an asynchronous schema is rejected, without an unhandled rejection', () =>
    withClient(async (kv) => {
      const slow = v.pipeAsync(
        v.string(),
        v.checkAsync(() => Promise.reject(new Error('not heard'))),
      );
      const error = await errorOf(() => kv.collection('slow/', slow).put('1', 'x'));
      expect(error.message).toMatch(/^put slow\/1: the schema checks this value asynchronously/);
    }));
});

describe('the codec', () => {
  const message = new protobuf.Type('User')
    .add(new protobuf.Field('name', 1, 'string'))
    .add(new protobuf.Field('age', 2, 'uint32'))
    .add(new protobuf.Field('tags', 3, 'string', 'repeated'));

  test('may be one of four, or two functions', () =>
    withClient(async (kv) => {
      const events = z.object({ at: z.date(), data: z.instanceof(Uint8Array), note: z.string().optional() });
      const event = { at: new Date(5), data: Buffer.from([1, 2]), note: undefined };
      const packed = kv.collection('packed/', events, { codec: 'msgpack' });
      await packed.put('1', event);
      expect((await packed.get('1'))?.value).toEqual({ at: event.at, data: event.data });

      const names = kv.collection('names/', z.string(), { codec: 'text' });
      await names.put('1', 'Ada');
      expect([(await kv.get('names/1'))?.text(), (await names.get('1'))?.value]).toEqual(['Ada', 'Ada']);

      const files = kv.collection('files/', z.instanceof(Uint8Array), { codec: 'raw' });
      await files.put('1', Uint8Array.of(0, 255));
      expect([...((await files.get('1'))?.value ?? [])]).toEqual([0, 255]);

      const users = kv.collection('users/', User, {
        codec: {
          encode: (user) => message.encode(message.fromObject(user)).finish(),
          decode: (bytes) => message.toObject(message.decode(bytes)),
        },
      });
      await users.put('1', ada);
      expect((await users.get('1'))?.value).toEqual(ada);
      expect((await kv.get('users/1'))?.value).toEqual(Uint8Array.from(message.encode(ada).finish()));
    }));

  test('that cannot encode a value reports the key', () =>
    withClient(async (kv) => {
      const anything = kv.collection('any/', z.any());
      expect((await errorOf(() => anything.put('1', 5n))).message).toMatch(/^put any\/1: .*encoded: .*BigInt/);
      expect((await errorOf(() => anything.put('1', undefined))).message).toMatch(/^put any\/1: .*undefined/);
      const large = await errorOf(() => anything.put('1', 'x'.repeat(1_048_576)));
      expect(large).toMatchObject({ code: 'TOO_LARGE', details: { bytesMax: 1_048_576 } });
      expect(await kv.count()).toBe(0);
    }));
});

describe('an invalid stored value', () => {
  test('fails a get and an update, and is an entry of every stream', () =>
    withClient(async (kv) => {
      const users = kv.collection('users/', User);
      const watch = users.watch({ previous: true });
      await watch.started;
      await users.put('1', ada);
      await kv.put('users/2', '{"name":"Bob"}');
      await kv.put('users/3', 'no JSON');
      await users.put('4', ada);

      const misfit = await errorOf(() => users.get('2'));
      expect(misfit).toMatchObject({
        code: 'INVALID_VALUE',
        details: { key: 'users/2', issues: [{ path: 'age' }] },
      });
      expect(misfit.message).toMatch(/^read users\/2: the stored value does not fit the schema: age: /);
      expect((await errorOf(() => users.get('3'))).message).toMatch(/^read users\/3: .* cannot be decoded: /);
      const birthday = (user: CollectionEntry<User> | undefined): User | undefined =>
        user && { ...user.value, age: user.value.age + 1 };
      expect((await errorOf(() => users.update('3', birthday))).code).toBe('INVALID_VALUE');
      expect((await users.update('4', birthday))?.value.age).toBe(37);
      expect((await errorOf(() => kv.transact((tx) => users.in(tx).get('2')))).code).toBe('INVALID_VALUE');

      const all = '1 2:INVALID_VALUE 3:INVALID_VALUE 4';
      expect(idsOf(await users.range().all())).toBe(all);
      expect(idsOf(await kv.transact((tx) => users.in(tx).range()))).toBe(all);
      await using view = await users.live();
      expect(idsOf(view)).toBe(all);
      expect(() => view.get('2')?.value).toThrow('users/2');
      const seen: CollectionEntry<User>[] = [];
      for await (const { events } of watch) {
        for (const { entry } of events) if (entry !== undefined) seen.push(entry);
        if (seen.length === 5) break;
      }
      expect(idsOf(seen)).toBe(`${all} 4`);
      expect(JSON.stringify(seen[0])).toBe(JSON.stringify({ id: '1', value: ada, modRevision: 1 }));
      expect(JSON.stringify(seen[1])).toContain('"code":"INVALID_VALUE"');
    }));
});

describe('an id', () => {
  test('is the key without the prefix, in every option too', () =>
    withPlainClient(async (kv) => {
      const users = kv.collection('users/', User);
      for (const id of ['a1', 'a2', 'b1', 'b2']) await users.put(id, ada);
      for (const key of ['user', 'users.', 'users0', 'v']) await kv.put(key, 'of others');
      const range = async (options: Parameters<typeof users.range>[0]): Promise<string> =>
        idsOf(await users.range(options).all());
      expect(await range({})).toBe('a1 a2 b1 b2');
      expect(await range({ prefix: 'a' })).toBe('a1 a2');
      expect(await range({ start: 'a2' })).toBe('a2 b1 b2');
      expect(await range({ end: 'b2', reverse: true })).toBe('b1 a2 a1');
      expect(await range({ after: 'a1', limit: 2 })).toBe('a2 b1');
      expect(await range({ after: 'a2', reverse: true })).toBe('a1');
      expect(await kv.transact((tx) => users.in(tx).range({ start: 'b2' }).then(idsOf))).toBe('b2');
      expect([await users.count(), await users.count({ start: 'b' })]).toEqual([4, 2]);

      await using some = await users.live({ ranges: [{ prefix: 'b' }, { start: 'a2', end: 'a3' }] });
      expect(idsOf(some)).toBe('a2 b1 b2');
      await using one = await users.live({ key: 'a1' });
      expect([one.size, one.has('a1'), one.has('a2'), one.get('a1')?.value.name]).toEqual([1, true, false, 'Ada']);

      expect(await users.delete('a1')).toMatchObject({ deleted: 1 });
      expect(await users.delete({ prefix: 'b' })).toMatchObject({ deleted: 2 });
      expect((await errorOf(() => users.delete({}))).code).toBe('INVALID_ARGUMENT');
      expect(await users.delete({ start: '' })).toMatchObject({ deleted: 1 });
      expect(await kv.count()).toBe(4);
    }));

  test('has a character at least, and a key within the limit', () =>
    withPlainClient(async (kv) => {
      const users = kv.collection('users/', User);
      const wrong = { code: 'INVALID_ARGUMENT', message: 'id must be text of 1 .. 4090 bytes, not ""' };
      for (const call of [
        () => users.put('', ada),
        () => users.get(''),
        () => users.update('', () => ada),
        () => users.delete(''),
        () => kv.transact((tx) => users.in(tx).put('', ada)),
      ]) {
        expect(await errorOf(call)).toMatchObject(wrong);
      }
      const tooLong = await errorOf(() => users.put('x'.repeat(4_091), ada));
      expect(tooLong).toMatchObject({ code: 'TOO_LARGE', details: { bytes: 4_097, bytesMax: 4_096 } });
      await users.put('é'.repeat(2_045), ada);
      expect(idsOf(await users.range().all())).toBe('é'.repeat(2_045));
    }));

  test('of a collection inside another is one of the outer as well', () =>
    withClient(async (kv) => {
      await kv.collection('users/admins/', z.object({ rights: z.string() })).put('1', { rights: 'all' });
      const users = kv.collection('users/', User);
      expect(idsOf(await users.range().all())).toBe('admins/1:INVALID_VALUE');
      for (const prefix of ['', 'users', 'ключ', 'x'.repeat(4_097)]) {
        expect((await errorOf(() => kv.collection(prefix, User))).code).toMatch(/INVALID_ARG|TOO_LARGE/);
      }
    }));
});

describe('a call', () => {
  test('has the options of the client, and results with values', () =>
    withClient(async (kv) => {
      const users = kv.collection('users/', User);
      const { revision } = await users.put('1', ada, { ifAbsent: true });
      const conflict = await errorOf(() => users.put('1', ada, { ifAbsent: true }));
      if (!(conflict instanceof ConflictError) || conflict.current === undefined) throw conflict;
      expect(users.entryOf(conflict.current).value).toEqual(ada);
      const replaced = await users.put('1', { ...ada, age: 37 }, { ifRevision: revision, previous: true });
      expect(replaced.previous?.value.age).toBe(36);
      expect((await users.get('1', { revision }))?.value.age).toBe(36);
      expect((await users.delete('1', { previous: true })).previous?.value.age).toBe(37);
      expect((await errorOf(() => users.get('1', { signal: AbortSignal.abort() }))).code).toBe('ABORTED');

      await kv.put('orders/1', '{}');
      const [order] = await kv.range({ prefix: 'orders/' }).all();
      expect((await errorOf(() => users.entryOf(order as never))).message).toContain('users/');
      await users.put('2', ada);
      const [bare] = await users.range({ keysOnly: true }).all();
      expect([bare?.id, bare?.error?.code, bare?.stored.version]).toEqual(['2', 'INVALID_ARGUMENT', 1]);
      const misspelt = { ifAbsnet: true } as object;
      expect((await errorOf(() => users.put('2', ada, misspelt))).message).toContain('ifAbsnet');
    }));

  test('in a transaction sees what it has written, and all or nothing is done', () =>
    withClient(async (kv) => {
      const users = kv.collection('users/', User);
      await users.put('1', ada);
      const move = (to: z.input<typeof User>): Promise<string | undefined> =>
        kv.transact(async (tx) => {
          const inside = users.in(tx);
          const user = await inside.get('1');
          inside.delete('1');
          inside.put('2', { ...user?.value, ...to });
          return (await inside.get('2'))?.value.name;
        });
      expect((await errorOf(() => move({ name: 'Eve', age: -1 }))).message).toMatch(/^put users\/2: age: /);
      expect(idsOf(await users.range().all())).toBe('1');
      expect(await move({ name: 'Eve', age: 1 })).toBe('Eve');
      expect(idsOf(await users.range().all())).toBe('2');
    }));

  test('an update in a transaction that modifies its entry but skips the write returns the stored value', () =>
    withClient(async (kv) => {
      const counters = kv.collection('counters/', z.object({ n: z.int() }));
      await counters.put('1', { n: 0 });
      const updated = await kv.transact((tx) =>
        counters.in(tx).update('1', (entry) => void Object.assign(entry?.value ?? {}, { n: 7 })),
      );
      expect(updated?.value).toEqual({ n: 0 });
    }));

  test('update can skip the write or create the entry, and rejects promises', () =>
    withClient(async (kv) => {
      const counts = kv.collection('counts/', z.int());
      expect(await counts.update('1', () => undefined)).toBeUndefined();
      const add = (): Promise<unknown> => counts.update('1', (entry) => (entry?.value ?? 0) + 1);
      await Promise.all([add(), add(), add()]);
      expect((await counts.get('1'))?.value).toBe(3);
      const late = (() => Promise.resolve(1)) as unknown as () => number;
      expect((await errorOf(() => counts.update('1', late))).message).toContain('not a promise');
    }));
});

test('watches and views report ids and values, and end like those of the client', () =>
  withClient(async (kv) => {
    const users = kv.collection('users/', User);
    const watch = users.watch({ previous: true });
    const start = await watch.started;
    const view = await users.live();
    const changes = view.changes();
    await users.put('1', ada);
    const { revision } = await users.delete('1');
    await users.put('2', ada);
    const reported: string[] = [];
    for await (const { events, position } of watch) {
      for (const event of events) {
        if (event.kind === 'put') reported.push(`${event.id} is ${event.entry.value.name}`);
        else reported.push(`${event.id} was ${event.previous?.value.name}`);
      }
      if (position.revision === start + 3) break;
    }
    expect(reported).toEqual(['1 is Ada', '1 was Ada', '2 is Ada']);
    expect(watch.status.state).toBe('ended');
    expect(watch.position).toEqual({ revision: start + 3, clusterId: expect.any(String) });

    await view.reached(revision + 1);
    expect([view.size, view.revision]).toEqual([1, revision + 1]);
    expect(view.get('2')?.value).toBe(view.get('2')?.value);
    const { value: batch } = (await changes.next()) as IteratorYieldResult<{
      events: readonly { id: string }[];
    }>;
    expect(batch.events.at(-1)?.id).toBe('2');
    view.close();
    expect(view.status.state).toBe('ended');
  }));

describe('a value of an earlier version', () => {
  const Person = z.object({ first: z.string(), last: z.string() });
  const upgrade = (old: unknown, version: number): z.input<typeof Person> => {
    if (version > 1)
      return z
        .tuple([z.string(), z.string()])
        .transform(([first, last]) => ({ first, last }))
        .parse(old);
    const [first = '', last = ''] = z.object({ name: z.string() }).parse(old).name.split(' ');
    return { first, last };
  };

  test('is read in the newest form, and stored in it once it is written', () =>
    withClient(async (kv) => {
      const first = kv.collection('people/', z.object({ name: z.string() }));
      const second = kv.collection('people/', z.tuple([z.string(), z.string()]), {
        version: 2,
        upgrade: (): [string, string] => ['', ''],
      });
      const people = kv.collection('people/', Person, { version: 3, upgrade });
      await first.put('1', { name: 'Ada Lovelace' });
      await second.put('2', ['Grace', 'Hopper']);
      await people.put('3', { first: 'Alan', last: 'Turing' });
      const before = (await kv.get('people/1'))?.text();
      const values = async (): Promise<unknown[]> => (await people.range().all()).map(({ value }) => value.last);
      expect(await values()).toEqual(['Lovelace', 'Hopper', 'Turing']);
      expect((await kv.get('people/1'))?.text()).toBe(before);

      await people.update('1', (person) => person?.value);
      expect(await values()).toEqual(['Lovelace', 'Hopper', 'Turing']);
      const tooNew = await errorOf(() => first.get('1'));
      expect(tooNew.message).toContain('it has version 3, but this collection supports versions up to 1');
      expect((await errorOf(() => second.update('1', (old) => old?.value))).code).toBe('INVALID_VALUE');
    }));

  test('that cannot be upgraded counts as invalid', () =>
    withClient(async (kv) => {
      await kv.put('people/1', '{"nom":"Ada"}');
      const people = kv.collection('people/', Person, { version: 2, upgrade });
      const error = await errorOf(() => people.get('1'));
      expect([error.code, (error.cause as Error).cause]).toEqual(['INVALID_VALUE', expect.any(z.ZodError)]);
    }));

  test('is distinguished from any bytes that a codec produces', () =>
    withClient(async (kv) => {
      const bytes = z.instanceof(Uint8Array);
      const files = kv.collection('files/', bytes, { codec: 'raw' });
      for (const text of ['', '\0', '\0kv', '\0kv\x02', '\0kv\x01\0kv\x02', '\0kx\x02']) {
        await files.put('1', Buffer.from(text));
        expect(Buffer.from((await files.get('1'))?.value ?? []).toString()).toBe(text);
      }
      await files.put('1', Buffer.from('\0kv\x02'));
      const newer = kv.collection('files/', bytes, {
        codec: 'raw',
        version: 2,
        upgrade: (old, version) => Buffer.concat([Buffer.of(version), bytes.parse(old)]),
      });
      expect(Buffer.from((await newer.get('1'))?.value ?? []).toString()).toBe('\x01\0kv\x02');
    }));
});

test('a collection with an invalid definition is rejected', () =>
  withClient(async (kv) => {
    const make = kv.collection.bind(kv) as (prefix: unknown, schema: unknown, options?: object) => unknown;
    for (const [message, ...given] of [
      ['prefix must be', 5, User],
      ['prefix must be', Buffer.from('users/'), User],
      ['schema must implement', 'users/', undefined],
      ['schema must implement', 'users/', { parse: () => 1 }],
      ['codec must be json, msgpack, text, raw, or', 'users/', User, { codec: 'xml' }],
      ['codec must be', 'users/', User, { codec: { encode: () => '' } }],
      ['version must be an integer 1 .. 127', 'users/', User, { version: 128, upgrade: () => ada }],
      ['upgrade must be', 'users/', User, { version: 2 }],
      ['upgrade must be', 'users/', User, { upgrade: () => ada }],
      ['coder is not an option', 'users/', User, { coder: 'json' }],
    ] as const) {
      const error = await errorOf(() => make(given[0], given[1], given[2]));
      expect([error.code, error.message]).toEqual(['INVALID_ARGUMENT', expect.stringContaining(message)]);
    }
  }));

// Checked by the compiler, in `npm run check:types`.
test('types are those of the schema', () =>
  withClient(async (kv) => {
    const users = kv.collection('users/', User);
    expectTypeOf(users).toEqualTypeOf<Collection<User, z.input<typeof User>>>();
    const stock = kv.collection('stock/', v.object({ left: v.optional(v.number(), 0) }));
    expectTypeOf(stock).toEqualTypeOf<Collection<{ left: number }, { left?: number | undefined }>>();
    const names = kv.collection('names/', type('string'), { codec: 'text' });
    expectTypeOf(names).toEqualTypeOf<Collection<string>>();
    await stock.put('1', {});
    expectTypeOf((await stock.get('1'))?.value.left).toEqualTypeOf<number | undefined>();
    // @ts-expect-error The name is missing.
    await errorOf(() => users.put('1', { age: 1 }));
    // @ts-expect-error An id is text.
    await errorOf(() => users.get(1));
    // @ts-expect-error There is no such option.
    await errorOf(() => users.put('1', ada, { ifAbsnet: true }));
    // @ts-expect-error What an upgrade is given has no type before it is looked at.
    kv.collection('users/', User, { version: 2, upgrade: (old) => ({ name: old.name, age: 1 }) });
    // @ts-expect-error An upgrade gives what the schema takes.
    kv.collection('users/', User, { version: 2, upgrade: () => ({ name: 'Ada' }) });
  }));

test('an id of the greatest length can be watched', () =>
  withPlainClient(async (kv) => {
    const users = kv.collection('users/', z.string());
    const id = 'i'.repeat(4_096 - 'users/'.length);
    await users.put(id, 'Ada');
    await using view = await users.live({ key: id });
    expect(view.get(id)?.value).toBe('Ada');
  }));
