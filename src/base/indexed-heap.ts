// A binary min-heap from which any item can be deleted in logarithmic time.

export class IndexedHeap<Item> {
  private readonly items: Item[] = [];
  private readonly positions = new Map<Item, number>();
  private readonly compare: (a: Item, b: Item) => number;

  /** The order of an item must not change while it is in the heap. */
  constructor(compare: (a: Item, b: Item) => number) {
    this.compare = compare;
  }

  get first(): Item | undefined {
    return this.items[0];
  }

  /** The item must not be in the heap yet. */
  add(item: Item): void {
    this.siftUp(item, this.items.length);
  }

  delete(item: Item): void {
    const { items } = this;
    let gap = this.positions.get(item);
    if (gap === undefined) return;
    this.positions.delete(item);
    const last = items.pop() as Item;
    if (last === item) return;
    // Move the gap down to a leaf. The last item then rises from there to its position.
    for (let child = 2 * gap + 1; child < items.length; child = 2 * gap + 1) {
      if (child + 1 < items.length && this.compare(items[child + 1] as Item, items[child] as Item) < 0) child++;
      this.set(gap, items[child] as Item);
      gap = child;
    }
    this.siftUp(last, gap);
  }

  private siftUp(item: Item, start: number): void {
    let at = start;
    while (at > 0) {
      const parentAt = (at - 1) >> 1;
      const parent = this.items[parentAt] as Item;
      if (this.compare(parent, item) <= 0) break;
      this.set(at, parent);
      at = parentAt;
    }
    this.set(at, item);
  }

  private set(at: number, item: Item): void {
    this.items[at] = item;
    this.positions.set(item, at);
  }
}
