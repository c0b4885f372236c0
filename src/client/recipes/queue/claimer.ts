// Claims items of a work queue in a way that avoids races between clients. A client that finds no free item,
// or detects a competing client, announces itself by writing a waiting key. It leaves the oldest items to the
// clients whose waiting keys are older than its own, and claims the next items. All clients see the same
// changes in the same order, so they choose different items.

import { KvorumError } from '../../../base/errors.js';
import type { Revision } from '../../../kv/commands.js';
import type { ClientEngine } from '../../engine/engine.js';
import type { Entry } from '../../entry.js';
import type { Kvorum } from '../../api.js';
import type { LeaseState } from '../../options.js';
import type { WaitScope } from '../../calls/wait-scope.js';
import type { Step, Transaction } from '../../transactions/types.js';
import { nextOrStall } from '../../watch/stalls.js';
import { retryTxn } from '../retry-txn.js';
import type { QueueKeys } from './keys.js';
import { QueueView } from './view.js';

export interface Claim {
  readonly item: Entry;
  readonly key: string;
  readonly token: Revision;
}

/** A round is one attempt to claim items for the pending `take` calls. */
export interface ClaimAttempt {
  readonly lease: LeaseState;
  /** Ends when no call wants an item any more, or the lease is lost. */
  readonly waitScope: WaitScope;
  /** How many items are wanted at this moment. */
  wantedItemCount(): number;
  onWaiting(): void;
  /** Called for each claim as soon as it has succeeded. */
  onClaim(claim: Claim): void;
}

const pageKeysMin = 32;
const pageKeysMax = 1_000;
/**
 * The limit on the key bytes of one page. Three ranges of this size stay within the read limit of a
 * transaction.
 */
const pageBytesMax = 600_000;
/** The clients ahead of this one are presumed dead if they leave a free item unclaimed for this long. */
const earlierWaiterTimeoutMs = 500;

export class Claimer {
  readonly #kv: Pick<Kvorum, 'txn' | 'watch'>;
  readonly #engine: ClientEngine;
  readonly #keys: QueueKeys;
  readonly #pageKeysMax: number;
  /**
   * The number of items in the last view that were claimed, or reserved for clients that wait ahead of this
   * one. It determines the size of the first page of the next read.
   */
  #skippedItemCount = 0;
  /**
   * True if the last round met a competing client or had to wait. The next round then starts by writing a
   * waiting key.
   */
  #isContended = false;
  /**
   * Numbers the claims. Each claim key stores its number, which distinguishes it from other claims under the
   * same lease.
   */
  #claimCount = 0;

  constructor(kv: Pick<Kvorum, 'txn' | 'watch'>, engine: ClientEngine, keys: QueueKeys) {
    this.#kv = kv;
    this.#engine = engine;
    this.#keys = keys;
    const keyBytes = new TextEncoder().encode(keys.prefix).length + 32;
    this.#pageKeysMax = Math.min(pageKeysMax, Math.floor(pageBytesMax / keyBytes));
  }

  /**
   * Reads pages until the view has `count` free items in addition to those reserved for the clients ahead, or
   * until the queue ends.
   */
  async readQueueView(count: number, view = new QueueView(this.#keys), ownKey?: string): Promise<QueueView> {
    for (
      let limit = this.#firstPageKeyCount(count);
      view.hasMore && view.unclaimedCount < view.reservedForEarlierWaitersCount + count;
    ) {
      const { results, revision } = await this.#kv.txn({ success: view.nextPageSteps(limit) });
      view.addPage(results, revision, ownKey);
      limit = Math.min(4 * limit, this.#pageKeysMax);
    }
    this.#skippedItemCount = view.claimedCount + view.reservedForEarlierWaitersCount;
    return view;
  }

  /**
   * Claims up to the wanted number of items, waiting for them if necessary. A round may end without any
   * claim.
   */
  async take(round: ClaimAttempt): Promise<void> {
    if (!this.#isContended) {
      const view = await round.waitScope.race(this.readQueueView(round.wantedItemCount()));
      if (view.unclaimedCount > 0 && view.earlierWaiterItemCounts.size === 0) {
        this.#isContended = !(await this.claim(view.unclaimedIds.slice(0, round.wantedItemCount()), round));
        return;
      }
    }
    await this.#claimInOrder(round);
  }

  /**
   * Claims the items `ids`, and resolves with true if all claims succeeded. The transaction of the last claim
   * also deletes `waitingKeys`, whether or not that claim succeeds.
   */
  async claim(
    ids: readonly string[],
    { lease, onClaim }: Pick<ClaimAttempt, 'lease' | 'onClaim'>,
    waitingKeys: readonly string[] = [],
  ): Promise<boolean> {
    const outcomes = await Promise.allSettled(
      ids.map(async (id, at) => {
        const deletes = at === ids.length - 1 ? waitingKeys.map((key) => ({ delete: key })) : [];
        const claim = await this.#claimOne(id, lease, deletes);
        if (claim !== undefined) onClaim(claim);
        return claim !== undefined;
      }),
    );
    for (const outcome of outcomes) if (outcome.status === 'rejected') throw outcome.reason;
    return outcomes.every((outcome) => outcome.status === 'fulfilled' && outcome.value);
  }

  async #claimInOrder(round: ClaimAttempt): Promise<void> {
    const { lease, waitScope: scope } = round;
    const count = round.wantedItemCount();
    if (count === 0) return;
    const key = this.#keys.waitingKey(count, lease.id);
    try {
      let view = new QueueView(this.#keys);
      const success = [{ put: key, value: '', lease }, ...view.nextPageSteps(this.#firstPageKeyCount(count))];
      // This write is not cancelled by the scope. Otherwise it could create the waiting key after the cleanup
      // below has deleted it.
      const { results, revision } = await retryTxn(this.#kv, { success }, lease);
      view.addPage(results.slice(1), revision, key);
      await scope.race(this.readQueueView(count, view, key));
      this.#isContended = view.earlierWaiterItemCounts.size > 0 || view.unclaimedCount === 0;
      let end = await this.#waitForItems(view, key, round);
      while (end === 'stale') {
        view = await scope.race(this.readQueueView(count, new QueueView(this.#keys), key));
        // Each poll restarts the timer in `#waitForItems`, so that timer might never fire. A free item that
        // the clients ahead have not claimed is therefore treated as overdue at once.
        end =
          view.unclaimedCount > 0 && view.unclaimedCount <= view.reservedForEarlierWaitersCount
            ? 'overdue'
            : await this.#waitForItems(view, key, round);
      }
      if (end === 'overtaken') return;
      const from = end === 'overdue' ? 0 : view.reservedForEarlierWaitersCount;
      const ids = view.unclaimedIds.slice(from, from + Math.min(count, round.wantedItemCount()));
      const dead = end === 'overdue' ? [...view.earlierWaiterItemCounts.keys()] : [];
      if (!(await this.claim(ids, round, [key, ...dead]))) this.#isContended = true;
      if (ids.length > 0) return;
    } catch (error) {
      await this.#deleteWaitingKey(key, lease);
      throw error;
    }
    await this.#deleteWaitingKey(key, lease);
  }

  /**
   * Watches the queue and returns why the wait ended. `ready`: an item is free in addition to the reserved
   * ones. `overdue`: the clients ahead have not claimed their items in time. `overtaken`: another client
   * found this client overdue and deleted its waiting key. `stale`: the view must be read again.
   */
  async #waitForItems(
    view: QueueView,
    key: string,
    round: ClaimAttempt,
  ): Promise<'ready' | 'overdue' | 'overtaken' | 'stale'> {
    if (view.unclaimedCount > view.reservedForEarlierWaitersCount) return 'ready';
    round.onWaiting();
    const engine = this.#engine;
    // Watch on the leader. A follower reports a new item later, and the clients queued after this one would
    // claim newer items meanwhile.
    const { prefix } = this.#keys;
    const watch = this.#kv.watch({ prefix, startAfter: view.revision, keysOnly: true, readFrom: 'leader' });
    let isOverdue = false;
    const timer = engine.createTimer(() => {
      isOverdue = true;
      watch.close();
    });
    try {
      for (let ahead = view.earlierWaiterItemCounts.size; ; ahead = view.earlierWaiterItemCounts.size) {
        // A client with more clients ahead of it waits longer, so that the waiting clients do not all
        // overtake at once.
        if (view.unclaimedCount === 0) timer.clear();
        else if (!timer.isSet) timer.set(engine.nowMs() + earlierWaiterTimeoutMs * Math.log2(1 + ahead));
        const batch = await round.waitScope.race(nextOrStall(engine, watch));
        if (batch === undefined && isOverdue) return 'overdue';
        if (batch === undefined) throw new KvorumError('CLOSED', 'the client was closed');
        if (batch === 'stalled' || batch.kind === 'resync') return 'stale';
        for (const event of batch.events) view.apply(event);
        if (batch.events.some(({ kind, keyText }) => kind === 'delete' && keyText === key)) return 'overtaken';
        if (!batch.more && view.unclaimedCount > view.reservedForEarlierWaitersCount) return 'ready';
        if (view.earlierWaiterItemCounts.size < ahead) timer.clear();
      }
    } finally {
      timer.clear();
      watch.close();
    }
  }

  async #deleteWaitingKey(key: string, lease: LeaseState): Promise<void> {
    if (lease.isAlive) await retryTxn(this.#kv, { success: [{ delete: key }] }, lease).catch(() => undefined);
  }

  /**
   * Claims one item. Returns `undefined` if another worker claimed it first. The transaction is retried until
   * its outcome is known, because a claim that this client is unaware of would block the item for as long as
   * the lease lives.
   */
  async #claimOne(id: string, lease: LeaseState, deletes: readonly Step[]): Promise<Claim | undefined> {
    const [itemKey, key] = [`${this.#keys.itemsPrefix}${id}`, `${this.#keys.claimsPrefix}${id}`];
    const value = `${++this.#claimCount}`;
    const read = [{ get: itemKey }, { get: key }];
    const claiming: Transaction = {
      compare: [
        { key: itemKey, exists: true },
        { key, exists: false },
      ],
      success: [{ put: key, value, lease }, ...read, ...deletes],
      // An earlier attempt may have taken effect.
      failure: [{ transaction: { compare: [{ key, leaseId: lease.id, value }], success: read } }, ...deletes],
    };
    const { succeeded, results } = await retryTxn(this.#kv, claiming, lease);
    const found = succeeded ? results.slice(1) : (results[0]?.transaction?.results ?? []);
    const [item, claim] = found.map((result) => result.entry);
    return item === undefined || claim === undefined ? undefined : { item, key, token: claim.createRevision };
  }

  #firstPageKeyCount(count: number): number {
    return Math.min(2 * (this.#skippedItemCount + count) + pageKeysMin, this.#pageKeysMax);
  }
}
