// Implements `collection.indexed()`. Reads by id go to the plain collection, and each write becomes a transaction.

import { assertDefined } from '../../../base/assert.js';
import type { Condition, Revision } from '../../../kv/commands.js';
import type { Kvorum } from '../../api.js';
import * as check from '../../arguments.js';
import { conflictError } from '../../calls/call-errors.js';
import { rejectExtraArguments, checkArgumentCount, withArgumentCounts } from '../../calls/extra-arguments.js';
import { Entry } from '../../entry.js';
import type {
  CallOptions,
  DeleteOptions,
  DeleteResult,
  PutOptions,
  PutOrCreateOptions,
  PutResult,
  ReadOptions,
  SetTtlOptions,
  UpdateOptions,
  WriteOptions,
} from '../../options.js';
import { findScopeControl } from '../../transactions/control.js';
import { parseExpiry } from '../../transactions/ttl-steps.js';
import type { PutExpiry, TransactionScope, TransactResult } from '../../transactions/types.js';
import type { CollectionEntry } from '../entry.js';
import { queryInOrder, writeInOrder } from '../scope-calls.js';
import { prepareUpdate, type UpdateRecord } from '../scope-update.js';
import type { Collection, CollectionRange, IndexedCollection, IndexedCollectionScope, WithPrevious } from '../types.js';
import { dropIndex } from './drop.js';
import { DeclaredIndex, IndexLayout } from './layout.js';
import { parseCountQuery, parseQuery, type QueryOptions } from './query-arguments.js';
import { IndexReader } from './reader.js';
import { planChange, type RecordChange } from './record-change.js';
import type { IndexRegistry } from './registry.js';
import { Reindexer } from './reindex.js';
import { ClientSnapshot, scopeSnapshot, toRecord, type Snapshot } from './snapshot.js';
import type { IndexCountOptions, IndexDefinitions, IndexPage, ReindexOptions, ReindexResult } from './types.js';
import type { QueuedWrite, WriteQueues } from './write-queues.js';
import { IndexWriter, type PreparedWrite } from './writer.js';
import { fenceWrite } from '../../calls/fences.js';

/** The plain collection, and those of its private parts that a write needs. */
export interface IndexedSource<Value, Input> {
  readonly client: Kvorum;
  readonly plain: Collection<Value, Input>;
  readonly writeQueues: WriteQueues;
  readonly registry: IndexRegistry;
  /** Validates the id. */
  keyOf(id: string): string;
  encodePut(id: string, value: Input, lease: PutExpiry['lease']): Uint8Array;
  applyUpdate(key: string, before: Entry | undefined, fn: UpdateRecord<Value, Input>): string | Uint8Array | undefined;
  decode(key: string, bytes: Uint8Array): Value;
}

const indexesMax = 16;
const callOptionNames = ['timeoutMs', 'signal'];

export class IndexedCollectionClient<
  Value,
  Input,
  Indexes extends IndexDefinitions<Value>,
> implements IndexedCollection<Value, Input, Indexes> {
  readonly prefix: string;
  readonly get: Collection<Value, Input>['get'];
  readonly getMany: Collection<Value, Input>['getMany'];
  readonly getTtl: Collection<Value, Input>['getTtl'];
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
    this.getMany = plain.getMany.bind(plain);
    this.getTtl = plain.getTtl.bind(plain);
    // Like the methods above, it works without its object.
    this.setTtl = this.setTtl.bind(this);
    this.range = plain.range.bind(plain);
    this.count = plain.count.bind(plain);
    this.watch = plain.watch.bind(plain);
    this.live = plain.live.bind(plain);
    this.entryOf = plain.entryOf.bind(plain);
    this.#source = source;
    this.#indexPrefix = indexPrefix;
    this.#indexes = declareIndexes(plain.prefix, indexPrefix, definitions);
    this.#writer = new IndexWriter(plain, source.registry, this.#indexes);
  }

  async put(
    id: string,
    value: Input,
    options: PutOptions | PutOrCreateOptions = check.noOptions,
  ): Promise<WithPrevious<PutResult, Value>> {
    const given = check.checkPutOptions(options);
    const { lease, ttlMs, keepLease } = given;
    const bytes = this.#source.encodePut(id, value, lease);
    const expiry = { lease, ttlMs, keepLease };
    parseExpiry(expiry);
    const { result } = await this.#write('put', id, given, (scope) => this.#preparePut(scope, id, bytes, expiry));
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
    const { result, existed } = await this.#write('delete', id, given, (scope) =>
      this.#writer.prepareDelete(scope, id),
    );
    return { ...result, deleted: Number(existed) };
  }

  async update(
    id: string,
    fn: UpdateRecord<Value, Input>,
    options: UpdateOptions = check.noOptions,
  ): Promise<CollectionEntry<Value> | undefined> {
    const { client } = this.#source;
    const key = this.#source.keyOf(id);
    const given = check.checkOptions(options, 'update');
    const { ttlMs, timeoutMs, signal } = given;
    check.checkUpdateFunction(fn);
    parseExpiry({ ttlMs });
    const change = async (scope: TransactionScope): Promise<{ before?: Entry | undefined; value?: Uint8Array }> => {
      const seen: { before?: Entry | undefined; value?: Uint8Array } = {};
      const recordingFn: UpdateRecord<Value, Input> = (entry) => {
        seen.before = entry?.stored;
        return fn(entry);
      };
      const apply = await this.#prepareUpdate(scope, id, recordingFn, { ttlMs });
      const after = (await apply())?.stored;
      return after === undefined || after === seen.before ? seen : { ...seen, value: after.value };
    };
    const write = { operation: 'update', key: check.checkKey(key) };
    const { result, revision } = await this.#transact(write, given, {
      run: change,
      wasSkipped: ({ value }) => value === undefined,
    });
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

  async setTtl(
    id: string,
    ttlMs: number | null,
    options: SetTtlOptions = check.noOptions,
  ): Promise<PutResult | undefined> {
    const { client, plain, writeQueues } = this.#source;
    const key = check.checkKey(this.#source.keyOf(id));
    const given = check.checkOptions(options, 'setTtl');
    const { timeoutMs, signal } = given;
    const ttlChange = ttlMs === null ? 'remove' : 'set';
    return fenceWrite(client, given, (fenced) =>
      writeQueues.run({ operation: 'setTtl', key, ttlChange, timeoutMs, signal }, (turn) => ({
        send: () => plain.setTtl(id, ttlMs, { ...fenced, timeoutMs: turn.timeLeftMs() }),
      })),
    );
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

  async countBy(name: string, options: QueryOptions & IndexCountOptions = check.noOptions): Promise<number> {
    const query = parseCountQuery(this.#index(name), options);
    const snapshot = new ClientSnapshot(this.#source.client, query.readOptions);
    return this.#reader(name, snapshot).count(snapshot, query);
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
      async all(...extra): Promise<CollectionEntry<Value>[]> {
        checkArgumentCount('all', 0, extra);
        const entries: CollectionEntry<Value>[] = [];
        for await (const entry of iterate()) entries.push(entry);
        return entries;
      },
    };
  }

  in(scope: TransactionScope): IndexedCollectionScope<Value, Input, Indexes> {
    const plain = this.#source.plain.in(scope);
    const reader = (name: string): IndexReader<Value> => {
      const { stateKey, entryPrefix } = this.#index(name);
      findScopeControl(scope)?.addIndex(stateKey, entryPrefix);
      this.#source.registry.declareIn(scope);
      return this.#reader(name, scopeSnapshot(scope));
    };
    const write = <T>(prepare: () => Promise<() => Promise<T>>): Promise<T> =>
      writeInOrder(scope, this.prefix, prepare);
    const withoutResult = (apply: PreparedWrite) => async (): Promise<void> => {
      await apply();
    };
    const methods: IndexedCollectionScope<Value, Input, Indexes> = {
      ...plain,
      getBy: async (name, key) => queryInOrder(scope, () => reader(name).get(key)),
      page: async (name, options) =>
        queryInOrder(scope, () =>
          reader(name).page(parseQuery(this.#index(name), options ?? {}, 'page in a transaction')),
        ),
      put: (id, value, options) =>
        write(async () => {
          const expiry = check.checkOptions<PutExpiry>(options ?? check.noOptions, 'scopePut');
          const bytes = this.#source.encodePut(id, value, expiry.lease);
          return withoutResult(await this.#preparePut(scope, id, bytes, expiry));
        }),
      update: (id, fn, options) => write(async () => this.#prepareUpdate(scope, id, fn, options)),
      delete: (id) =>
        write(async () => {
          this.#source.keyOf(id);
          return withoutResult(await this.#writer.prepareDelete(scope, id));
        }),
    };
    return withArgumentCounts(methods, { getBy: 2, page: 2, put: 3, update: 3, delete: 1 });
  }

  async reindex(options: ReindexOptions = check.noOptions): Promise<ReindexResult> {
    const { client, plain } = this.#source;
    const { checkOnly, ...callOptions } = check.copyOptions(options, 'reindex', [...callOptionNames, 'checkOnly']);
    const isCheckOnly = check.checkBooleanOption(checkOnly, 'checkOnly');
    const reindexer = new Reindexer(client, plain, this.#source.registry, callOptions, isCheckOnly);
    return reindexer.run(this.#indexes);
  }

  async dropIndex(name: string, options: CallOptions = check.noOptions): Promise<void> {
    const index = new IndexLayout(this.prefix, this.#indexPrefix, name);
    await dropIndex(
      this.#source.client,
      this.#source.registry,
      index,
      check.copyOptions(options, 'dropIndex', callOptionNames),
    );
  }

  #preparePut(scope: TransactionScope, id: string, bytes: Uint8Array, expiry: PutExpiry): Promise<PreparedWrite> {
    return this.#writer.preparePut(scope, id, { bytes, value: this.#source.decode(this.prefix + id, bytes) }, expiry);
  }

  #prepareUpdate(
    scope: TransactionScope,
    id: string,
    fn: UpdateRecord<Value, Input>,
    options: Pick<UpdateOptions, 'ttlMs'> | undefined,
  ): Promise<() => Promise<CollectionEntry<Value> | undefined>> {
    const key = this.#source.keyOf(id);
    return prepareUpdate(scope, {
      key,
      fn,
      options,
      entryOf: this.entryOf,
      apply: (before) => this.#source.applyUpdate(key, before, fn),
      put: async (bytes, expiry) => (await this.#preparePut(scope, id, bytes, expiry))(),
    });
  }

  /** Runs a write as a transaction, after this client's earlier writes of the record. */
  #transact<T>(write: QueuedWrite, options: WriteOptions, change: RecordChange<T>): Promise<TransactResult<T>> {
    const { client, writeQueues } = this.#source;
    const { timeoutMs, signal } = options;
    check.checkGuard(options.guard);
    // Another write may start this one's dry run, so the guard must not depend on the asynchronous context.
    return fenceWrite(client, options, ({ guard = null }) =>
      writeQueues.run({ ...write, timeoutMs, signal }, (turn) =>
        planChange(client, write, turn, { signal, guard }, change),
      ),
    );
  }

  /** Runs a put or a delete as a transaction, with the conditions and the result of the plain call. */
  async #write(
    kind: 'put' | 'delete',
    id: string,
    given: PutOptions,
    prepare: (scope: TransactionScope) => Promise<PreparedWrite>,
  ): Promise<{ result: WithPrevious<PutResult, Value>; existed: boolean }> {
    const key = check.checkKey(this.#source.keyOf(id));
    const condition: Condition | undefined = check.checkCondition(given);
    const wantsPrevious = check.checkBooleanOption(given.previous, 'previous');
    const accepts = (stored: Entry | undefined): boolean =>
      condition === undefined || condition.revision === (stored?.modRevision ?? 0);
    const isSkipped = (found: Entry | undefined): boolean =>
      !accepts(found) || (kind === 'delete' && found === undefined);
    const { result: stored, revision } = await this.#transact<Entry | undefined>({ operation: kind, key }, given, {
      run: async (scope) => {
        const found = await (await prepare(scope))(accepts);
        // A failed guard takes precedence over a failed condition, and only a commit checks the guard.
        if (!accepts(found) && given.guard)
          scope.expect({ key: this.prefix + id, modRevision: found?.modRevision ?? 0 });
        return found;
      },
      wasSkipped: isSkipped,
    });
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
    return new IndexReader(snapshot, this, this.#source.registry, this.#index(name));
  }

  #index(name: string): DeclaredIndex<Value> {
    const found = this.#indexes.find((index) => index.name === name);
    if (found !== undefined) return found;
    const names = this.#indexes.map((index) => index.name).join(', ') || 'none';
    throw check.invalidArgumentError(`${this.prefix} has no index ${check.describeArgument(name)}; it has ${names}`);
  }
}

rejectExtraArguments(
  IndexedCollectionClient.prototype,
  { put: 3, delete: 2, update: 3, setTtl: 3, getBy: 3, page: 2, countBy: 2, reindex: 1, dropIndex: 2 },
  { rangeBy: 2, in: 1 },
);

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
