// The transaction workload of a chaos run: a shop client that places and cancels orders with multi-key
// transactions, and reads stock and orders so that order-check.ts can check that they add up. An unknown
// outcome is always recorded as unknown.

import {
  KvorumError,
  type CallOptions,
  type KvorumClient,
  type TransactionScope,
  type WriteStep,
} from '../../client/index.js';
import type { Prng } from '../../base/prng.js';
import type { RunClock } from '../clock.js';
import { products, initialStock, type FinalInventory, type OrderRecord, type Inventory } from '../order-check.js';

export interface ShopSettings {
  readonly name: string;
  /** The prefix of all keys. */
  readonly keyPrefix: string;
  /** Whether it may compact history. True only if the run owns the cluster. */
  readonly mayCompact: boolean;
}

type OrderOutcome = Pick<OrderRecord, 'out' | 'seen'>;
type Product = (typeof products)[number];

const doneOutcome: OrderOutcome = { out: 'done' };
const refusedOutcome: OrderOutcome = { out: 'refused' };
const orderOutcomeByErrorOutcome = {
  none: 'fail',
  unknown: 'unknown',
  // The write was applied, and only its response was lost.
  applied: 'done',
} as const satisfies Record<KvorumError['outcome'], OrderRecord['out']>;
/** The number of revisions that a compaction keeps. */
const retainedRevisionCount = 200;

export class ShopClient {
  private readonly client: KvorumClient;
  private readonly settings: ShopSettings;
  private readonly prng: Prng;
  private readonly clock: RunClock;
  private readonly callOptions: () => CallOptions;
  private readonly report: (record: OrderRecord) => void;
  private readonly orderIds: string[] = [];
  private orderCount = 0;
  private isStockInitialized = false;

  constructor(
    client: KvorumClient,
    settings: ShopSettings,
    prng: Prng,
    context: { readonly clock: RunClock; options(): CallOptions; report(record: OrderRecord): void },
  ) {
    this.client = client;
    this.settings = settings;
    this.prng = prng;
    this.clock = context.clock;
    this.callOptions = () => context.options();
    this.report = (record) => context.report(record);
  }

  /** Performs one operation. Errors from the cluster never make it reject. */
  async step(): Promise<void> {
    if (!this.isStockInitialized) return this.initializeStock();
    const roll = this.prng.fraction();
    if (roll < 0.1) return this.auditInventory();
    if (roll < 0.25) return this.moveStock();
    if (roll < 0.5) return this.cancelOrder();
    return this.placeOrder();
  }

  private async performAndRecord(
    op: OrderRecord['op'],
    id: string | undefined,
    run: () => Promise<OrderOutcome>,
  ): Promise<OrderOutcome> {
    const call = this.clock.nowNs();
    let outcome: OrderOutcome;
    try {
      outcome = await run();
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      outcome = { out: orderOutcomeByErrorOutcome[error.outcome] };
    }
    const ret = this.clock.nowNs();
    this.report({ c: this.settings.name, op, ...(id === undefined ? {} : { id }), call, ret, ...outcome });
    return outcome;
  }

  private async initializeStock(): Promise<void> {
    const { out } = await this.performAndRecord('open', undefined, async () => {
      const { succeeded } = await this.client.txn(
        {
          compare: [{ key: this.stockKey(products[0]), exists: false }],
          success: products.map((good) => ({ put: this.stockKey(good), value: String(initialStock) })),
        },
        this.callOptions(),
      );
      return succeeded ? doneOutcome : refusedOutcome;
    });
    this.isStockInitialized = out === 'done' || out === 'refused';
  }

  /** Places an order with either a single `txn` or a read-then-write `transact`. */
  private async placeOrder(): Promise<void> {
    const good = this.prng.pick(products);
    const id = `${this.settings.name}/${++this.orderCount}`;
    const { out } = await this.performAndRecord('order', id, async () => {
      const isDone = await (this.prng.chance(0.5) ? this.orderByTxn(id, good) : this.orderByTransact(id, good));
      return isDone ? doneOutcome : refusedOutcome;
    });
    if (out === 'done') this.orderIds.push(id);
  }

  private orderByTxn(id: string, good: Product): Promise<boolean> {
    const order = { put: this.orderKey(id), value: good };
    return this.decrementStock(good, [order]);
  }

  private orderByTransact(id: string, good: Product): Promise<boolean> {
    const keys = { stock: this.stockKey(good), order: this.orderKey(id) };
    return this.client.transact((scope) => placeOrderInTransaction(scope, keys, good), this.callOptions());
  }

  /** If the item is in stock, decrements it and applies `rest`. */
  private async decrementStock(good: Product, rest: readonly WriteStep[]): Promise<boolean> {
    const stock = this.stockKey(good);
    const { succeeded } = await this.client.txn(
      { compare: [{ key: stock, value: { '!=': '0' } }], success: [{ increment: stock, by: -1 }, ...rest] },
      this.callOptions(),
    );
    return succeeded;
  }

  private async cancelOrder(): Promise<void> {
    const [id] = this.orderIds.splice(this.prng.integer(0, this.orderIds.length), 1);
    if (id === undefined) return;
    const key = this.orderKey(id);
    await this.performAndRecord('cancel', id, async () => {
      const { succeeded } = await this.client.txn(
        {
          compare: [{ key, exists: true }],
          success: [{ delete: key }, { increment: this.stockKey(this.prng.pick(products)) }],
        },
        this.callOptions(),
      );
      return succeeded ? doneOutcome : refusedOutcome;
    });
  }

  private async moveStock(): Promise<void> {
    const from = this.prng.pick(products);
    const to = this.prng.pick(products.filter((good) => good !== from));
    await this.performAndRecord('move', undefined, async () =>
      (await this.decrementStock(from, [{ increment: this.stockKey(to) }])) ? doneOutcome : refusedOutcome,
    );
  }

  private async auditInventory(): Promise<void> {
    await this.performAndRecord('look', undefined, async () => {
      const { lastRead, revision } = await readInventory(this.client, this.settings.keyPrefix, this.callOptions());
      if (this.settings.mayCompact && revision > retainedRevisionCount && this.prng.chance(0.1)) {
        await this.client.compact(revision - retainedRevisionCount, this.callOptions());
      }
      return { out: 'done', seen: lastRead };
    });
  }

  private stockKey(good: Product): string {
    return `${this.settings.keyPrefix}stock/${good}`;
  }

  private orderKey(id: string): string {
    return `${this.settings.keyPrefix}orders/${id}`;
  }
}

/** Takes one item from the stock and records the order. Returns whether the item was in stock. */
export async function placeOrderInTransaction(
  scope: TransactionScope,
  keys: { readonly stock: string; readonly order: string },
  good: Product,
): Promise<boolean> {
  const left = Number((await scope.get(keys.stock))?.text());
  if (left === 0) return false;
  scope.put(keys.stock, String(left - 1));
  scope.put(keys.order, good);
  return true;
}

/** Reads the stock and the number of orders at one revision. */
async function readInventory(
  client: KvorumClient,
  keyPrefix: string,
  options: CallOptions,
): Promise<{ readonly lastRead: Inventory; readonly revision: number }> {
  const stock = client.range({ prefix: `${keyPrefix}stock/`, ...options });
  const left = (await stock.all()).map((entry) => Number(entry.text()));
  const revision = stock.revision ?? 0;
  const orders = revision === 0 ? 0 : await client.count({ prefix: `${keyPrefix}orders/`, revision, ...options });
  return { lastRead: { left, orders }, revision };
}

/** Reads the final stock and orders, after the load has stopped. */
export async function readFinalInventory(
  client: KvorumClient,
  keyPrefix: string,
  signal: AbortSignal,
): Promise<FinalInventory> {
  const { lastRead } = await readInventory(client, keyPrefix, { signal });
  const prefix = `${keyPrefix}orders/`;
  const orders = await client.range({ prefix, keysOnly: true, signal }).all();
  return { ...lastRead, ids: orders.map(({ keyText }) => keyText.slice(prefix.length)) };
}
