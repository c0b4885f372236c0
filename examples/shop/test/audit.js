// The final check. It compares the keys of all services, at one revision, with the customers' ledger.

import { approvalCents, welcomeCents } from '../services/contracts.js';

const sum = (numbers) => numbers.reduce((total, number) => total + number, 0);

/** Returns one `{ name, summary, errors }` each for the orders, stock, money, approvals and reports. */
export async function audit(kv, ledger) {
  const { revision } = await kv.getWithRevision('payment/revenue');
  const read = async (prefix) => {
    const entries = await kv.range({ prefix, revision }).all();
    return new Map(entries.map((entry) => [entry.keyText.slice(prefix.length), entry.json()]));
  };
  const completed = [...ledger.orders.values()]
    .filter(({ state }) => state === 'completed')
    .map((order) => ({ ...order, cents: order.count * ledger.priceCents[order.sku] }));

  const results = [];
  const checks = {
    orders: checkOrders,
    stock: checkStock,
    money: checkMoney,
    approvals: checkApprovals,
    reports: checkReports,
  };
  for (const [name, check] of Object.entries(checks)) {
    const errors = [];
    const expect = (what, actual, expected) => {
      if (actual !== expected) errors.push(`${what}: expected ${expected}, found ${actual}`);
    };
    results.push({ name, summary: await check({ read, expect, ledger, completed }), errors });
  }
  return results;
}

async function checkOrders({ read, expect, ledger, completed }) {
  const [stored, receipts] = [await read('order/orders/'), await read('user/receipts/')];
  const paid = new Map(completed.map(({ order, cents }) => [order, cents]));
  const reasons = new Map();
  expect('stored orders', stored.size, ledger.orders.size);
  for (const { order, state, reason } of ledger.orders.values()) {
    expect(`order ${order} has ended`, state !== 'pending', true);
    expect(`order ${order} is stored`, stored.has(order), true);
    expect(`cents paid for ${order}`, stored.get(order)?.paidCents ?? 0, paid.get(order) ?? 0);
    expect(`receipts for ${order}`, receipts.get(order) ?? 0, paid.has(order) ? 1 : 0);
    if (state === 'rejected') reasons.set(reason, (reasons.get(reason) ?? 0) + 1);
  }
  const rejected = [...reasons].map(([reason, count]) => `${count} ${reason}`).join(', ');
  return `${ledger.orders.size} placed = ${paid.size} completed + ${sum([...reasons.values()])} rejected (${rejected})`;
}

async function checkStock({ read, expect, ledger, completed }) {
  const [stock, sold] = [await read('inventory/stock/'), await read('inventory/sold/')];
  for (const [sku, delivered] of Object.entries(ledger.delivered)) {
    const ordered = sum(completed.filter((order) => order.sku === sku).map(({ count }) => count));
    expect(`${sku} sold`, sold.get(sku) ?? 0, ordered);
    expect(`${sku} in stock`, stock.get(sku), delivered - ordered);
    expect(`${sku} is oversold`, stock.get(sku) < 0, false);
  }
  checkHolds(await read('inventory/holds/'), expect, completed);
  const delivered = sum(Object.values(ledger.delivered));
  return `${delivered} delivered = ${sum([...sold.values()])} sold + ${sum([...stock.values()])} in stock`;
}

async function checkMoney({ read, expect, ledger, completed }) {
  const [balances, spent] = [await read('payment/balances/'), await read('user/spent/')];
  const revenue = (await read('payment/revenue')).get('') ?? 0;
  for (const [user, deposited] of Object.entries(ledger.deposited)) {
    const paid = sum(completed.filter((order) => order.user === user).map(({ cents }) => cents));
    expect(`balance of ${user}`, balances.get(user), welcomeCents + deposited - paid);
    expect(`${user} is overdrawn`, balances.get(user) < 0, false);
    expect(`cents on the receipts of ${user}`, spent.get(user) ?? 0, paid);
  }
  expect('revenue', revenue, sum(completed.map(({ cents }) => cents)));
  checkHolds(await read('payment/holds/'), expect, completed);
  const credited = sum(Object.values(ledger.deposited).map((cents) => welcomeCents + cents));
  return `${credited} cents credited = ${revenue} revenue + ${sum([...balances.values()])} in accounts`;
}

async function checkApprovals({ read, expect, ledger, completed }) {
  const stored = await read('order/orders/');
  const large = completed.filter(({ cents }) => cents >= approvalCents);
  for (const { order } of large) expect(`approver of ${order}`, stored.get(order)?.approvedBy, 'reviewer');
  expect('open requests for approval', (await read('order/approvals/')).size, 0);
  const timedOut = [...ledger.orders.values()].filter(({ reason }) => reason === 'not approved in time');
  return `${large.length} approved, ${timedOut.length} timed out`;
}

async function checkReports({ read, expect }) {
  const reports = [...(await read('payment/reports/')).values()];
  for (const [at, { id, cents }] of reports.slice(1).entries()) {
    expect(`${id} is later than the previous report`, id > reports[at].id, true);
    expect(`the revenue of ${id} has fallen`, cents < reports[at].cents, false);
  }
  return `${reports.length} written`;
}

function checkHolds(holds, expect, completed) {
  const count = (state) => [...holds.values()].filter((hold) => hold.state === state).length;
  expect('open holds', count('held'), 0);
  expect('confirmed holds', count('confirmed'), completed.length);
}

/** A crash may repeat a call, which its idempotency key makes harmless. An orderly restart must not. */
export function auditCalls(calls, mayRepeat) {
  const repeated = [...calls].filter(([, count]) => count > 1);
  return {
    name: 'calls',
    summary: `${calls.size} outside calls, ${repeated.length} repeated`,
    errors: mayRepeat ? [] : repeated.map(([call, count]) => `${call}: expected 1, found ${count}`),
  };
}
