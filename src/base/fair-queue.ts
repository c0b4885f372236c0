// A queue that serves its groups round-robin, so that a group with many items does not delay the others.

export class FairQueue<Item, Group = string> {
  private itemCount = 0;
  /** In the order in which the groups are served. No list is empty. */
  private readonly itemsByGroup = new Map<Group, Item[]>();

  get size(): number {
    return this.itemCount;
  }

  countInGroup(group: Group): number {
    return this.itemsByGroup.get(group)?.length ?? 0;
  }

  add(group: Group, item: Item): void {
    const items = this.itemsByGroup.get(group) ?? [];
    items.push(item);
    this.itemsByGroup.set(group, items);
    this.itemCount++;
  }

  /** Removes and returns up to `countMax` items. */
  take(countMax: number): Item[] {
    const taken: Item[] = [];
    // A group that is set again moves to the end of the map, where this loop visits it again.
    for (const [group, items] of this.itemsByGroup) {
      if (taken.length >= countMax) break;
      taken.push(items.shift() as Item);
      this.itemsByGroup.delete(group);
      if (items.length > 0) this.itemsByGroup.set(group, items);
    }
    this.itemCount -= taken.length;
    return taken;
  }

  /** Removes and returns the items that match. The groups keep their order. */
  takeMatching(matches: (item: Item) => boolean): Item[] {
    const taken: Item[] = [];
    for (const [group, items] of this.itemsByGroup) {
      const kept: Item[] = [];
      for (const item of items) (matches(item) ? taken : kept).push(item);
      if (kept.length === 0) this.itemsByGroup.delete(group);
      else this.itemsByGroup.set(group, kept);
    }
    this.itemCount -= taken.length;
    return taken;
  }
}
