// A shop's back end, for `kvorum chaos` to kill and pause. It ships every order, and issues numbered invoices.

import { connect, KvorumError } from 'kvorum';

const kv = await connect({ lazy: true }); // reads KVORUM_ENDPOINTS, and starts even while the cluster is down

/** Ships each order that load.js places. After a restart, the watch resumes behind the last shipped order. */
async function shipOrders() {
  const position = await kv.get('position');
  const watch = kv.watch({ prefix: 'orders/', startAfter: Number(position?.text() ?? 0) });
  for await (const { events, revision } of watch) {
    for (const { keyText } of events) await retry(() => ship(keyText.slice('orders/'.length), revision));
  }
}

/** The transaction commits only if nothing that it read has changed, and customers change the backlog all the time. */
function ship(id, revision) {
  return kv.transact(async (tx) => {
    const [shipment, backlog] = await Promise.all([tx.get(`shipments/${id}`), tx.get('backlog')]);
    if (shipment !== undefined) return;
    tx.put('backlog', String(Number(backlog.text()) - 1));
    tx.put(`shipments/${id}`, 'shipped');
    tx.put('position', String(revision));
  });
}

/** The clerk in load.js issues invoices too, so a lock protects the numbers. */
async function issueInvoice() {
  await kv.withLock('locks/invoices', async (lock) => {
    const number = Number((await kv.get('last-invoice'))?.text() ?? 0) + 1;
    await kv.clock.sleep(500); // stands for rendering the document
    const writes = [
      { put: `invoices/${number}`, value: 'issued by the service' },
      { put: 'last-invoice', value: String(number) },
    ];
    // The guard rejects the writes if the lock has expired, as it does during a long pause.
    await kv.batch(writes, { guard: lock });
  });
}

async function issueInvoices() {
  for (;;) await issueInvoice();
}

async function retry(action) {
  for (;;) {
    try {
      return await action();
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      if (error.code === 'CLOSED') return;
      console.log(`retrying after ${error.code}`);
      // The sleep fails if the client is closed meanwhile, and the next attempt then ends the loop.
      await kv.clock.sleep(200).catch(() => undefined);
    }
  }
}

process.once('SIGTERM', () => kv.close().then(() => process.exit(0))); // releases the lock
await Promise.all([retry(shipOrders), retry(issueInvoices)]);
