// A value in a collection reads back as it was written, or the put is refused: for every codec and schema.

import { type } from 'arktype';
import * as fc from 'fast-check';
import * as v from 'valibot';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { createValueFormat } from '../../src/client/collections/arguments.js';
import { makeEntry, type Kvorum, type StandardSchema } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';

let cluster: Awaited<ReturnType<typeof testCluster>>;
let kv: Kvorum;
beforeAll(async () => {
  cluster = await testCluster({ nodes: 1, seed: 1 });
  kv = cluster.client();
});
afterAll(() => cluster.close());

const refused = (text: string) => ({
  code: 'INVALID_ARGUMENT',
  outcome: 'none',
  message: expect.stringContaining(text) as string,
});

class Money {
  cents = 5;
  get euros() {
    return this.cents / 100;
  }
}

describe('a schema that changes its own output', () => {
  const double = (input: unknown) => Object.assign(input as object, { n: (input as { n: number }).n * 2 });

  test.each([
    ['zod', z.number().transform((price) => price * 100), 5, 'it is written as 500 and read as 50000'],
    [
      'valibot',
      v.object({
        n: v.pipe(
          v.number(),
          v.transform((n) => n + 1),
        ),
      }),
      { n: 1 },
      'n is written as 2 and read as 3',
    ],
    ['arktype', type('string').pipe((text) => `${text}!`), 'a', '"a!" and read as "a!!"'],
    ['in place', z.preprocess(double, z.object({ n: z.number() })), { n: 1 }, 'n is written as 2 and read as 4'],
    ['reordered', z.array(z.number()).transform((list) => list.toReversed()), [1, 2], '0 is written as 2'],
  ])('is refused by put, update and transact: %s', async (_name, schema, value, text) => {
    const values = kv.collection('changed/', schema as StandardSchema);
    const copy = (): unknown => structuredClone(value);
    await expect(values.put('1', copy())).rejects.toMatchObject(refused(text));
    await expect(values.update('1', copy)).rejects.toMatchObject(refused(text));
    await expect(kv.transact((tx) => values.in(tx).put('1', copy()))).rejects.toMatchObject(refused(text));
    expect(await kv.count({ prefix: 'changed/' })).toBe(0);
  });

  test('is accepted if a second pass changes nothing', async () => {
    const names = kv.collection('trimmed/', z.string().trim().toLowerCase());
    await names.put('1', ' Ada ');
    expect((await names.get('1'))?.value).toBe('ada');
  });
});

describe('a codec', () => {
  test.each([
    ['json', { n: Number.NaN }, 'n is written as NaN and read as null'],
    ['json', [new Date(5)], '0 is written as an instance of Date'],
    ['json', new Map([[1, 2]]), 'written as an instance of Map and read as an instance of Object'],
    ['json', [undefined], '0 is written as undefined and read as null'],
    ['json', new Money(), 'written as an instance of Money'],
    ['msgpack', new Set([1]), 'written as an instance of Set'],
    ['msgpack', { list: [1, undefined] }, 'cannot hold undefined (at list.1)'],
    ['msgpack', { '\ud83d': 1 }, 'cannot hold a lone surrogate'],
    ['msgpack', 'a\ud83d', 'cannot hold a lone surrogate'],
    ['msgpack', new Date(Number.NaN), 'cannot hold an invalid Date'],
    ['msgpack', { data: new Float64Array(8) }, 'cannot hold a Float64Array (at data)'],
    ['msgpack', { toJSON: () => new DataView(new ArrayBuffer(64)) }, 'cannot hold a DataView'],
    ['msgpack', JSON.parse('{"__proto__":1}'), 'would not read back'],
    ['raw', 'text', 'would not read back'],
    ['text', Uint8Array.of(65), 'would not read back'],
  ] as const)('%s refuses %o', async (codec, value, text) => {
    const values = kv.collection('lossy/', z.any(), { codec });
    await expect(values.put('1', value)).rejects.toMatchObject(refused(text));
    expect(await kv.count({ prefix: 'lossy/' })).toBe(0);
  });

  test('of the caller is refused if it loses a field', async () => {
    const codec = {
      encode: ({ a }: { a: string }) => a,
      decode: (bytes: Uint8Array) => ({ a: Buffer.from(bytes).toString() }),
    };
    const values = kv.collection('own/', z.object({ a: z.string(), b: z.string().optional() }), { codec });
    await expect(values.put('1', { a: 'x', b: 'y' })).rejects.toMatchObject(refused('b is written as "y"'));
    await values.put('1', { a: 'x', b: undefined });
  });

  test.each(['json', 'msgpack'] as const)('%s returns any value unchanged, or refuses it', async (codec) => {
    const form = createValueFormat(z.any(), { codec });
    // Adding 0 turns -0 into 0.
    const values = [
      fc.double().map((n) => n + 0),
      fc.string({ unit: fc.constantFrom('a', 'é', '😀', '\ud83d') }),
      fc.constantFrom(null, true),
    ];
    const anything = fc.anything({
      values,
      maxDepth: 2,
      withBigInt: true,
      withDate: true,
      withMap: true,
      withSet: true,
      withTypedArray: true,
    });
    // Also turns a Buffer into a Uint8Array.
    const copy = (value: unknown): unknown => structuredClone(value);
    let stored = 0;
    const property = fc.property(anything, (value) => {
      let bytes: string | Uint8Array;
      try {
        bytes = form.encode('put', 'key', value);
      } catch (error) {
        return void expect(error).toMatchObject({ code: 'INVALID_ARGUMENT' });
      }
      stored++;
      expect(copy(form.decode(makeEntry('key', bytes)))).toEqual(copy(value));
    });
    await fc.assert(property, { numRuns: 300 });
    expect(stored).toBeGreaterThan(0);
  });
});

describe('msgpack', () => {
  const read = async (schema: z.ZodType | v.GenericSchema | type.Any, hex: string): Promise<unknown> => {
    await kv.put('packed/1', Buffer.from(hex, 'hex'));
    return (await kv.collection('packed/', schema as StandardSchema, { codec: 'msgpack' }).get('1'))?.value;
  };
  // { "at": 1700000000000 } as a uint 64.
  const time = '81a26174cf0000018bcfe56800';

  test('reads the integers of other libraries as the type that the schema expects', async () => {
    const at = 1_700_000_000_000;
    expect(await read(z.object({ at: z.number() }), time)).toEqual({ at });
    expect(await read(v.object({ at: v.number() }), time)).toEqual({ at });
    expect(await read(type({ at: 'number' }), time)).toEqual({ at });
    expect(await read(z.union([z.string(), z.object({ at: z.number() })]), time)).toEqual({ at });
    expect(await read(z.object({ at: z.bigint() }), time)).toEqual({ at: BigInt(at) });
    expect(await read(z.tuple([z.number(), z.bigint()]), '92d3fffffe74301a980005')).toEqual([-at, 5n]);
  });

  test('never rounds an integer', async () => {
    await expect(read(z.number(), 'cf0020000000000001')).rejects.toMatchObject({ code: 'INVALID_VALUE' });
  });

  test('reads bigints and undefined as version 0.1.0 wrote them', async () => {
    expect(await read(z.any(), '92d30000000000000005d40000')).toEqual([5n, undefined]);
  });

  test('writes standard bytes', async () => {
    const value = { a: [1, null, 5n], b: Uint8Array.of(7), c: undefined, d: new Date(1_000) };
    await kv.collection('packed/', z.any(), { codec: 'msgpack' }).put('2', value);
    const stored = Buffer.from((await kv.get('packed/2'))?.value ?? []).toString('hex');
    expect(stored).toBe('83a1619301c0d30000000000000005a162c40107a164d6ff00000001');
  });
});

describe('a check that throws', () => {
  const isHttps = (text: string) => new URL(text).protocol === 'https:';

  test.each([
    ['zod', z.string().refine(isHttps)],
    ['valibot', v.pipe(v.string(), v.check(isHttps))],
    ['arktype', type('string').narrow(isHttps)],
  ])('is reported with its error: %s', async (_name, schema) => {
    const hooks = kv.collection('hooks/', schema as z.ZodString);
    const error = {
      message: expect.stringContaining('a check in the schema threw: Invalid URL') as string,
      cause: { code: 'ERR_INVALID_URL' },
    };
    await expect(hooks.put('1', 'no address')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', ...error });
    await kv.put('hooks/1', '"no address"');
    await expect(hooks.get('1')).rejects.toMatchObject({ code: 'INVALID_VALUE', ...error });
  });

  test('is not confused with an asynchronous check', async () => {
    const slow = kv.collection(
      'slow/',
      z.string().refine(() => Promise.resolve(true)),
    );
    await expect(slow.put('1', 'x')).rejects.toMatchObject(refused('asynchronously'));
  });
});
