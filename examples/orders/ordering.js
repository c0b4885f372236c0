// The two ways to order a book that `orders.js` compares. `kvorum chaos` orders in the second way too.

/** Looks, takes one, writes it down. Between two of these lines anything may happen. */
export async function orderInSteps(kv, customer, mayEnd) {
  const left = Number((await kv.get('stock/book')).text());
  if (left === 0) return;
  await kv.put('stock/book', String(left - 1));
  mayEnd();
  await kv.put(`orders/${customer}`, 'book');
}

/** The same lines. What it read has not changed when it writes, and all of it is written, or nothing. */
export async function orderAtOnce(kv, customer, mayEnd) {
  await kv.transact(async (shop) => {
    const left = Number((await shop.get('stock/book')).text());
    if (left === 0) return;
    shop.put('stock/book', String(left - 1));
    mayEnd();
    shop.put(`orders/${customer}`, 'book');
  });
}
