// Helpers for sorted lists and for maps of lists.

/**
 * Counts the leading items for which `isBefore` holds, by binary search. It must hold for no item after one
 * for which it does not.
 */
export function partitionPoint<T>(items: ArrayLike<T>, isBefore: (item: T) => boolean): number {
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(items[middle] as T)) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Counts the numbers below `limit` in an ascending list. */
export function countBelow(ascending: ArrayLike<number>, limit: number): number {
  return partitionPoint(ascending, (number) => number < limit);
}

/** Appends `item` to the list under `key`, which is created if necessary. */
export function appendTo<K, T>(lists: Map<K, T[]>, key: K, item: T): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [item]);
  else list.push(item);
}
