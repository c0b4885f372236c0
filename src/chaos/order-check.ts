// Checks the transaction workload of a chaos run (load/shop.ts). At every revision, the items in stock plus
// the orders must have a constant sum, and no stock may be negative. In the end, every acknowledged order
// must have been applied exactly once.

/** The initial stock of each of `products`. It is small, so that items sell out. */
export const initialStock = 20;
export const products = ['book', 'chair', 'lamp', 'pen'] as const;
export const totalStock = products.length * initialStock;

/** Times are nanoseconds since the run began. */
export interface OrderRecord {
  /** The client. */
  readonly c: string;
  /** `open` creates the stock, once. `move` moves one unit between goods. `look` reads stock and orders. */
  readonly op: 'open' | 'order' | 'cancel' | 'move' | 'look';
  /** The order ID, unique within a run. */
  readonly id?: string;
  readonly call: number;
  readonly ret: number;
  /** `refused`: a condition was false. `fail`: an error, with no effect. */
  readonly out: 'done' | 'refused' | 'fail' | 'unknown';
  /** What a `look` read, at a single revision. */
  readonly seen?: Inventory;
}

export interface Inventory {
  /** The stock of each of `products`, in that order. Empty before the shop is opened. */
  readonly left: readonly number[];
  /** The number of orders. */
  readonly orders: number;
}

/** The state after the run, with the IDs of all orders. */
export interface FinalInventory extends Inventory {
  readonly ids: readonly string[];
}

/** Returns one message per violation. */
export function checkOrders(records: readonly OrderRecord[], final: FinalInventory | undefined): string[] {
  const looks = records.flatMap(({ c, call, seen }) => {
    const problem = seen === undefined ? undefined : findInventoryProblem(seen);
    return problem === undefined ? [] : [`${c} read at ${Math.round(call / 1e6)} ms: ${problem}`];
  });
  if (final === undefined) return looks;
  const problem = findInventoryProblem(final);
  return [
    ...looks,
    ...(problem === undefined ? [] : [`final state: ${problem}`]),
    ...findMismatchedOrderIds(records, final),
  ];
}

/** Lower and upper bounds on the number of revisions that these records created. */
export function orderRevisionBounds(records: readonly OrderRecord[]): {
  readonly min: number;
  readonly max: number;
} {
  const writes = records.filter(({ op }) => op !== 'look');
  const count = (wanted: OrderRecord['out']): number => writes.filter(({ out }) => out === wanted).length;
  const min = count('done');
  return { min, max: min + count('unknown') };
}

function findInventoryProblem({ left, orders }: Inventory): string | undefined {
  if (left.length === 0 && orders === 0) return undefined;
  const description = `${left.join(', ')} items in stock and ${orders} ordered`;
  if (left.some((pieces) => !(pieces >= 0))) return `${description}: an item was oversold`;
  const sum = left.reduce((all, pieces) => all + pieces, orders);
  return sum === totalStock ? undefined : `${description}: the total is ${sum}, expected ${totalStock}`;
}

function findMismatchedOrderIds(records: readonly OrderRecord[], { ids }: FinalInventory): string[] {
  const there = new Set(ids);
  const ordered = new Map<string, OrderRecord['out']>();
  const canceled = new Map<string, OrderRecord['out']>();
  for (const { op, id = '', out } of records) {
    if (op === 'order') ordered.set(id, out);
    // A successful cancellation stands, whatever the outcome of a second attempt.
    if (op === 'cancel' && canceled.get(id) !== 'done') canceled.set(id, out);
  }
  const problems = ids.filter((id) => !ordered.has(id)).map((id) => `order ${id} exists but was never placed`);
  for (const [id, out] of ordered) {
    const cancel = canceled.get(id) ?? 'fail';
    const isThere = there.has(id);
    if (out === 'done' && !isThere && cancel !== 'done' && cancel !== 'unknown') problems.push(`order ${id} is lost`);
    if (isThere && (out === 'refused' || out === 'fail')) problems.push(`order ${id} exists although it was rejected`);
    if (isThere && cancel === 'done') problems.push(`order ${id} exists although it was canceled`);
  }
  return problems;
}
