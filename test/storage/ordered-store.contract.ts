// What every `OrderedStore` must do, run on each implementation.

import * as fc from 'fast-check';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { ByteString } from '../../src/base/bytes.js';
import type { ClosableStore, OrderedStore, StoreOperation, StoreRange, StoreRecord } from '../../src/kv/store.js';

export interface StoreUnderTest {
  readonly store: ClosableStore;
  /** Closes the store and opens what it left. */
  reopen(): Promise<ClosableStore>;
  close(): Promise<void>;
}

export function write(store: OrderedStore, operations: readonly StoreOperation[]): Promise<void> {
  return new Promise((resolve, reject) => {
    let returned = false;
    store.writeBatch(operations, (error) => {
      expect(returned).toBe(true);
      if (error === undefined) resolve();
      else reject(error);
    });
    returned = true;
  });
}

export function close(store: ClosableStore): Promise<void> {
  return new Promise((resolve, reject) => {
    store.close((error) => (error === undefined ? resolve() : reject(error)));
  });
}

function range(store: OrderedStore, wanted: StoreRange): Promise<readonly StoreRecord[]> {
  return new Promise((resolve, reject) => {
    store.fetchRange(wanted, (error, records) => (error === undefined ? resolve(records) : reject(error)));
  });
}

function many(store: OrderedStore, keys: readonly ByteString[]): Promise<readonly (Uint8Array | undefined)[]> {
  return new Promise((resolve, reject) => {
    store.fetchMany(keys, (error, values) => (error === undefined ? resolve(values) : reject(error)));
  });
}

const put = (key: ByteString, text: string): StoreOperation => ({
  type: 'put',
  key,
  value: Buffer.from(text, 'latin1'),
});
const remove = (key: ByteString): StoreOperation => ({ type: 'delete', key });
const texts = (records: readonly StoreRecord[]): string[] =>
  records.map(({ key, value }) => `${key}=${Buffer.from(value).toString('latin1')}`);
const all = { start: '', end: '\xff\xff\xff\xff', limit: 1_000, reverse: false };

const byteString = fc.uint8Array({ minLength: 1, maxLength: 3 }).map((bytes) => Buffer.from(bytes).toString('latin1'));
const operation: fc.Arbitrary<StoreOperation> = fc.oneof(
  fc.record({ type: fc.constant('put' as const), key: byteString, value: fc.uint8Array({ maxLength: 5 }) }),
  fc.record({ type: fc.constant('delete' as const), key: byteString }),
);
const queries = fc.record({
  start: byteString,
  end: byteString,
  limit: fc.integer({ min: 1, max: 6 }),
  reverse: fc.boolean(),
});

export function describeOrderedStore(name: string, open: () => Promise<StoreUnderTest>): void {
  describe(name, () => {
    let subject: StoreUnderTest;
    let store: ClosableStore;
    beforeEach(async () => {
      subject = await open();
      store = subject.store;
    });
    afterEach(() => subject.close());

    it('returns what was written, and undefined for missing keys', async () => {
      await write(store, [put('a', '1'), put('b', ''), put('\xff\x00', '\x00\xff')]);
      expect(store.getSync('c')).toBeUndefined();
      expect([...(store.getSync('\xff\x00') as Uint8Array)]).toEqual([0, 255]);
      expect((store.getSync('b') as Uint8Array).length).toBe(0);
      expect((await many(store, ['b', 'x', 'a'])).map((value) => value?.length)).toEqual([0, undefined, 1]);
    });

    it('orders keys byte by byte, prefixes first', async () => {
      const keys = ['b', 'a\xff', 'a', 'a\x00', '\x80', '\x7f', '\xc3\xa9', '\x00'];
      await write(
        store,
        keys.map((key) => put(key, '')),
      );
      const found = (await range(store, all)).map(({ key }) => key);
      expect(found).toEqual(['\x00', 'a', 'a\x00', 'a\xff', 'b', '\x7f', '\x80', '\xc3\xa9']);
    });

    it('returns exact keys for a keys-only range, ASCII or not', async () => {
      const keys = ['a', 'a\x00', 'b', 'c\xc3\xa9', 'c\xff', 'd'];
      await write(
        store,
        keys.map((key) => put(key, 'value')),
      );
      const keysOf = async (start: string, end: string, limit = 10): Promise<string[]> =>
        (await range(store, { start, end, limit, reverse: false, keysOnly: true })).map(({ key }) => key);
      expect(await keysOf('a', 'c')).toEqual(keys.slice(0, 3));
      expect(await keysOf('a', 'c', 2)).toEqual(keys.slice(0, 2));
      expect(await keysOf('a', 'e')).toEqual(keys);
      expect(await keysOf('c\xfe', 'e')).toEqual(keys.slice(4));
    });

    it('includes the start, excludes the end, and applies the limit in scan direction', async () => {
      await write(
        store,
        ['a', 'b', 'c', 'd', 'e'].map((key) => put(key, key)),
      );
      expect(texts(await range(store, { start: 'b', end: 'd', limit: 9, reverse: false }))).toEqual(['b=b', 'c=c']);
      expect(texts(await range(store, { start: 'b', end: 'e', limit: 2, reverse: true }))).toEqual(['d=d', 'c=c']);
      expect(texts(await range(store, { start: 'a', end: 'z', limit: 2, reverse: false }))).toEqual(['a=a', 'b=b']);
      expect(await range(store, { start: 'd', end: 'b', limit: 2, reverse: false })).toEqual([]);
      expect(await range(store, { start: 'd', end: 'b', limit: 2, reverse: true })).toEqual([]);
    });

    it('applies the operations of a batch in order', async () => {
      await write(store, [put('a', '1'), remove('a'), put('b', '1'), put('b', '2'), remove('c'), put('c', '3')]);
      expect(texts(await range(store, all))).toEqual(['b=2', 'c=3']);
    });

    it('reads the store as of the call', async () => {
      await write(store, [put('a', 'old')]);
      const reading = range(store, all);
      const readingMany = many(store, ['a', 'b']);
      const writing = write(store, [put('a', 'new'), put('b', 'new')]);
      expect(texts(await reading)).toEqual(['a=old']);
      expect((await readingMany).map((value) => value && Buffer.from(value).toString())).toEqual(['old', undefined]);
      await writing;
      expect(texts(await range(store, all))).toEqual(['a=new', 'b=new']);
    });

    it('takes one batch at a time', async () => {
      const writing = write(store, [put('a', '1')]);
      expect(() => store.writeBatch([put('b', '1')], () => undefined)).toThrow(/in progress/);
      await writing;
      await write(store, [put('b', '1')]);
      await write(store, []);
    });

    it('is unaffected by later changes to the caller’s buffers', async () => {
      const value = Buffer.from('good');
      const writing = write(store, [{ type: 'put', key: 'a', value }]);
      value.fill(0);
      await writing;
      expect(texts(await range(store, all))).toEqual(['a=good']);
    });

    it('keeps acknowledged batches across a restart', async () => {
      await write(store, [put('a', '1'), put('\x80', '2')]);
      await write(store, [remove('a')]);
      store = await subject.reopen();
      expect(texts(await range(store, all))).toEqual(['\x80=2']);
    });

    it('returns history in pages of bounded size, and deletes it', async () => {
      const names = Array.from({ length: 60 }, (_, i) => `V/${String(i).padStart(3, '0')}`);
      await write(
        store,
        names.map((name) => put(name, name.repeat(2_000))),
      );
      const seen: ByteString[] = [];
      for (;;) {
        const start = seen.length === 0 ? 'V/' : `${seen.at(-1)}\x00`;
        const page = await range(store, { ...all, start, end: 'V0', bytesMax: 25_000 });
        if (page.length === 0) break;
        seen.push(...page.map(({ key }) => key));
      }
      expect(seen).toEqual(names);
      const odd = names.filter((_, i) => i % 2 === 1);
      await write(store, [put('a', '1'), ...odd.map(remove)]);
      const left = await range(store, { ...all, start: 'V/', end: 'V0' });
      expect(left.map(({ key }) => key)).toEqual(names.filter((_, i) => i % 2 === 0));
      store = await subject.reopen();
      expect(await range(store, { ...all, start: 'V/', end: 'V0' })).toHaveLength(30);
    });

    it('agrees with a sorted map', async () => {
      const known = new Map<ByteString, string>();
      await fc.assert(
        fc.property(fc.array(operation, { maxLength: 12 }), queries, async (operations, query) => {
          await write(store, operations);
          for (const change of operations) {
            if (change.type === 'put') known.set(change.key, Buffer.from(change.value).toString('latin1'));
            else known.delete(change.key);
          }
          const inRange = [...known]
            .filter(([key]) => key >= query.start && key < query.end)
            .sort(([a], [b]) => (a < b ? -1 : 1));
          if (query.reverse) inRange.reverse();
          const expected = inRange.slice(0, query.limit).map(([key, text]) => `${key}=${text}`);
          expect(texts(await range(store, query))).toEqual(expected);
          expect(Buffer.from(store.getSync(query.start) ?? []).toString('latin1')).toBe(known.get(query.start) ?? '');
        }),
        { numRuns: 60 },
      );
    });
  });
}
