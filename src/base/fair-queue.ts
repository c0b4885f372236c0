// A queue whose groups take turns by cost, so that a group with many or expensive items does not delay the others.
//
// Groups whose next items have a similar cost, within a power of two, form a class and are served round-robin. The
// class that has had the least service per group goes next. Busy groups therefore get equal shares within a factor of
// two, and a cheap item does not wait for a whole round of expensive ones, as it can with deficit round-robin.

import { LinkedList, type Linked } from './linked-list.js';

/** An item's position in the queue. It is valid until the item is removed. */
export interface FairQueueEntry<Item, Group> extends Linked<FairQueueEntry<Item, Group>> {
  readonly item: Item;
  readonly cost: number;
  readonly queue: GroupQueue<Item, Group>;
}

/** The items of one group. It is never empty. */
interface GroupQueue<Item, Group> extends Linked<GroupQueue<Item, Group>> {
  readonly group: Group;
  readonly entries: LinkedList<FairQueueEntry<Item, Group>>;
  cost: number;
  costClass: CostClass<Item, Group>;
}

interface CostClass<Item, Group> {
  /** The number of leading zero bits in the costs of this class. */
  readonly leadingZeros: number;
  /** In the order in which they are served. */
  readonly queues: LinkedList<GroupQueue<Item, Group>>;
  /** The cost that has been served per group. */
  virtualTime: number;
}

export class FairQueue<Item, Group = string> {
  private itemCount = 0;
  private totalCost = 0;
  /** The virtual time at which the last turn began. A class gains no credit for the time in which it was empty. */
  private virtualTime = 0;
  private readonly queuesByGroup = new Map<Group, GroupQueue<Item, Group>>();
  /** The cheapest is first. There are at most 33. */
  private readonly classes: CostClass<Item, Group>[] = [];

  get size(): number {
    return this.itemCount;
  }

  get cost(): number {
    return this.totalCost;
  }

  countInGroup(group: Group): number {
    return this.queuesByGroup.get(group)?.entries.size ?? 0;
  }

  costOfGroup(group: Group): number {
    return this.queuesByGroup.get(group)?.cost ?? 0;
  }

  oldestInGroup(group: Group): Item | undefined {
    return this.queuesByGroup.get(group)?.entries.first?.item;
  }

  /** The newest item of the group with the highest cost, if that exceeds `cost`. It visits every group. */
  newestOfGroupAbove(cost: number): Item | undefined {
    let largest: GroupQueue<Item, Group> | undefined;
    for (const queue of this.queuesByGroup.values()) if (queue.cost > (largest?.cost ?? cost)) largest = queue;
    return largest?.entries.last?.item;
  }

  /** `cost` is an integer from 1 to 2^32-1. */
  add(group: Group, item: Item, cost = 1): FairQueueEntry<Item, Group> {
    let queue = this.queuesByGroup.get(group);
    if (queue === undefined) {
      const costClass = this.activateClass(cost, this.virtualTime);
      queue = { group, entries: new LinkedList(), cost: 0, costClass, previous: undefined, next: undefined };
      costClass.queues.push(queue);
      this.queuesByGroup.set(group, queue);
    }
    const entry = { item, cost, queue, previous: undefined, next: undefined };
    queue.entries.push(entry);
    queue.cost += cost;
    this.totalCost += cost;
    this.itemCount++;
    return entry;
  }

  /** The oldest entry of the group whose turn it is. */
  peek(): FairQueueEntry<Item, Group> | undefined {
    let next: CostClass<Item, Group> | undefined;
    for (const costClass of this.classes) {
      if (costClass.queues.size > 0 && costClass.virtualTime < (next?.virtualTime ?? Infinity)) next = costClass;
    }
    return next?.queues.first?.entries.first;
  }

  /** Charges `cost` to the group of the entry that `peek` returned. Its next turn will have about `nextCost`. */
  endTurn({ queue }: FairQueueEntry<Item, Group>, cost: number, nextCost = cost): void {
    const { costClass } = queue;
    this.virtualTime = costClass.virtualTime;
    costClass.queues.remove(queue);
    // A class of cheaper items takes over neither this cost nor the group, or its other groups would wait for that debt.
    const charged = Math.clz32(cost) < costClass.leadingZeros ? this.activateClass(cost, this.virtualTime) : costClass;
    charged.virtualTime += cost / (charged.queues.size + 1);
    queue.costClass = this.activateClass(Math.max(cost, nextCost), charged.virtualTime);
    queue.costClass.queues.push(queue);
  }

  /** Removes an entry without ending its group's turn. */
  remove(entry: FairQueueEntry<Item, Group>): void {
    const { queue, cost } = entry;
    queue.entries.remove(entry);
    queue.cost -= cost;
    this.totalCost -= cost;
    this.itemCount--;
    if (queue.entries.size > 0) return;
    queue.costClass.queues.remove(queue);
    this.queuesByGroup.delete(queue.group);
    if (this.itemCount > 0) return;
    // Service that delayed no other group is not held against a class.
    this.virtualTime = 0;
    for (const costClass of this.classes) costClass.virtualTime = 0;
  }

  /** Removes and returns up to `countMax` items. */
  take(countMax: number): Item[] {
    const taken: Item[] = [];
    for (let entry = this.peek(); entry !== undefined && taken.length < countMax; entry = this.peek()) {
      this.endTurn(entry, entry.cost, entry.next?.cost);
      this.remove(entry);
      taken.push(entry.item);
    }
    return taken;
  }

  /** Removes and returns the items that match. The groups keep their order. */
  takeMatching(matches: (item: Item) => boolean): Item[] {
    const taken = this.entries().filter(({ item }) => matches(item));
    for (const entry of taken) this.remove(entry);
    return taken.map(({ item }) => item);
  }

  private entries(): FairQueueEntry<Item, Group>[] {
    return this.classes.flatMap(({ queues }) => queues.toArray()).flatMap(({ entries }) => entries.toArray());
  }

  /** Returns the class of a cost. If that class is empty, its next turn is at `virtualTime` or later. */
  private activateClass(cost: number, virtualTime: number): CostClass<Item, Group> {
    const leadingZeros = Math.clz32(cost);
    for (const costClass of this.classes) {
      if (costClass.leadingZeros !== leadingZeros) continue;
      if (costClass.queues.size === 0) costClass.virtualTime = Math.max(costClass.virtualTime, virtualTime);
      return costClass;
    }
    const created = { leadingZeros, queues: new LinkedList<GroupQueue<Item, Group>>(), virtualTime };
    this.classes.push(created);
    this.classes.sort((a, b) => b.leadingZeros - a.leadingZeros);
    return created;
  }
}
