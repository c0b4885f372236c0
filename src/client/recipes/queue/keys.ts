// Defines the key layout of a work queue: its items, the claims on them, and the keys that announce waiting
// clients.

/**
 * The key prefixes of one queue. Below, `<id>` is the unique suffix that `putStamped` appends to the key of
 * an item.
 */
export class QueueKeys {
  readonly prefix: string;
  /** `<name>/items/<id>` holds the value. */
  readonly itemsPrefix: string;
  /** `<name>/claims/<id>` exists, under the worker's lease, while the item is being worked on. */
  readonly claimsPrefix: string;
  /** `<name>/waiting/<count>/<lease id>` announces a client that waits for `count` items. */
  readonly waitingPrefix: string;

  constructor(name: string) {
    this.prefix = `${name}/`;
    this.itemsPrefix = `${name}/items/`;
    this.claimsPrefix = `${name}/claims/`;
    this.waitingPrefix = `${name}/waiting/`;
  }

  waitingKey(count: number, leaseId: number): string {
    return `${this.waitingPrefix}${count}/${leaseId.toString(16)}`;
  }

  /** How many items a waiting key asks for; 0 for any other key. */
  requestedItemCount(key: string, leaseId: number): number {
    const count = Number.parseInt(key.slice(this.waitingPrefix.length), 10);
    return leaseId > 0 && count > 0 && key === this.waitingKey(count, leaseId) ? count : 0;
  }
}
