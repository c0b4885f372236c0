// The two ways to order a book that `orders.js` compares. `kvorum chaos` also uses the second.

/**
 * Reads the stock, decrements it and records the order. A crash or another write can occur between any two
 * steps.
 */
export async function orderInSteps(kv, customer, mayEnd) {
  const left = Number((await kv.get('stock/book')).text());
  if (left === 0) return;
  await kv.put('stock/book', String(left - 1));
  mayEnd();
  await kv.put(`orders/${customer}`, 'book');
}

/** The same steps in a transaction. It commits only if its reads are unchanged, and its writes are atomic. */
export async function orderAtOnce(kv, customer, mayEnd) {
  await kv.transact(async (shop) => {
    const left = Number((await shop.get('stock/book')).text());
    if (left === 0) return;
    shop.put('stock/book', String(left - 1));
    mayEnd();
    shop.put(`orders/${customer}`, 'book');
  });
}
