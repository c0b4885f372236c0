// Implements `kv.collection()`, a typed set of values below one key prefix. It maps ids to keys, and encodes
// and decodes values. The client handles errors and retries. Apart from the registration of its indexes, a
// collection must never touch a key outside its prefix.

import { prefixEnd, toBytes, type ByteString } from '../../base/bytes.js';
import type { KvorumError } from '../../base/errors.js';
import type { PrefixRights } from '../access/prefix-rights.js';
import * as check from '../arguments.js';
import { rejectExtraArguments, checkArgumentCount } from '../calls/extra-arguments.js';
import { storeLimits } from '../engine/limits.js';
import type { Entry } from '../entry.js';
import { toRangeSelection, type KeyRange } from '../keys/key-order.js';
import type { Kvorum } from '../api.js';
import type {
  CallOptions,
  CountOptions,
  DeleteOptions,
  DeleteResult,
  KeyTtl,
  LiveOptions,
  PutOptions,
  PutOrCreateOptions,
  PutResult,
  RangeOptions,
  RangeSelection,
  ReadOptions,
  SetTtlOptions,
  UpdateOptions,
  WatchOptions,
  WatchSelection,
  WriteOptions,
} from '../options.js';
import { parseRangeStep } from '../transactions/operations.js';
import type { RangeStep, TransactionScope } from '../transactions/types.js';
import { parseRanges } from '../watch/arguments.js';
import type { OpenLiveView } from '../watch/live-view.js';
import { CollectionEntry } from './entry.js';
import { IndexedCollectionClient, type IndexedSource } from './indexes/indexed-collection.js';
import { IndexInvalidator } from './indexes/invalidator.js';
import { IndexRegistry } from './indexes/registry.js';
import type { IndexDefinitions } from './indexes/types.js';
import type { WriteQueues } from './indexes/write-queues.js';
import { readInOrder, writeInOrder } from './scope-calls.js';
import { prepareUpdate, rejectPendingUpdate, type UpdateRecord } from './scope-update.js';
import type { ValueFormat } from './value-format.js';
import {
  deleteWithoutLocks,
  isHiddenKey,
  isLockKey,
  RangeWithoutLocks,
  readWithoutLocks,
  hideLockKey,
} from './lock-keys.js';
import { TypedRange, TypedView, TypedWatch } from './streams.js';
import type {
  Collection,
  CollectionRange,
  CollectionScope,
  CollectionView,
  CollectionWatch,
  IndexedCollection,
  WithIds,
  WithPrevious,
} from './types.js';
import { omitUndefined } from '../calls/undefined-fields.js';
import { fenceWrite } from '../calls/fences.js';

export class CollectionClient<Value, Input> implements Collection<Value, Input> {
  readonly prefix: string;
  readonly #client: Kvorum;
  readonly #format: ValueFormat<Value, Input>;
  readonly #writeQueues: WriteQueues;
  readonly #registry: IndexRegistry;
  readonly #invalidator: IndexInvalidator;
  readonly #prefixBytes: ByteString;
  readonly #decode = (stored: Entry): Value => this.#format.decode(stored);

  /** Throws INVALID_ARGUMENT or TOO_LARGE for an invalid prefix. */
  constructor(
    client: Kvorum,
    prefix: string,
    format: ValueFormat<Value, Input>,
    writeQueues: WriteQueues,
    rights: PrefixRights,
  ) {
    this.#writeQueues = writeQueues;
    this.#client = client;
    this.#format = format;
    this.#prefixBytes = checkPrefix(prefix, 'prefix', 'users/');
    this.prefix = prefix;
    this.#registry = new IndexRegistry(prefix, rights);
    this.#invalidator = new IndexInvalidator(this.#registry);
  }

  /** Not `async`: an extra promise would be a third of this method's cost. */
  put(id: string, value: Input, options?: PutOptions | PutOrCreateOptions): Promise<WithPrevious<PutResult, Value>> {
    try {
      const key = this.#idToKey(id);
      rejectLockKey(key, options?.lease);
      const bytes = this.#format.encode('put', key, value);
      const given = check.checkPutOptions(options === undefined ? check.noOptions : options);
      const done = this.#client.put(key, bytes, this.#invalidator.extend(given));
      if (options === undefined) return done as Promise<WithPrevious<PutResult, Value>>;
      return done.then((result) => this.#withPrevious(result));
    } catch (error) {
      return Promise.reject(error as KvorumError);
    }
  }

  async get(id: string, options?: ReadOptions): Promise<CollectionEntry<Value> | undefined> {
    return this.#decodeEagerly(await this.#client.get(this.#idToKey(id), options));
  }

  async getMany(ids: readonly string[], options?: ReadOptions): Promise<(CollectionEntry<Value> | undefined)[]> {
    if (!check.isArray(ids))
      throw check.invalidArgumentError(`getMany takes an array of ids, not ${check.describeArgument(ids)}`);
    const keys = Array.from(ids, (id, at) => this.#idToKey(id, `ids[${at}]`));
    const found = await this.#client.getMany(keys, options);
    return found.map((stored) => (stored === undefined || isHiddenKey(stored) ? undefined : this.entryOf(stored)));
  }

  async update(
    id: string,
    fn: (entry: CollectionEntry<Value> | undefined) => Input | undefined,
    options?: UpdateOptions,
  ): Promise<CollectionEntry<Value> | undefined> {
    const key = this.#idToKey(id);
    check.checkUpdateFunction(fn);
    const given = this.#invalidator.extend(
      check.checkOptions(options === undefined ? check.noOptions : options, 'update'),
    );
    const stored = await this.#client.update(key, (before) => this.#applyUpdate(key, before, fn), given);
    return stored === undefined ? undefined : this.entryOf(stored);
  }

  async getTtl(id: string, options?: CallOptions): Promise<KeyTtl | undefined> {
    const keyText = this.#idToKey(id);
    const ttl = await this.#client.getTtl(keyText, options);
    return ttl === undefined || isLockKey({ keyText, leaseId: ttl.leaseId }) ? undefined : ttl;
  }

  async setTtl(id: string, ttlMs: number | null, options?: SetTtlOptions): Promise<PutResult | undefined> {
    const keyText = this.#idToKey(id);
    // Only a key that ends like a lease id can belong to a lock, so the others need no read.
    if (!/\/[0-9a-f]{1,14}$/.test(keyText)) return this.#client.setTtl(keyText, ttlMs, options);
    return fenceWrite(this.#client, check.checkOptions(options ?? {}, 'setTtl'), async (fenced) => {
      const stored = await this.#client.get(keyText, { timeoutMs: fenced.timeoutMs, signal: fenced.signal });
      return stored !== undefined && isLockKey(stored) ? undefined : this.#client.setTtl(keyText, ttlMs, fenced);
    });
  }

  async delete(
    target: string | WithIds<RangeSelection>,
    options?: DeleteOptions,
  ): Promise<WithPrevious<DeleteResult, Value>> {
    const keys = typeof target === 'string' ? this.#idToKey(target) : this.#idsToSpan(check.checkDeleteRange(target));
    const given = check.checkOptions<DeleteOptions>(options ?? check.noOptions, 'delete');
    // The client rejects these two options for a range.
    if (typeof keys === 'string' || given.ifRevision !== undefined || given.previous === true) {
      return this.#withPrevious(await this.#client.delete(keys, options));
    }
    const { timeoutMs, signal, guard } = given;
    const write = (fenced: WriteOptions): Promise<DeleteResult> => deleteWithoutLocks(this.#client, keys, fenced);
    return this.#withPrevious(await fenceWrite(this.#client, omitUndefined({ timeoutMs, signal, guard }), write));
  }

  range(options: WithIds<RangeOptions> = check.noOptions): CollectionRange<Value> {
    const given = check.checkOptions<RangeOptions>(options, 'range');
    const { after, keysOnly } = given;
    const keys = {
      ...this.#idsToSpan(check.checkRange(given)),
      after: after === undefined ? undefined : this.#idToKey(after, 'after'),
    };
    const range = new RangeWithoutLocks(this.#client, { ...withoutSelection(given), ...keys });
    return new TypedRange(range, this.#entryConverter(keysOnly));
  }

  async count(options: WithIds<CountOptions> = check.noOptions): Promise<number> {
    const given = check.checkOptions<CountOptions>(options, 'count');
    const keys = { ...this.#idsToSpan(check.checkRange(given)), keysOnly: true };
    let count = 0;
    // Count in the client, because the server's count would include the keys of locks below this prefix (see
    // `lock-keys.ts`).
    for await (const stored of this.#client.range({ ...withoutSelection(given), ...keys }))
      if (!isHiddenKey(stored)) count++;
    return count;
  }

  watch(options: WithIds<WatchOptions> = check.noOptions): CollectionWatch<Value> {
    const given = check.checkOptions<WatchOptions>(options, 'watch');
    const withPrevious = check.checkBooleanOption(given.previous, 'previous');
    // Only the previous entry shows whether a deleted key was a lock key.
    const watch = this.#client.watch({ ...withoutSelection(given), ...this.#toWatchSelection(given), previous: true });
    return new TypedWatch(watch, this.prefix, this.#entryConverter(given.keysOnly), withPrevious);
  }

  async live(options: WithIds<LiveOptions> = check.noOptions): Promise<CollectionView<Value>> {
    const given = check.checkOptions<LiveOptions>(options, 'live');
    const view = await this.#client.live({ ...withoutSelection(given), ...this.#toWatchSelection(given) });
    (view as OpenLiveView).exclude(isHiddenKey);
    return new TypedView(view, this.prefix, (id) => this.#idToKey(id), this.#entryConverter(false));
  }

  in(scope: TransactionScope): CollectionScope<Value, Input> {
    // Extra arguments are passed on, so that the scope reports them.
    return {
      get: async (id, ...extra) => {
        const key = this.#idToKey(id);
        return this.#decodeEagerly(await readInOrder(scope, this.prefix, () => scope.get(key, ...extra)));
      },
      range: async (selection: RangeStep['range'] = {}, ...extra: []) => {
        const { start, end, ...rest } = parseRangeStep(selection, 'the range');
        const keys = { ...rest, ...this.#idsToSpan({ start, end }) };
        const entries = await readInOrder(scope, this.prefix, () =>
          readWithoutLocks((limit) => scope.range({ ...keys, limit }, ...extra), rest.limit),
        );
        return entries.map(this.#entryConverter(rest.keysOnly));
      },
      put: (id, value, options, ...extra) => {
        const key = this.#idToKey(id);
        rejectLockKey(key, options?.lease);
        rejectPendingUpdate(scope, 'put', key);
        scope.put(key, this.#format.encode('put', key, value), options, ...extra);
        this.#invalidator.invalidateIn(scope);
      },
      update: (id, fn, options, ...extra) =>
        writeInOrder(scope, this.prefix, async () => {
          checkArgumentCount('update', 3, [id, fn, options, ...extra]);
          const key = this.#idToKey(id);
          return prepareUpdate<Value, Input>(scope, {
            key,
            fn,
            options,
            entryOf: (stored) => this.entryOf(stored),
            apply: (before) => this.#applyUpdate(key, before, fn),
            put: (bytes, expiry) => {
              scope.put(key, bytes, expiry);
              this.#invalidator.invalidateIn(scope);
            },
          });
        }),
      delete: (id, ...rest) => {
        const key = this.#idToKey(id);
        rejectPendingUpdate(scope, 'delete', key);
        scope.delete(key, ...rest);
      },
    };
  }

  indexed<Indexes extends IndexDefinitions<Value>>(
    prefix: string,
    indexes: Indexes,
  ): IndexedCollection<Value, Input, Indexes> {
    checkPrefix(prefix, 'the index prefix', 'users-by/');
    const source: IndexedSource<Value, Input> = {
      client: this.#client,
      plain: this,
      writeQueues: this.#writeQueues,
      registry: this.#registry,
      keyOf: (id) => this.#idToKey(id),
      encodePut: (id, value, lease) => {
        const key = this.#idToKey(id);
        rejectLockKey(key, lease);
        return check.checkValue(this.#format.encode('put', key, value));
      },
      applyUpdate: (key, before, fn) => this.#applyUpdate(key, before, fn),
      decode: (key, value) => this.#format.decode({ key: toBytes(key), value }),
    };
    return new IndexedCollectionClient(source, prefix, indexes);
  }

  entryOf(stored: Entry): CollectionEntry<Value> {
    return this.#entryConverter(false)(stored);
  }

  /** Returns the bytes that an update writes, or `undefined` if it leaves the record as it is. */
  #applyUpdate(
    key: string,
    before: Entry | undefined,
    fn: UpdateRecord<Value, Input>,
  ): string | Uint8Array | undefined {
    const call = (entry: CollectionEntry<Value> | undefined): Input | undefined => {
      const value = fn(entry);
      if (value instanceof Promise) check.checkUpdateResult(value);
      return value;
    };
    if (before !== undefined) {
      const id = key.slice(this.prefix.length);
      return this.#format.update(key, before.value, (decode) => call(new CollectionEntry(id, before, decode)));
    }
    const value = call(undefined);
    return value === undefined ? undefined : this.#format.encode('update', key, value);
  }

  #entryConverter(keysOnly: boolean | undefined): (stored: Entry) => CollectionEntry<Value> {
    const decode = keysOnly === true ? throwKeysOnlyError : this.#decode;
    const { prefix } = this;
    return (stored) => {
      const { keyText } = stored;
      if (keyText.startsWith(prefix)) return new CollectionEntry(keyText.slice(prefix.length), stored, decode);
      throw check.invalidArgumentError(
        `the key of the entry must begin with ${prefix}, but it is ${check.describeArgument(keyText)}`,
      );
    };
  }

  /** Decodes eagerly, so that the read throws INVALID_VALUE rather than a later access to `value`. */
  #decodeEagerly(stored: Entry | undefined): CollectionEntry<Value> | undefined {
    if (stored === undefined || isHiddenKey(stored)) return undefined;
    const entry = this.entryOf(stored);
    if (entry.error !== undefined) throw entry.error;
    return entry;
  }

  #withPrevious<Result extends { readonly previous?: Entry | undefined }>(result: Result): WithPrevious<Result, Value> {
    if (result.previous === undefined) return result as WithPrevious<Result, Value>;
    const previous = hideLockKey(result.previous);
    return { ...result, previous: previous && this.entryOf(previous) } as WithPrevious<Result, Value>;
  }

  #idToKey(id: unknown, name = 'id'): string {
    if (typeof id === 'string' && id !== '') return this.prefix + id;
    const bytesMax = storeLimits.keyBytesMax - this.#prefixBytes.length;
    throw check.invalidArgumentError(
      `${name} must be text of 1 .. ${bytesMax} bytes, not ${check.describeArgument(id)}`,
    );
  }

  /** Converts a range of ids to a range of keys. */
  #idsToSpan({ start, end }: KeyRange): { start: Uint8Array; end?: Uint8Array } {
    const prefix = this.#prefixBytes;
    const keyEnd = end === undefined ? prefixEnd(prefix) : prefix + end;
    return toRangeSelection({ start: prefix + start, end: keyEnd });
  }

  /** Converts the ids that a watch selects to keys. */
  #toWatchSelection(given: LiveOptions): WatchSelection {
    const ranges = parseRanges(given).map((span) => this.#idsToSpan(span));
    // Pass a single key as a key: for a key of maximum length, the end of its range would exceed the size
    // limit.
    const key = given.key === undefined ? undefined : ranges[0]?.start;
    return key === undefined ? { ranges } : { key };
  }
}

rejectExtraArguments(
  CollectionClient.prototype,
  { put: 3, get: 2, getMany: 2, update: 3, getTtl: 2, setTtl: 3, delete: 2, count: 1, live: 1 },
  { range: 1, watch: 1, in: 1, indexed: 2, entryOf: 1 },
);

/** Removes the ids that `options` selects, so that keys can replace them. */
function withoutSelection<Options extends WatchSelection>(options: Options): Omit<Options, keyof WatchSelection> {
  const { key: _key, ranges: _ranges, prefix: _prefix, start: _start, end: _end, ...rest } = options;
  return rest;
}

const alphanumericEndPattern = /[\p{L}\p{N}]$/u;

function checkPrefix(prefix: string, name: string, example: string): ByteString {
  const bytes = check.checkKey(prefix, name);
  if (typeof prefix === 'string' && !alphanumericEndPattern.test(prefix)) return bytes;
  throw check.invalidArgumentError(
    `${name} must be text that ends in a separator, such as '${example}', not ${check.describeArgument(prefix)}; otherwise it would also match unrelated keys`,
  );
}

/**
 * Throws if the key would look like a lock key. Such an entry would be stored, but every read of the
 * collection would ignore it.
 */
function rejectLockKey(key: string, lease: PutOptions['lease']): void {
  if (!isLockKey({ keyText: key, leaseId: check.checkLeaseId(lease) ?? 0 })) return;
  throw check.invalidArgumentError(
    `key ${check.describeArgument(key)} ends in the hexadecimal id of its own lease, which marks a lock key that collections ignore; choose another id`,
  );
}

function throwKeysOnlyError({ keyText }: Entry): never {
  throw check.invalidArgumentError(
    `key ${check.describeArgument(keyText)} was read with keysOnly, without its value; omit keysOnly`,
  );
}
