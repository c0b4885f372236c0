// The shop workload uses the same transaction as the orders example, so chaos runs also verify the example.

import { expect, test } from 'vitest';
import { orderWithin } from '../../src/chaos/load/shop.js';
import type { TransactionScope } from '../../src/client/index.js';

type Transaction = (scope: TransactionScope) => Promise<unknown>;

interface Example {
  orderAtOnce(
    kv: { transact(run: Transaction): unknown },
    customer: number,
    mayEnd: () => void,
  ): Promise<void>;
}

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
])('with %i books left, the example and the shop do the same transaction', async (left, steps) => {
  const path = new URL('../../examples/orders/ordering.js', import.meta.url).href;
  const example = (await import(path)) as Example;
  const ofExample: Transaction = (scope) =>
    example.orderAtOnce({ transact: (run) => run(scope) }, 7, () => undefined);
  const ofShop: Transaction = (scope) =>
    orderWithin(scope, { stock: 'stock/book', order: 'orders/7' }, 'book');
  expect(await stepsOf(ofExample, left)).toEqual(steps);
  expect(await stepsOf(ofShop, left)).toEqual(steps);
});
