// The order check of a chaos run.

import { describe, expect, test } from 'vitest';
import {
  checkOrders,
  orderRevisionBounds,
  type FinalInventory,
  type OrderRecord,
} from '../../src/chaos/order-check.js';

function record(op: OrderRecord['op'], out: OrderRecord['out'], part: Partial<OrderRecord> = {}): OrderRecord {
  return { c: 'c1', op, call: 5e6, ret: 6e6, out, ...part };
}

/** An inventory with these orders, taken from the stock of the last item. */
function shelves(...ids: string[]): FinalInventory {
  return { left: [20, 20, 20, 20 - ids.length], orders: ids.length, ids };
}

describe('the order check', () => {
  test('accepts orders applied once and orders with an unknown outcome', () => {
    const records = [
      record('open', 'done'),
      record('order', 'done', { id: 'a' }),
      record('order', 'done', { id: 'b' }),
      record('cancel', 'done', { id: 'b' }),
      record('order', 'done', { id: 'c' }),
      record('cancel', 'unknown', { id: 'c' }),
      record('order', 'unknown', { id: 'd' }),
      record('order', 'refused', { id: 'e' }),
      record('look', 'done', { seen: { left: [], orders: 0 } }),
      record('look', 'done', { seen: shelves('a') }),
    ];
    for (const ids of [['a'], ['a', 'c'], ['a', 'd'], ['a', 'c', 'd']]) {
      expect(checkOrders(records, shelves(...ids))).toEqual([]);
    }
    expect(checkOrders(records, undefined)).toEqual([]);
    expect(orderRevisionBounds(records)).toEqual({ min: 5, max: 7 });
  });

  test.each([
    ['lost', [record('order', 'done', { id: 'a' })], shelves(), 'order a is lost'],
    [
      'present although rejected',
      [record('order', 'fail', { id: 'a' })],
      shelves('a'),
      'a exists although it was rejected',
    ],
    [
      'present although canceled',
      [record('order', 'done', { id: 'a' }), record('cancel', 'done', { id: 'a' })],
      shelves('a'),
      'a exists although it was canceled',
    ],
    ['present although never placed', [], shelves('x'), 'order x exists but was never placed'],
    ['half done', [], { ...shelves(), left: [20, 20, 20, 19] }, 'the total is 79, expected 80'],
    ['sold twice', [], { ...shelves(), left: [20, 20, 41, -1] }, 'an item was oversold'],
  ])('reports an order that is %s', (_name, records, final, message) => {
    expect(checkOrders(records, final).join()).toContain(message);
  });

  test('reports a read during the run whose totals do not add up', () => {
    const seen = { left: [20, 20, 20, 20], orders: 1 };
    const [problem] = checkOrders([record('look', 'done', { seen })], shelves());
    expect(problem).toBe('c1 read at 5 ms: 20, 20, 20, 20 items in stock and 1 ordered: the total is 81, expected 80');
    expect(checkOrders([record('look', 'done', { seen })], undefined)).toHaveLength(1);
  });
});
