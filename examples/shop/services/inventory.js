// The inventory service takes deliveries, and reserves stock for checkouts.

import { Fatal, once } from 'kvorum/kit';
import { z } from 'zod';
import { Amount, Id } from './contracts.js';
import { holdMethods } from './holds.js';

const Delivery = z.object({ id: Id, sku: Id, count: Amount, priceCents: Amount });

export function start(kv) {
  const stock = kv.collection('inventory/stock/', z.int());
  const prices = kv.collection('inventory/prices/', Amount);
  const requests = once(kv, 'inventory/requests/');

  return {
    deliver(input) {
      const delivery = Delivery.parse(input);
      return requests(delivery.id, delivery, (tx) => {
        tx.increment(`inventory/stock/${delivery.sku}`, delivery.count);
        prices.in(tx).put(delivery.sku, delivery.priceCents);
      });
    },

    ...holdMethods(kv, 'inventory/holds/', {
      /** Returns the price of the reserved items. */
      async hold(tx, sku, count) {
        const [left, price] = await Promise.all([stock.in(tx).get(sku), prices.in(tx).get(sku)]);
        if (left === undefined || left.value < count) throw new Fatal('out of stock');
        stock.in(tx).put(sku, left.value - count);
        return price.value * count;
      },
      confirm: (tx, sku, count) => tx.increment(`inventory/sold/${sku}`, count),
      release: (tx, sku, count) => tx.increment(`inventory/stock/${sku}`, count),
    }),
  };
}
