// A queue of items of equal cost, in which users take turns, and within a user its connections do.

import { FairQueue } from '../fair-queue.js';

export class TurnQueue<Item> {
  private itemCount = 0;
  /** In the order in which the users are served. No queue is empty. */
  private readonly queuesByUser = new Map<string, FairQueue<Item, object>>();

  get size(): number {
    return this.itemCount;
  }

  countOf(user: string, connection: object): number {
    return this.queuesByUser.get(user)?.countInGroup(connection) ?? 0;
  }

  add(user: string, connection: object, item: Item): void {
    let queue = this.queuesByUser.get(user);
    if (queue === undefined) this.queuesByUser.set(user, (queue = new FairQueue()));
    queue.add(connection, item);
    this.itemCount++;
  }

  /** Removes and returns up to `countMax` items. */
  take(countMax: number): Item[] {
    const taken: Item[] = [];
    // The iteration also visits the users that it moves to the end.
    for (const [user, queue] of this.queuesByUser) {
      if (taken.length >= countMax) break;
      taken.push(...queue.take(this.queuesByUser.size === 1 ? countMax - taken.length : 1));
      this.queuesByUser.delete(user);
      if (queue.size > 0) this.queuesByUser.set(user, queue);
    }
    this.itemCount -= taken.length;
    return taken;
  }

  /** Removes and returns the items that match. */
  takeMatching(matches: (item: Item) => boolean): Item[] {
    const taken = [...this.queuesByUser.values()].flatMap((queue) => queue.takeMatching(matches));
    for (const [user, { size }] of this.queuesByUser) if (size === 0) this.queuesByUser.delete(user);
    this.itemCount -= taken.length;
    return taken;
  }
}
