// The keys of a queue.

/** `id`: the stamp that ends the key of an item. */
export class QueueKeys {
  readonly prefix: string;
  /** `<name>/items/<id>` holds the value. */
  readonly items: string;
  /** `<name>/claims/<id>` exists, under the worker's lease, while the item is being worked on. */
  readonly claims: string;
  /** `<name>/waiting/<count>/<lease id>` announces a client that waits for `count` items. */
  readonly waiting: string;

  constructor(name: string) {
    this.prefix = `${name}/`;
    this.items = `${name}/items/`;
    this.claims = `${name}/claims/`;
    this.waiting = `${name}/waiting/`;
  }

  waitingKey(count: number, leaseId: number): string {
    return `${this.waiting}${count}/${leaseId.toString(16)}`;
  }

  /** How many items a waiting key asks for; 0 for any other key. */
  countOf(key: string, leaseId: number): number {
    const count = Number.parseInt(key.slice(this.waiting.length), 10);
    return leaseId > 0 && count > 0 && key === this.waitingKey(count, leaseId) ? count : 0;
  }
}
