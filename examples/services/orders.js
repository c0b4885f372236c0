// An order service that needs the users of `users.py`, and gets them from kvorum over HTTP in one of three ways.
//
//   node orders.js push|pull|observer [port]
//
// GET /users shows its copy of the users, and POST /orders/<user id> places an order.

import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { call, watch } from './kvorum.js';

/** The users' entries, by key. */
let users = new Map();

function apply(target, events) {
  for (const event of events) {
    if (event.kind === 'delete') target.delete(event.key);
    else target.set(event.key, event);
  }
}

let resynced = new Map();

/** A resync replaces the users only once it is complete: after a reconnect, changes may follow instead. */
function applyBatch({ event, isFirst, events, more }) {
  if (event !== 'resync') return apply(users, events);
  if (isFirst) resynced = new Map();
  apply(resynced, events);
  if (!more) users = resynced;
}

/**
 * Push: handles every change as it happens, from the first on. A service with its own database would store the
 * revision with each change, and start after it.
 */
async function push() {
  for await (const batch of watch('prefix=users/&after=0')) {
    for (const { kind, key } of batch.events) console.log(`${kind} ${key}`);
    applyBatch(batch);
  }
}

/** Pull: reads all users, then asks for the changes since. It needs no streaming. */
async function pull() {
  for (let position; ;) {
    position ??= await readAll();
    if (position === undefined) continue;
    const { status, body } = await call(`/changes?prefix=users/&after=${position}&waitMs=30000`);
    // After 410 the changes are compacted, and the loop reads all users again.
    if (status !== 200 && status !== 410) throw new Error(body.detail);
    apply(users, body.events ?? []);
    position = body.position;
  }
}

/** Returns the revision that all pages show, or `undefined` if it was compacted meanwhile. */
async function readAll() {
  const found = new Map();
  for (let cursor = ''; ;) {
    const { status, body } = await call(`/range?prefix=users/${cursor}`);
    if (status === 410) return undefined;
    if (status !== 200) throw new Error(body.detail);
    apply(found, body.entries);
    cursor = `&cursor=${body.next}`;
    if (body.next !== null) continue;
    users = found;
    return body.revision;
  }
}

/** Observer: starts with the current state and keeps it up to date. A resync replaces the copy at once. */
async function observer() {
  for await (const batch of watch('prefix=users/&current=true')) applyBatch(batch);
}

/** The copy may lag behind, so the transaction checks that the user is unchanged. */
async function placeOrder(userId) {
  const user = users.get(`users/${userId}`);
  if (user === undefined) return [404, { detail: 'unknown user' }];
  // From schema version 2, a collection puts a header of four bytes before the JSON.
  const json = user.value.startsWith('\0kv') ? user.value.slice(4) : user.value;
  const [id, { email }] = [randomUUID(), JSON.parse(json)];
  const { status, body } = await call('/txn', {
    method: 'POST',
    headers: { 'Content-Type': 'application/json', 'Idempotency-Key': id },
    body: JSON.stringify({
      compare: [{ key: user.key, modRevision: user.modRevision }],
      success: [{ put: `orders/${id}`, value: JSON.stringify({ userId, email }) }],
    }),
  });
  if (status !== 200) return [status, body];
  return body.succeeded ? [200, { id, email }] : [409, { detail: 'the user has just changed; retry' }];
}

async function handle({ method, url }) {
  if (method === 'POST' && url.startsWith('/orders/')) return placeOrder(url.slice('/orders/'.length));
  if (url !== '/users') return [404, { detail: 'use GET /users or POST /orders/<user id>' }];
  return [200, Object.fromEntries([...users].map(([key, { value }]) => [key, value]))];
}

const [mode, port = 8002] = process.argv.slice(2);
const follow = new Map(Object.entries({ push, pull, observer })).get(mode);
if (follow === undefined) {
  console.error('usage: node orders.js push|pull|observer [port]');
  process.exit(2);
}

const server = createServer(async (request, response) => {
  const [status, body] = await handle(request).catch((error) => [500, { detail: error.message }]);
  response.writeHead(status, { 'Content-Type': 'application/json' }).end(`${JSON.stringify(body)}\n`);
});
server.listen(Number(port), '127.0.0.1', () => {
  console.log(`orders listens on 127.0.0.1:${server.address().port}`);
});
await follow();
