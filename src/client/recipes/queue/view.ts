// What a client knows of a queue: the oldest unclaimed items, and the clients that wait ahead of it. The view
// only chooses which items to try. The claim transaction alone decides who gets one.

import type { Revision } from '../../../kv/commands.js';
import type { Entry } from '../../entry.js';
import type { Step, StepResult } from '../../transactions/types.js';
import type { WatchEvent } from '../../watch/types.js';
import type { QueueKeys } from './keys.js';

export class QueueView {
  /** Of the first page. Replaying the changes after it brings all pages up to date. */
  revision: Revision = 0;
  /** Items follow the last page that was read. */
  hasMore = true;
  /** The waiting keys ahead of this client, with the number of items that each asks for. */
  readonly ahead = new Map<string, number>();
  readonly #keys: QueueKeys;
  readonly #unclaimed = new Set<string>();
  readonly #claimed = new Set<string>();
  /** The id of the last item that was read. */
  #last: string | undefined;

  constructor(keys: QueueKeys) {
    this.#keys = keys;
  }

  /** The ids of the unclaimed items, oldest first. */
  get free(): readonly string[] {
    return [...this.#unclaimed].sort();
  }

  get freeCount(): number {
    return this.#unclaimed.size;
  }

  get claimedCount(): number {
    return this.#claimed.size;
  }

  /** How many of the free items the clients ahead will take. */
  get reserved(): number {
    let sum = 0;
    for (const count of this.ahead.values()) sum += count;
    return sum;
  }

  /** The reads for the next page. They omit values, a few of which may exceed what a transaction can read. */
  nextPage(limit: number): readonly Step[] {
    const { items, claims, waiting } = this.#keys;
    const from = this.#last === undefined ? '' : `${this.#last}\0`;
    // Each claim is of an item, so those of a page of items are within a page of claims.
    const prefixes = this.#last === undefined ? [items, claims, waiting] : [items, claims];
    return prefixes.map((prefix) => ({
      range: { start: prefix + from, end: `${prefix.slice(0, -1)}0`, limit, keysOnly: true },
    }));
  }

  /** `ownKey`: the waiting key of this client, which is not ahead of it. */
  addPage([items, claims, waiting]: readonly StepResult[], revision: Revision, ownKey?: string): void {
    const idsOf = (prefix: string, entries: readonly Entry[] = []): string[] =>
      entries.map(({ keyText }) => keyText.slice(prefix.length));
    if (this.#last === undefined) this.revision = revision;
    const claimed = new Set(idsOf(this.#keys.claims, claims?.entries));
    for (const id of idsOf(this.#keys.items, items?.entries)) {
      (claimed.has(id) ? this.#claimed : this.#unclaimed).add(id);
      this.#last = id;
    }
    this.hasMore = items?.more === true;
    const others = waiting?.entries ?? [];
    const ownToken = others.find(({ keyText }) => keyText === ownKey)?.createRevision ?? Infinity;
    for (const { keyText, leaseId, createRevision } of others) {
      const count = this.#keys.countOf(keyText, leaseId);
      if (count > 0 && createRevision < ownToken) this.ahead.set(keyText, count);
    }
  }

  /** Only for a view that was read to its end. */
  apply({ kind, keyText }: WatchEvent): void {
    const { items, claims } = this.#keys;
    if (keyText.startsWith(items)) {
      const id = keyText.slice(items.length);
      if (kind === 'delete') for (const ids of [this.#unclaimed, this.#claimed]) ids.delete(id);
      else if (!this.#claimed.has(id)) this.#unclaimed.add(id);
    } else if (keyText.startsWith(claims)) {
      const id = keyText.slice(claims.length);
      const [from, to] = kind === 'put' ? [this.#unclaimed, this.#claimed] : [this.#claimed, this.#unclaimed];
      if (from.delete(id)) to.add(id);
    } else if (kind === 'delete') {
      this.ahead.delete(keyText);
    }
  }
}
