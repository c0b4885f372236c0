// Stands for systems outside the store, whose calls cannot be part of a transaction. The harness counts the calls, to
// show which of them were repeated.

import { setTimeout as sleep } from 'node:timers/promises';

const responseMs = 300;

/** Reports that the call with the idempotency key `id` has taken effect. */
export const countCall = (name, id) => new Promise((resolve) => process.send({ call: `${name} ${id}` }, resolve));

/** A call to a mail server or a carrier. It takes effect at once, and its response is slow. */
export async function callOutside(name, id) {
  await countCall(name, id);
  await sleep(responseMs);
}
