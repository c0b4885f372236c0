// An update of a collection changes only what its caller has changed, and no read rounds an integer.

import { type } from 'arktype';
import { pack, unpack } from 'msgpackr';
import * as v from 'valibot';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { testCluster } from '../../src/testing/index.js';

let cluster, kv;
let count = 0;
beforeAll(async () => {
  cluster = await testCluster({ nodes: 1, seed: 1 });
  kv = await cluster.client();
});
afterAll(() => cluster.close());

/** Stores `stored`, updates it, and returns the stored text without its version header. */
async function updateText(schema, stored, change, options?) {
  const prefix = `c${count++}/`;
  await kv.put(`${prefix}1`, stored);
  await kv.collection(prefix, schema, options).update('1', (entry) => change(entry.value));
  return (await kv.get(`${prefix}1`)).text().replace(/^\0kv./, '');
}
const update = async (schema, stored, change, options?) =>
  JSON.parse(await updateText(schema, JSON.stringify(stored), change, options));

const User = z.object({ name: z.string(), visits: z.number() });
const visit = (user) => ({ ...user, visits: user.visits + 1 });
const ada = { name: 'Ada', visits: 0, phone: '555' };

test.each([
  ['zod', z.object({ visits: z.number(), home: z.object({ city: z.string() }) })],
  ['frozen zod', z.object({ visits: z.number(), home: z.object({ city: z.string() }).readonly() }).readonly()],
  ['valibot', v.object({ visits: v.number(), home: v.object({ city: v.string() }) })],
  ['arktype', type({ '+': 'delete', visits: 'number', home: { '+': 'delete', city: 'string' } })],
])('fields that a schema of %s ignores survive at any depth', async (_name, schema) => {
  const stored = { visits: 0, home: { city: 'Bern', zip: null }, tags: [{ a: 1 }], ['__proto__']: 1, toString: 2 };
  expect(await update(schema, stored, visit)).toEqual({ ...stored, visits: 1 });
  const rebuilt = await update(schema, stored, () => ({ visits: 5, home: { city: 'Chur' } }));
  expect(rebuilt).toEqual({ ...stored, visits: 5, home: { city: 'Chur', zip: null } });
});

test('they survive every kind of update, and a put drops them', async () => {
  const plain = kv.collection('users/', User);
  const indexed = kv.collection('people/', User).indexed('people-by/', { name: { key: (user) => [user.name] } });
  for (const users of [plain, indexed]) {
    await kv.put(`${users.prefix}1`, JSON.stringify(ada));
    expect((await users.update('1', (entry) => visit(entry.value))).value).toStrictEqual({ name: 'Ada', visits: 1 });
    await kv.transact((tx) => users.in(tx).update('1', (entry) => visit(entry.value)));
    expect((await kv.get(`${users.prefix}1`)).json()).toEqual({ ...ada, visits: 2 });
    await users.put('1', (await users.get('1')).value);
    expect((await kv.get(`${users.prefix}1`)).json()).toEqual({ name: 'Ada', visits: 2 });
  }
});

test('they survive beside defaults that differ at each read, and a known field can be removed', async () => {
  let reads = 0;
  const schema = User.extend({ at: z.number().default(() => reads++), note: z.string().optional() });
  const result = await update(schema, { ...ada, note: 'x' }, ({ note: _note, ...user }) => user);
  expect(result).toEqual({ ...ada, at: expect.any(Number) });
});

describe('a rename', () => {
  const UserV2 = z.object({ fullName: z.string(), visits: z.number() });
  const toNew = ({ name, ...rest }) => ({ ...rest, fullName: name });
  const toOld = ({ fullName, ...rest }) => ({ ...rest, name: fullName });
  const rename = (user) => ({ ...user, fullName: 'Ada King' });
  const both = z.union([UserV2, User.transform(toNew)]);
  const codec = { encode: (user) => JSON.stringify(toOld(user)), decode: (bytes) => JSON.parse(Buffer.from(bytes)) };
  const upgrade = (old) => toNew(User.parse(old));
  const pick = ({ fullName, visits }) => ({ name: fullName, visits });

  test.each([
    ['a transform', both, {}, 'fullName'],
    ['a transform and a codec', both, { codec }, 'name'],
    ['upgrade', UserV2, { version: 2, upgrade }, 'fullName'],
    ['an upgrade that copies', UserV2, { version: 2, upgrade: (old) => ({ ...old, fullName: old.name }) }, 'fullName'],
    ['upgrade and downgrade', UserV2, { version: 2, upgrade, downgrade: toOld }, 'name'],
    ['a downgrade that picks', UserV2, { version: 2, upgrade, downgrade: pick }, 'name'],
  ])('by %s leaves one name, and the unknown field', async (_name, schema, options, field) => {
    expect(await update(schema, ada, rename, options)).toEqual({ [field]: 'Ada King', visits: 0, phone: '555' });
  });
});

test('a field is not kept if it is dropped on purpose, or converted to what its absence would give', async () => {
  const drop = ({ ssn: _ssn, ...rest }) => rest;
  const stored = { ...ada, ssn: '1' };
  expect(await update(User, stored, visit, { version: 2, upgrade: drop })).toEqual(visit(ada));
  expect(await update(User.loose().transform(drop), stored, visit)).toEqual(visit(ada));
  const flag = z.preprocess((old) => ({ active: !old.disabled, ...old }), z.object({ active: z.boolean() }));
  expect(await update(flag, { disabled: false, x: 1 }, () => ({ active: false }))).toEqual({ active: false, x: 1 });
});

describe('in an array', () => {
  const Item = z.object({ sku: z.string(), count: z.number() });
  const Cart = z.object({ items: z.array(Item), saved: z.array(Item).optional() });
  const [a, b, c] = [
    { sku: 'a', count: 1, note: 'A' },
    { sku: 'b', count: 1, note: 'B' },
    { sku: 'c', count: 1 },
  ];
  const d = { sku: 'd', count: 1 };
  const change = (edit, items = [a, b, c], schema = Cart) =>
    update(schema, { items }, (cart) => ({ items: edit(cart.items) }));
  const more = (item) => ({ ...item, count: 2 });

  test.each([
    ['a reversal', (items) => items.reverse(), [c, b, a]],
    ['a removal', (items) => items.slice(1), [b, c]],
    ['an insertion', (items) => [d, ...items], [d, a, b, c]],
    ['a reversal of changed copies', (items) => items.map(more).reverse(), [c, b, a].map(more)],
    ['a change in place', (items) => (items[0].count++, items), [more(a), b, c]],
    ['a reversal of clones', (items) => structuredClone(items).reverse(), [c, b, a]],
    ['the replacement of an element without any', (items) => items.with(2, d), [a, b, d]],
  ])('they follow their element through %s', async (_name, edit, items) => {
    expect(await change(edit)).toEqual({ items });
  });

  test('they follow their element into another array, and through a schema that sorts', async () => {
    const moved = await update(Cart, { items: [a, b] }, ({ items }) => ({ items: [items[1]], saved: [items[0]] }));
    expect(moved).toEqual({ items: [b], saved: [a] });
    const sorted = z.object({
      items: z.array(Item).transform((all) => all.toSorted((x, y) => (x.sku < y.sku ? -1 : 1))),
    });
    expect(await change((items) => [d, ...items], [c, b, a], sorted)).toEqual({ items: [a, b, c, d] });
  });

  test('an id identifies a rebuilt element', async () => {
    const schema = z.object({ items: z.array(z.object({ id: z.number(), count: z.number() })) });
    const stored = [1, 2].map((id) => ({ id, count: 1, note: id }));
    const items = [
      { id: 3, count: 1 },
      { id: 1, count: 5 },
    ];
    expect(await change(() => items, stored, schema)).toEqual({ items: [items[0], { ...items[1], note: 1 }] });
  });

  test.each([
    ['a replacement', (items) => items.with(0, d), [a, b]],
    ['rebuilt elements', (items) => items.map(({ sku }) => ({ sku, count: 2 })), [a, b]],
    ['a clone of one of two equal elements', (items) => [structuredClone(items[0])], [a, { ...a, note: 'B' }]],
  ])('an update is refused if %s leaves their place unclear', async (_name, edit, items) => {
    await expect(change(edit, items)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(/stored field items\.0\.note is not in the schema.*\{ \.\.\.element \}/),
    });
    expect((await kv.get(`c${count - 1}/1`)).json()).toEqual({ items });
  });

  test('an update is refused if an edited clone or a new id only looks like another element', async () => {
    const phones = [
      { primary: true, number: '1' },
      { primary: false, number: '2' },
    ];
    const Phones = z.object({ items: z.array(z.object({ primary: z.boolean() })) });
    const swap = (items) => structuredClone(items).map(({ primary }) => ({ primary: !primary }));
    await expect(change(swap, phones, Phones)).rejects.toThrow('items.0.number');
    const lines = [
      { id: 1, sku: 'a', price: 10 },
      { id: 2, sku: 'b', price: 20 },
    ];
    const Lines = z.object({ items: z.array(z.object({ id: z.number(), sku: z.string() })) });
    await expect(change(() => [{ id: 1, sku: 'b' }], lines, Lines)).rejects.toThrow('.price');
  });

  test('the number of validations does not grow with its length', async () => {
    const countValidations = async (length) => {
      let calls = 0;
      const rename = ({ old, ...rest }) => ({ count: old, ...rest });
      const schema = z.preprocess((cart) => (calls++, { items: cart.items.map(rename) }), Cart);
      const items = Array.from({ length }, (_, at) => ({ sku: `s${at}`, old: at, note: at }));
      expect(await change((all) => all, items, schema)).toEqual({ items: items.map(rename) });
      return calls;
    };
    expect(await countValidations(200)).toBe(await countValidations(2));
  });
});

test('they follow an object that moves to another field', async () => {
  const Address = z.object({ city: z.string() });
  const schema = z.object({ home: Address, former: Address.optional() });
  const home = { city: 'Bern', zip: 3000 };
  const result = await update(schema, { home }, (user) => ({ home: { city: 'Chur' }, former: user.home }));
  expect(result).toEqual({ home: { city: 'Chur' }, former: home });
});

test('an object with another id does not take the fields at its path', async () => {
  const schema = z.object({ owner: z.object({ id: z.string() }) });
  const stored = { owner: { id: 'alice', email: 'a' } };
  expect(await update(schema, stored, () => ({ owner: { id: 'bob' } }))).toEqual({ owner: { id: 'bob' } });
});

test('a clone keeps them when it moves, and is refused if it has also changed beyond recognition', async () => {
  const Task = z.object({ title: z.string() });
  const schema = z.object({ todo: z.array(Task), done: z.array(Task), a: Task, b: Task });
  const [task, a, b] = ['x', 'a', 'b'].map((title) => ({ title, note: title }));
  const stored = { todo: [task], done: [], a, b };
  const move = (board) => ({ todo: [], done: board.todo, a: board.b, b: board.a });
  expect(await update(schema, stored, (board) => move(structuredClone(board)))).toEqual(move(stored));
  const changed = update(schema, stored, (board) => ({ ...board, todo: [], done: [{ title: 'y' }] }));
  await expect(changed).rejects.toThrow('todo.0.note');
});

test('they stay with their element if upgrade converts its other fields', async () => {
  const schema = z.object({ rows: z.array(z.object({ at: z.number() })) });
  const upgrade = (old) => ({ rows: old.rows.map(({ at }) => ({ at: at + 1 })) });
  const rows = (first) => ['A', 'B', 'C'].map((note, at) => ({ at: first + at, note }));
  expect(await update(schema, { rows: rows(0) }, (same) => same, { version: 2, upgrade })).toEqual({ rows: rows(1) });
});

describe('an integer that a number would round', () => {
  const stored = '{"visits":0,"id":9007199254740993}';
  const Visits = z.object({ visits: z.number() });

  test.each([
    ['ignores', Visits],
    ['passes on', Visits.loose()],
    ['takes as a bigint', Visits.extend({ id: z.bigint() })],
  ])('keeps its digits if the schema %s it', async (_name, schema) => {
    expect(await updateText(schema, stored, visit)).toBe('{"visits":1,"id":9007199254740993}');
  });

  test('keeps its digits in MessagePack, and other ignored numbers keep their spelling', async () => {
    const text = '{"visits":0,"more":[1.0,0.12345678901234567890,1e400,-9223372036854775808]}';
    expect(await updateText(Visits, text, visit)).toBe(text.replace('0', '1'));
    await kv.put('packed/1', pack({ visits: 0, id: 2n ** 53n + 1n }));
    await kv.collection('packed/', Visits, { codec: 'msgpack' }).update('1', (entry) => visit(entry.value));
    expect(unpack((await kv.get('packed/1')).value)).toEqual({ visits: 1, id: 2n ** 53n + 1n });
  });

  test.each([
    ['json', z.number(), stored],
    ['json', z.coerce.number(), stored],
    ['msgpack', z.coerce.number(), pack({ id: 2n ** 53n + 1n })],
  ])('is not returned as a number from %s (%#)', async (codec, id, bytes) => {
    await kv.put('ids/1', bytes);
    await expect(kv.collection('ids/', z.object({ id }), { codec }).get('1')).rejects.toMatchObject({
      code: 'INVALID_VALUE',
      message: expect.stringContaining('a number cannot hold the stored integer 9007199254740993'),
    });
  });

  test('is not returned by increment, which still succeeds', async () => {
    expect((await kv.increment('counter', Number.MAX_SAFE_INTEGER)).value).toBe(Number.MAX_SAFE_INTEGER);
    const result = await kv.increment('counter', 2);
    expect(result.entry.text()).toBe('9007199254740993');
    expect(() => result.value).toThrow('use BigInt(result.entry.text())');
  });

  test('is refused by json(), unlike the large numbers that JavaScript writes', async () => {
    for (const text of [stored, '-9223372036854775808', '[ 9007199254740993 ]', `9${'0'.repeat(21)}`]) {
      await kv.put('id', text);
      const entry = await kv.get('id');
      expect(() => entry.json()).toThrow(/has the integer -?9\d+, which a number would round/);
    }
    const numbers = [2 ** 63, 1e20, 2 ** 53, 1e300, 0.1 + 0.2, 'a 9007199254740993'];
    await kv.put('id', JSON.stringify(numbers));
    expect((await kv.get('id')).json()).toEqual(numbers);
  });
});
