// A map for in-flight requests, whose numeric keys are added in ascending order and mostly deleted in the
// same order. Under such churn V8's `Map` allocates a new table every few dozen entries, and the old table
// retains its values until a full GC. That promotes every request to the old generation and costs a third of
// a client's CPU time.

import { assert } from './assert.js';

/** The arrays are compacted when deleted slots outnumber live ones by more than this. */
const compactionSlackSlots = 32;

export class AscendingMap<Value extends object> {
  // Parallel arrays. An `undefined` item is a deleted slot.
  private readonly slotKeys: number[] = [];
  private readonly slotValues: (Value | undefined)[] = [];
  /** `startSlot` is the first live slot, and `endSlot` is one past the last slot set. */
  private startSlot = 0;
  private endSlot = 0;
  private count = 0;

  get size(): number {
    return this.count;
  }

  /** The value with the lowest key. */
  get first(): Value | undefined {
    return this.count === 0 ? undefined : this.slotValues[this.startSlot];
  }

  /** `number` must exceed every key set since the map was last empty. */
  set(number: number, value: Value): void {
    assert(
      this.endSlot === 0 || number > (this.slotKeys[this.endSlot - 1] as number),
      'AscendingMap keys must be inserted in ascending order',
    );
    this.slotKeys[this.endSlot] = number;
    this.slotValues[this.endSlot++] = value;
    this.count++;
  }

  get(number: number): Value | undefined {
    const at = this.findSlot(number);
    return at < 0 ? undefined : this.slotValues[at];
  }

  /** Returns whether the key was present. */
  delete(number: number): boolean {
    const at = this.findSlot(number);
    if (at < 0 || this.slotValues[at] === undefined) return false;
    this.slotValues[at] = undefined;
    this.count--;
    while (this.startSlot < this.endSlot && this.slotValues[this.startSlot] === undefined) this.startSlot++;
    if (this.count === 0 || this.endSlot > 2 * this.count + compactionSlackSlots) this.compact();
    return true;
  }

  /** A copy of the values in key order. */
  values(): Value[] {
    return this.slotValues.slice(this.startSlot, this.endSlot).filter((item) => item !== undefined);
  }

  clear(): void {
    this.slotValues.fill(undefined, this.startSlot, this.endSlot);
    this.startSlot = 0;
    this.endSlot = 0;
    this.count = 0;
  }

  /** The slot of a key, or -1. */
  private findSlot(number: number): number {
    let low = this.startSlot;
    let high = this.endSlot;
    if (low < high && this.slotKeys[low] === number) return low;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.slotKeys[middle] as number;
      if (found === number) return middle;
      if (found < number) low = middle + 1;
      else high = middle;
    }
    return -1;
  }

  private compact(): void {
    const { slotKeys, slotValues } = this;
    let to = 0;
    for (let from = this.startSlot; from < this.endSlot; from++) {
      const item = slotValues[from];
      if (item === undefined) continue;
      slotValues[from] = undefined;
      slotValues[to] = item;
      slotKeys[to++] = slotKeys[from] as number;
    }
    this.startSlot = 0;
    this.endSlot = to;
  }
}
