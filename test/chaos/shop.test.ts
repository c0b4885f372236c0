// The transaction with which the shop workload of a chaos run orders an item.

import { expect, test } from 'vitest';
import { placeOrderInTransaction } from '../../src/chaos/load/shop.js';
import type { TransactionScope } from '../../src/client/index.js';

type Transaction = (scope: TransactionScope) => Promise<unknown>;

/** The reads and writes of a transaction, in order, when `left` books are in stock. */
async function stepsOf(run: Transaction, left: number): Promise<string[]> {
  const steps: string[] = [];
  const scope = {
    get(key: string) {
      steps.push(`get ${key}`);
      return Promise.resolve({ text: () => String(left) });
    },
    put: (key: string, value: string) => steps.push(`put ${key} ${value}`),
  };
  await run(scope as unknown as TransactionScope);
  return steps;
}

test.each([
  [0, ['get stock/book']],
  [1, ['get stock/book', 'put stock/book 0', 'put orders/7 book']],
  [20, ['get stock/book', 'put stock/book 19', 'put orders/7 book']],
])('with %i books left, an order writes only if the book is in stock', async (left, steps) => {
  const ofShop: Transaction = (scope) =>
    placeOrderInTransaction(scope, { stock: 'stock/book', order: 'orders/7' }, 'book');
  expect(await stepsOf(ofShop, left)).toEqual(steps);
});
