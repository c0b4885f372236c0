// Multiplexes the client's many deadlines onto one timer, with a binary heap. Almost every item is removed long
// before it is due, and usually the oldest first, which is the worst case for a heap. So removing an item only
// empties its slot, which frees the item's memory at once, and the heap is rebuilt when most slots are empty.
// Items due at the same time fire in an order that depends only on the sequence of calls.

import type { Clock, TimerHandle, Timers } from '../../base/env.js';
import { timeoutMsMax } from '../../wire/limits.js';

/** An item of a `TimerQueue`. `atMs` must not change while it is queued. */
export interface TimerItem {
  /** When it is due, in the clock's monotonic milliseconds. */
  readonly atMs: number;
  /** The index in the heap, set by the queue; -1 while not queued. */
  heapIndex: number;
  /** Called once when it is due, after it was taken out. */
  onDue(nowMs: number): void;
}

/** The heap is rebuilt when its empty slots outnumber its items by more than this. */
const emptySlotsSlack = 32;

export class TimerQueue<Item extends TimerItem = TimerItem> {
  private readonly clock: Clock;
  private readonly timers: Timers;
  // Parallel arrays that form a binary heap: no slot is due before its parent. An empty slot keeps its time.
  private readonly slotItems: (Item | undefined)[] = [];
  private readonly slotTimesMs: number[] = [];
  private itemCount = 0;
  private timer: TimerHandle = undefined;
  /** When `timer` fires; Infinity without one. Never later than the first item is due. */
  private armedForMs = Infinity;
  /** The timer has fired, and due items wait for the end of the tick. */
  private isFiring = false;
  private isClosed = false;

  constructor(clock: Clock, timers: Timers) {
    this.clock = clock;
    this.timers = timers;
  }

  get size(): number {
    return this.itemCount;
  }

  /** Queues an item that is not queued. */
  add(item: Item): void {
    if (this.isClosed) return;
    this.itemCount++;
    this.siftUp(this.slotItems.length, item);
    if (item.atMs < this.armedForMs) this.arm();
  }

  /** Removes an item, if it is queued. */
  remove(item: Item): void {
    const index = item.heapIndex;
    if (index < 0) return;
    item.heapIndex = -1;
    this.slotItems[index] = undefined;
    this.itemCount--;
    if (this.slotItems.length > 2 * this.itemCount + emptySlotsSlack) this.rebuild();
  }

  /** All items, in no order. */
  items(): readonly Item[] {
    return this.slotItems.filter((item) => item !== undefined);
  }

  /** Drops all items and the timer. Items added later never fire and do not keep the process alive. */
  close(): void {
    this.isClosed = true;
    for (const item of this.items()) this.remove(item);
    this.disarm();
  }

  /**
   * Defers due items to the end of the tick, so that a response that arrived while this process was stalled
   * is read before its deadline fires.
   */
  private onTimer(): void {
    this.timer = undefined;
    this.isFiring = true;
    this.timers.defer(() => this.fire());
  }

  private fire(): void {
    if (!this.isFiring) return;
    this.isFiring = false;
    this.armedForMs = Infinity;
    const now = this.clock.nowMs();
    for (let first = this.findFirst(); first !== undefined && first.atMs <= now; first = this.findFirst()) {
      this.remove(first);
      first.onDue(now);
    }
    this.arm();
  }

  private arm(): void {
    const first = this.findFirst();
    if (first === undefined || this.isFiring || first.atMs >= this.armedForMs) return;
    this.disarm();
    const delayMs = Math.ceil(first.atMs - this.clock.nowMs());
    this.armedForMs = first.atMs;
    this.timer = this.timers.set(Math.min(Math.max(delayMs, 0), timeoutMsMax), () => this.onTimer());
  }

  private disarm(): void {
    if (this.armedForMs !== Infinity) this.timers.clear(this.timer);
    this.timer = undefined;
    this.isFiring = false;
    this.armedForMs = Infinity;
  }

  /** The item that is due first. Drops the empty slots before it. */
  private findFirst(): Item | undefined {
    const { slotItems, slotTimesMs } = this;
    while (slotItems.length > 0 && slotItems[0] === undefined) {
      const last = slotItems.pop();
      const atMs = slotTimesMs.pop() as number;
      if (slotItems.length > 0) this.siftDown(0, last, atMs);
    }
    return slotItems[0];
  }

  /** Inserts the items again, in place. Items that were added in the order of their times need no sifting. */
  private rebuild(): void {
    let count = 0;
    for (const item of this.slotItems) if (item !== undefined) this.siftUp(count++, item);
    this.slotItems.length = count;
    this.slotTimesMs.length = count;
  }

  /** Places the item at `from`, or above it. */
  private siftUp(from: number, item: Item): void {
    const { slotItems, slotTimesMs } = this;
    let index = from;
    while (index > 0) {
      const parent = (index - 1) >> 1;
      if ((slotTimesMs[parent] as number) <= item.atMs) break;
      this.place(index, slotItems[parent], slotTimesMs[parent] as number);
      index = parent;
    }
    this.place(index, item, item.atMs);
  }

  /** Places the slot's contents at `from`, or below it. */
  private siftDown(from: number, item: Item | undefined, atMs: number): void {
    const { slotItems, slotTimesMs } = this;
    let index = from;
    for (let child = 2 * index + 1; child < slotItems.length; child = 2 * index + 1) {
      if ((slotTimesMs[child + 1] ?? Infinity) < (slotTimesMs[child] as number)) child++;
      if ((slotTimesMs[child] as number) >= atMs) break;
      this.place(index, slotItems[child], slotTimesMs[child] as number);
      index = child;
    }
    this.place(index, item, atMs);
  }

  private place(index: number, item: Item | undefined, atMs: number): void {
    this.slotItems[index] = item;
    this.slotTimesMs[index] = atMs;
    if (item !== undefined) item.heapIndex = index;
  }
}

/** A resettable one-shot timer. */
export class Timer implements TimerItem {
  atMs = 0;
  heapIndex = -1;
  private readonly queue: TimerQueue;
  private readonly callback: (nowMs: number, dueMs: number) => void;

  constructor(queue: TimerQueue, callback: (nowMs: number, dueMs: number) => void) {
    this.queue = queue;
    this.callback = callback;
  }

  get isSet(): boolean {
    return this.heapIndex >= 0;
  }

  set(atMs: number): void {
    this.queue.remove(this);
    this.atMs = atMs;
    this.queue.add(this);
  }

  clear(): void {
    this.queue.remove(this);
  }

  onDue(nowMs: number): void {
    this.callback(nowMs, this.atMs);
  }
}
