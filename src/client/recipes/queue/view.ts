// A client's local view of a queue: the oldest unclaimed items, and the clients that wait ahead of this
// client. The view is only used to choose which items to try. The claim transaction alone decides which
// client gets an item.

import type { Revision } from '../../../kv/commands.js';
import type { Entry } from '../../entry.js';
import type { Step, StepResult } from '../../transactions/types.js';
import type { WatchEvent } from '../../watch/types.js';
import type { QueueKeys } from './keys.js';

export class QueueView {
  /**
   * The revision at which the first page was read. Replaying the changes after this revision brings all pages
   * up to date.
   */
  revision: Revision = 0;
  /** Whether more items follow the last page that was read. */
  hasMore = true;
  /** The waiting keys ahead of this client, with the number of items that each asks for. */
  readonly earlierWaiterItemCounts = new Map<string, number>();
  readonly #keys: QueueKeys;
  readonly #unclaimedItemIds = new Set<string>();
  readonly #claimedItemIds = new Set<string>();
  /** The id of the last item that was read. */
  #lastItemId: string | undefined;

  constructor(keys: QueueKeys) {
    this.#keys = keys;
  }

  /** The ids of the unclaimed items, oldest first. */
  get unclaimedIds(): readonly string[] {
    return [...this.#unclaimedItemIds].sort();
  }

  get unclaimedCount(): number {
    return this.#unclaimedItemIds.size;
  }

  get claimedCount(): number {
    return this.#claimedItemIds.size;
  }

  /** How many of the free items the clients ahead will take. */
  get reservedForEarlierWaitersCount(): number {
    let sum = 0;
    for (const count of this.earlierWaiterItemCounts.values()) sum += count;
    return sum;
  }

  /**
   * Returns the steps that read the next page. They read only keys, because a few large values could exceed
   * the read limit of a transaction.
   */
  nextPageSteps(limit: number): readonly Step[] {
    const { itemsPrefix, claimsPrefix, waitingPrefix } = this.#keys;
    const from = this.#lastItemId === undefined ? '' : `${this.#lastItemId}\0`;
    // Every claim belongs to an item, so a page of claims with the same start and limit includes all claims
    // on this page of items.
    const prefixes =
      this.#lastItemId === undefined ? [itemsPrefix, claimsPrefix, waitingPrefix] : [itemsPrefix, claimsPrefix];
    return prefixes.map((prefix) => ({
      range: { start: prefix + from, end: `${prefix.slice(0, -1)}0`, limit, keysOnly: true },
    }));
  }

  /**
   * Adds the results of the `nextPageSteps` steps to the view. `ownKey` is this client's waiting key: only older
   * waiting keys count as ahead.
   */
  addPage([items, claims, waiting]: readonly StepResult[], revision: Revision, ownKey?: string): void {
    const idsOf = (prefix: string, entries: readonly Entry[] = []): string[] =>
      entries.map(({ keyText }) => keyText.slice(prefix.length));
    if (this.#lastItemId === undefined) this.revision = revision;
    const claimed = new Set(idsOf(this.#keys.claimsPrefix, claims?.entries));
    for (const id of idsOf(this.#keys.itemsPrefix, items?.entries)) {
      (claimed.has(id) ? this.#claimedItemIds : this.#unclaimedItemIds).add(id);
      this.#lastItemId = id;
    }
    this.hasMore = items?.more === true;
    const others = waiting?.entries ?? [];
    const ownToken = others.find(({ keyText }) => keyText === ownKey)?.createRevision ?? Infinity;
    for (const { keyText, leaseId, createRevision } of others) {
      const count = this.#keys.requestedItemCount(keyText, leaseId);
      if (count > 0 && createRevision < ownToken) this.earlierWaiterItemCounts.set(keyText, count);
    }
  }

  /** Applies a watch event. The view must have been read to the end of the queue. */
  apply({ kind, keyText }: WatchEvent): void {
    const { itemsPrefix, claimsPrefix } = this.#keys;
    if (keyText.startsWith(itemsPrefix)) {
      const id = keyText.slice(itemsPrefix.length);
      if (kind === 'delete') for (const ids of [this.#unclaimedItemIds, this.#claimedItemIds]) ids.delete(id);
      else if (!this.#claimedItemIds.has(id)) this.#unclaimedItemIds.add(id);
    } else if (keyText.startsWith(claimsPrefix)) {
      const id = keyText.slice(claimsPrefix.length);
      const [from, to] =
        kind === 'put'
          ? [this.#unclaimedItemIds, this.#claimedItemIds]
          : [this.#claimedItemIds, this.#unclaimedItemIds];
      if (from.delete(id)) to.add(id);
    } else if (kind === 'delete') {
      this.earlierWaiterItemCounts.delete(keyText);
    }
  }
}
