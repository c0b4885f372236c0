// Queues: what is put in is taken out in the same order, by one of those who work on it, and is gone only
// when that one says that it is done. Whoever takes something claims it by a lease: when he dies it is there
// again. Must never let two believe for longer than a lease lives that something is theirs, and never let go
// of what is not done.

import { KvorumError } from '../../base/errors.js';
import type { Revision } from '../../kv/commands.js';
import type { Entry } from '../entry.js';
import type { Kvorum } from '../kvorum.js';
import type { OpenLease } from '../leases/open-lease.js';
import type { BytesLike, LeaseState, TakeOptions, WriteOptions } from '../options.js';
import type { Patience } from '../patience.js';
import type { Transaction } from '../transactions/types.js';
import { seeThrough } from './see-through.js';
import type { Job, Queue } from './types.js';

/** What is asked of the cluster. */
export interface QueueCalls {
  readonly kv: Pick<Kvorum, 'txn' | 'range' | 'watch'>;
  grant(): Promise<OpenLease>;
  /** What ends a wait, by the options of the caller. */
  patience(options: TakeOptions): Patience;
}

/** Looked at together; whoever finds them all claimed looks at the next ones. */
const pageItems = 100;

export class OpenQueue implements Queue {
  readonly name: string;
  readonly #calls: QueueCalls;
  readonly #items: string;
  readonly #claims: string;
  /** All that this client works on is claimed by it. */
  #lease: Promise<OpenLease> | undefined;
  /** The value of a claim is its number: that tells it from those of other tasks under the same lease. */
  #claimCount = 0;

  constructor(calls: QueueCalls, name: string) {
    this.#calls = calls;
    this.name = name;
    this.#items = `${name}/items/`;
    this.#claims = `${name}/claims/`;
  }

  async push(value: BytesLike, options: WriteOptions = {}): Promise<{ readonly revision: Revision }> {
    const step = { putStamped: this.#items, value };
    const { revision } = await this.#calls.kv.txn({ success: [step] }, options);
    return { revision };
  }

  async take(options: TakeOptions = {}): Promise<Job> {
    const patience = this.#calls.patience(options);
    try {
      for (;;) {
        const lease = await patience.race(this.#leased());
        const claiming = this.#claimNext(lease);
        const found = await patience.race(claiming).catch((error: unknown) => {
          // What was claimed for nobody is there again.
          const giveBack = (late: OpenJob | Revision): unknown => late instanceof OpenJob && late.giveBack();
          void claiming.then(giveBack).catch(() => undefined);
          throw error;
        });
        if (found instanceof OpenJob) return found;
        await this.#awaitChange(found, patience);
      }
    } finally {
      patience.close();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const lease = await this.#lease?.catch(() => undefined);
    await lease?.[Symbol.asyncDispose]();
  }

  async #leased(): Promise<OpenLease> {
    const asked = this.#lease;
    const known = await asked?.catch(() => undefined);
    if (known?.isAlive === true) return known;
    // Unless another task has asked for the next one meanwhile.
    if (this.#lease === undefined || this.#lease === asked) this.#lease = this.#calls.grant();
    return this.#lease;
  }

  /** The oldest item that nobody has; or the revision after which one may have become free. */
  async #claimNext(lease: OpenLease): Promise<OpenJob | Revision> {
    let after: string | undefined;
    let firstRevision: Revision | undefined;
    for (;;) {
      const [items, claims] = await this.#look(after);
      firstRevision ??= items.revision;
      for (const item of items.entries) {
        const id = item.keyText.slice(this.#items.length);
        if (claims.has(id)) continue;
        const job = await this.#claim(id, lease);
        if (job !== undefined) return job;
      }
      after = items.entries.at(-1)?.keyText;
      if (!items.more || after === undefined) return firstRevision;
    }
  }

  /**
   * `undefined`: somebody else was faster. Seen through: a claim that nobody knows of would keep its item
   * from everybody for as long as the lease lives.
   */
  async #claim(id: string, lease: OpenLease): Promise<OpenJob | undefined> {
    const { kv } = this.#calls;
    const [item, key] = [`${this.#items}${id}`, `${this.#claims}${id}`];
    const value = `${++this.#claimCount}`;
    const read = [{ get: item }, { get: key }];
    const claiming: Transaction = {
      compare: [
        { key: item, exists: true },
        { key, exists: false },
      ],
      success: [{ put: key, value, lease }, ...read],
      // An earlier try may have taken effect.
      failure: [{ transaction: { compare: [{ key, leaseId: lease.id, value }], success: read } }],
    };
    const { succeeded, results } = await seeThrough(kv, claiming, lease);
    const found = succeeded ? results.slice(1) : (results[0]?.transaction?.results ?? []);
    const [entry, claim] = found.map((result) => result.entry);
    if (entry === undefined || claim === undefined) return undefined;
    return new OpenJob(kv, entry, { key, token: claim.createRevision }, lease);
  }

  /** Without values: a few large ones are more than a transaction may read. */
  async #look(
    after: string | undefined,
  ): Promise<[{ entries: readonly Entry[]; more: boolean; revision: Revision }, ReadonlySet<string>]> {
    const from = after === undefined ? '' : `${after.slice(this.#items.length)}\0`;
    // Each claim is of an item, so those of a page of items are within a page of claims.
    const success = [this.#items, this.#claims].map((prefix) => ({
      range: { start: prefix + from, end: `${prefix.slice(0, -1)}0`, limit: pageItems, keysOnly: true },
    }));
    const { results, revision } = await this.#calls.kv.txn({ success });
    const claims = (results[1]?.entries ?? []).map(({ keyText }) => keyText.slice(this.#claims.length));
    const { entries = [], more = false } = results[0] ?? {};
    return [{ entries, more, revision }, new Set(claims)];
  }

  /** Until something was put in, or given back. */
  async #awaitChange(revision: Revision, patience: Patience): Promise<void> {
    const watch = this.#calls.kv.watch({ prefix: `${this.name}/`, startAfter: revision, keysOnly: true });
    const changed = (async () => {
      for await (const { kind, events } of watch) {
        if (kind === 'resync') return;
        const isNews = events.some(({ kind: change, keyText }) =>
          keyText.startsWith(change === 'put' ? this.#items : this.#claims),
        );
        if (isNews) return;
      }
      throw new KvorumError('CLOSED', 'the client was closed');
    })();
    try {
      await patience.race(changed, () => watch.close());
    } finally {
      watch.close();
    }
  }
}

class OpenJob implements Job {
  readonly key: string;
  readonly token: Revision;
  readonly entry: Entry;
  readonly lease: LeaseState;
  readonly #kv: Pick<Kvorum, 'txn'>;
  #isOver = false;

  constructor(
    kv: Pick<Kvorum, 'txn'>,
    entry: Entry,
    claim: { readonly key: string; readonly token: Revision },
    lease: LeaseState,
  ) {
    this.#kv = kv;
    this.entry = entry;
    this.key = claim.key;
    this.token = claim.token;
    this.lease = lease;
  }

  get signal(): AbortSignal {
    return this.lease.signal;
  }

  async done(options: WriteOptions = {}): Promise<void> {
    const { key, token } = this;
    // A write has one guard. Where that is the caller's, the claim must hold all the same.
    const { succeeded } = await this.#kv.txn(
      {
        compare: [{ key, createRevision: token }],
        success: [{ delete: this.entry.keyText }, { delete: key }],
      },
      { ...options, guard: options.guard ?? this },
    );
    if (!succeeded)
      throw new KvorumError('GUARD_FAILED', 'the claim of the job is lost; nothing was changed');
    this.#isOver = true;
  }

  async giveBack(options: WriteOptions = {}): Promise<void> {
    if (this.#isOver) return;
    const { key, token } = this;
    await this.#kv.txn({ compare: [{ key, createRevision: token }], success: [{ delete: key }] }, options);
    this.#isOver = true;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // It is there again when the lease ends, at the latest.
    await this.giveBack().catch(() => undefined);
  }
}
