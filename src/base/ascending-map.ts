// A map for what is under way: numbers come in ascending order, and mostly go in the same. V8's own Map makes
// a new table every few dozen entries that come and go, and the old one keeps what it held until a full
// collection: so every request was copied to the old generation, which was a third of a client's time.

import { assert } from './assert.js';

/** Places of what has gone are given up when they are more than so many, and more than those in use. */
const goneMin = 32;

export class AscendingMap<Value extends object> {
  // Two columns of one table; `undefined`: deleted.
  private readonly numbers: number[] = [];
  private readonly items: (Value | undefined)[] = [];
  /** The place of the first one that is there, and the one after the last that was set. */
  private start = 0;
  private end = 0;
  private count = 0;

  get size(): number {
    return this.count;
  }

  /** What has the lowest number. */
  get first(): Value | undefined {
    return this.count === 0 ? undefined : this.items[this.start];
  }

  /** `number` is above all that were set since it was empty. */
  set(number: number, value: Value): void {
    assert(this.end === 0 || number > (this.numbers[this.end - 1] as number), 'numbers must ascend');
    this.numbers[this.end] = number;
    this.items[this.end++] = value;
    this.count++;
  }

  get(number: number): Value | undefined {
    const at = this.placeOf(number);
    return at < 0 ? undefined : this.items[at];
  }

  /** Whether it was there. */
  delete(number: number): boolean {
    const at = this.placeOf(number);
    if (at < 0 || this.items[at] === undefined) return false;
    this.items[at] = undefined;
    this.count--;
    while (this.start < this.end && this.items[this.start] === undefined) this.start++;
    if (this.count === 0 || this.end > 2 * this.count + goneMin) this.closeRanks();
    return true;
  }

  /** As they are now, in their order. */
  values(): Value[] {
    return this.items.slice(this.start, this.end).filter((item) => item !== undefined);
  }

  clear(): void {
    this.items.fill(undefined, this.start, this.end);
    this.start = 0;
    this.end = 0;
    this.count = 0;
  }

  /** -1 for a number that has none. */
  private placeOf(number: number): number {
    let low = this.start;
    let high = this.end;
    if (low < high && this.numbers[low] === number) return low;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.numbers[middle] as number;
      if (found === number) return middle;
      if (found < number) low = middle + 1;
      else high = middle;
    }
    return -1;
  }

  private closeRanks(): void {
    const { numbers, items } = this;
    let to = 0;
    for (let from = this.start; from < this.end; from++) {
      const item = items[from];
      if (item === undefined) continue;
      items[from] = undefined;
      items[to] = item;
      numbers[to++] = numbers[from] as number;
    }
    this.start = 0;
    this.end = to;
  }
}
