// Implements `collection.indexed()`. Reads by id go to the plain collection, and each write becomes a transaction.

import { assertDefined } from '../../../base/assert.js';
import type { Condition, Revision } from '../../../kv/commands.js';
import type { Kvorum } from '../../api.js';
import * as check from '../../arguments.js';
import { conflictError } from '../../call-errors.js';
import { warnOfCallbacks } from '../../callbacks.js';
import { Entry } from '../../entry.js';
import type {
  CallOptions,
  DeleteOptions,
  DeleteResult,
  PutOptions,
  PutResult,
  ReadOptions,
  UpdateOptions,
} from '../../options.js';
import type { PutExpiry, TransactionScope } from '../../transactions/types.js';
import type { CollectionEntry } from '../entry.js';
import type { Collection, CollectionRange, IndexedCollection, IndexedCollectionScope, WithPrevious } from '../types.js';
import { dropIndex } from './drop.js';
import { DeclaredIndex, IndexLayout } from './layout.js';
import { parseQuery, type QueryOptions } from './query-arguments.js';
import { IndexReader } from './reader.js';
import { Reindexer } from './reindex.js';
import { ClientSnapshot, scopeSnapshot, toRecord, type Snapshot } from './snapshot.js';
import type { IndexDefinitions, IndexPage, ReindexResult } from './types.js';
import { IndexWriter, type EncodedRecord } from './writer.js';

/** The plain collection, and those of its private parts that a write needs. */
export interface IndexedSource<Value, Input> {
  readonly client: Kvorum;
  readonly plain: Collection<Value, Input>;
  /** Validates the id. */
  keyOf(id: string): string;
  encode(operation: string, id: string, value: Input, lease?: PutExpiry['lease']): EncodedRecord<Value>;
}

const indexesMax = 16;
const callOptionNames = ['timeoutMs', 'signal'];

/** The end of the latest indexed call in each transaction. */
const lastCallByScope = new WeakMap<TransactionScope, Promise<unknown>>();

/** Runs the indexed calls of a transaction in order. Two concurrent puts would each miss the other's entries. */
async function inOrder<T>(scope: TransactionScope, call: () => Promise<T>): Promise<T> {
  const done = lastCallByScope.get(scope)?.then(call, call) ?? call();
  lastCallByScope.set(scope, done);
  return await done;
}

export class IndexedCollectionClient<
  Value,
  Input,
  Indexes extends IndexDefinitions<Value>,
> implements IndexedCollection<Value, Input, Indexes> {
  readonly prefix: string;
  readonly get: Collection<Value, Input>['get'];
  readonly getTtl: Collection<Value, Input>['getTtl'];
  readonly setTtl: Collection<Value, Input>['setTtl'];
  readonly range: Collection<Value, Input>['range'];
  readonly count: Collection<Value, Input>['count'];
  readonly watch: Collection<Value, Input>['watch'];
  readonly live: Collection<Value, Input>['live'];
  readonly entryOf: Collection<Value, Input>['entryOf'];
  readonly #source: IndexedSource<Value, Input>;
  readonly #indexPrefix: string;
  readonly #indexes: readonly DeclaredIndex<Value>[];
  readonly #writer: IndexWriter<Value>;

  constructor(source: IndexedSource<Value, Input>, indexPrefix: string, definitions: Indexes) {
    const { plain } = source;
    this.prefix = plain.prefix;
    this.get = plain.get.bind(plain);
    this.getTtl = plain.getTtl.bind(plain);
    this.setTtl = plain.setTtl.bind(plain);
    this.range = plain.range.bind(plain);
    this.count = plain.count.bind(plain);
    this.watch = plain.watch.bind(plain);
    this.live = plain.live.bind(plain);
    this.entryOf = plain.entryOf.bind(plain);
    this.#source = source;
    this.#indexPrefix = indexPrefix;
    this.#indexes = declareIndexes(plain.prefix, indexPrefix, definitions);
    this.#writer = new IndexWriter(plain, this.#indexes);
  }

  async put(id: string, value: Input, options: PutOptions = check.noOptions): Promise<WithPrevious<PutResult, Value>> {
    const given = check.checkOptions(options, 'put');
    const { lease, ttlMs, keepLease } = given;
    const record = this.#source.encode('put', id, value, lease);
    const { result } = await this.#write('put', id, given, (scope, accepts) =>
      this.#writer.put(scope, id, record, { lease, ttlMs, keepLease }, accepts),
    );
    return result;
  }

  async delete(id: string, options: DeleteOptions = check.noOptions): Promise<WithPrevious<DeleteResult, Value>> {
    if (typeof id === 'object' && id !== null) {
      throw check.invalidArgumentError(
        'an indexed collection deletes one id at a time; to delete a range, use the collection without indexes, and then call reindex()',
      );
    }
    const given = check.checkOptions(options, 'delete');
    if (given.ifRevision !== undefined) check.checkRevision(given.ifRevision, 'ifRevision', 1);
    const { result, existed } = await this.#write('delete', id, given, (scope, accepts) =>
      this.#writer.delete(scope, id, accepts),
    );
    return { ...result, deleted: Number(existed) };
  }

  async update(
    id: string,
    fn: (entry: CollectionEntry<Value> | undefined) => Input | undefined,
    options: UpdateOptions = check.noOptions,
  ): Promise<CollectionEntry<Value> | undefined> {
    const { client } = this.#source;
    const key = this.#source.keyOf(id);
    const { ttlMs, timeoutMs, signal, guard } = check.checkOptions(options, 'update');
    check.checkUpdateFunction(fn);
    const change = async (scope: TransactionScope): Promise<{ before: Entry | undefined; value?: Uint8Array }> => {
      const before = await scope.get(key);
      const input = fn(before && this.entryOf(before));
      if (input === undefined) return { before };
      if (input instanceof Promise) check.checkUpdateResult(input);
      const record = this.#source.encode('update', id, input);
      await this.#writer.put(
        scope,
        id,
        record,
        ttlMs === undefined && before?.leaseId ? { keepLease: true } : { ttlMs },
      );
      return { before, value: record.bytes };
    };
    const { result, revision } = await client.transactWithRevision(change, { timeoutMs, signal, guard });
    const { before, value } = result;
    if (value === undefined) return before && this.entryOf(before);
    const { createRevision = revision, version = 0, leaseId = 0 } = before ?? {};
    const written = new Entry({
      key: check.checkKey(key),
      value,
      createRevision,
      modRevision: revision,
      version: version + 1,
      leaseId,
    });
    // Only a read shows the lease of a new TTL. The write has succeeded, so that read must not fail the call.
    const reread =
      ttlMs === undefined ? undefined : await client.get(key, { revision, timeoutMs, signal }).catch(() => undefined);
    return this.entryOf(reread ?? written);
  }

  async getBy(
    name: string,
    key: unknown,
    options: ReadOptions = check.noOptions,
  ): Promise<CollectionEntry<Value> | undefined> {
    return this.#reader(name, new ClientSnapshot(this.#source.client, check.checkOptions(options, 'get'))).get(key);
  }

  async page(name: string, options: QueryOptions = check.noOptions): Promise<IndexPage<Value>> {
    const query = parseQuery(this.#index(name), options, 'page');
    const snapshot = new ClientSnapshot(this.#source.client, query.readOptions);
    const page = await this.#reader(name, snapshot).page(query);
    return { ...page, revision: assertDefined(snapshot.revision, 'the revision of a page') };
  }

  rangeBy(name: string, options: QueryOptions = check.noOptions): CollectionRange<Value> {
    const query = parseQuery(this.#index(name), options, 'rangeBy');
    let snapshot: Snapshot | undefined;
    const iterate = (): AsyncGenerator<CollectionEntry<Value>, void, void> =>
      this.#reader(name, (snapshot = new ClientSnapshot(this.#source.client, query.readOptions))).range(query);
    return {
      [Symbol.asyncIterator]: iterate,
      get revision(): Revision | undefined {
        return snapshot?.revision;
      },
      async all(): Promise<CollectionEntry<Value>[]> {
        const entries: CollectionEntry<Value>[] = [];
        for await (const entry of iterate()) entries.push(entry);
        return entries;
      },
    };
  }

  in(scope: TransactionScope): IndexedCollectionScope<Value, Input, Indexes> {
    const plain = this.#source.plain.in(scope);
    const reader = (name: string): IndexReader<Value> => this.#reader(name, scopeSnapshot(scope));
    return {
      ...plain,
      getBy: (name, key) => inOrder(scope, () => reader(name).get(key)),
      page: (name, options) =>
        inOrder(scope, () => reader(name).page(parseQuery(this.#index(name), options ?? {}, 'page in a transaction'))),
      put: async (id, value, options) => {
        const record = this.#source.encode('put', id, value, options?.lease);
        await inOrder(scope, () => this.#writer.put(scope, id, record, options));
      },
      delete: async (id) => {
        this.#source.keyOf(id);
        await inOrder(scope, () => this.#writer.delete(scope, id));
      },
    };
  }

  async reindex(options: CallOptions = check.noOptions): Promise<ReindexResult> {
    const { client, plain } = this.#source;
    return new Reindexer(client, plain, check.copyOptions(options, 'reindex', callOptionNames)).run(this.#indexes);
  }

  async dropIndex(name: string, options: CallOptions = check.noOptions): Promise<void> {
    const index = new IndexLayout(this.prefix, this.#indexPrefix, name);
    await dropIndex(this.#source.client, index, check.copyOptions(options, 'dropIndex', callOptionNames));
  }

  /** Runs a put or a delete as a transaction, with the conditions and the result of the plain call. */
  async #write(
    kind: 'put' | 'delete',
    id: string,
    given: PutOptions,
    write: (scope: TransactionScope, accepts: (stored: Entry | undefined) => boolean) => Promise<Entry | undefined>,
  ): Promise<{ result: WithPrevious<PutResult, Value>; existed: boolean }> {
    const key = check.checkKey(this.#source.keyOf(id));
    const condition: Condition | undefined = check.checkCondition(given);
    const wantsPrevious = check.checkBooleanOption(given.previous, 'previous');
    const accepts = (stored: Entry | undefined): boolean =>
      condition === undefined || condition.revision === (stored?.modRevision ?? 0);
    const { timeoutMs, signal, guard } = given;
    const { result: stored, revision } = await this.#source.client.transactWithRevision(
      (scope) => write(scope, accepts),
      { timeoutMs, signal, guard },
    );
    if (condition !== undefined && !accepts(stored))
      throw conflictError(
        { kind, key, value: new Uint8Array(), condition },
        { revision, current: stored && { ...stored, key } },
      );
    return {
      result: wantsPrevious ? { revision, previous: toRecord(this, stored) } : { revision },
      existed: stored !== undefined,
    };
  }

  #reader(name: string, snapshot: Snapshot): IndexReader<Value> {
    return new IndexReader(snapshot, this, this.#index(name));
  }

  #index(name: string): DeclaredIndex<Value> {
    const found = this.#indexes.find((index) => index.name === name);
    if (found !== undefined) return found;
    const names = this.#indexes.map((index) => index.name).join(', ') || 'none';
    throw check.invalidArgumentError(`${this.prefix} has no index ${check.describeArgument(name)}; it has ${names}`);
  }
}

warnOfCallbacks(IndexedCollectionClient.prototype, ['rangeBy', 'in']);

function declareIndexes<Value>(
  prefix: string,
  indexPrefix: string,
  definitions: IndexDefinitions<Value>,
): DeclaredIndex<Value>[] {
  if (indexPrefix.startsWith(prefix) || prefix.startsWith(indexPrefix)) {
    throw check.invalidArgumentError(
      `the index prefix ${indexPrefix} overlaps the collection ${prefix}; use a sibling, such as users-by/ for users/`,
    );
  }
  if (typeof definitions !== 'object' || definitions === null || Array.isArray(definitions))
    throw check.invalidArgumentError(
      `indexed takes an object of indexes by name, not ${check.describeArgument(definitions)}`,
    );
  const named = Object.entries(definitions);
  if (named.length > indexesMax)
    throw check.invalidArgumentError(`a collection can have at most ${indexesMax} indexes, not ${named.length}`);
  return named.map(([name, definition]) => new DeclaredIndex(prefix, indexPrefix, name, definition));
}
