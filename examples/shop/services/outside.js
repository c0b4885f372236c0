// Stands for systems outside the store, whose calls cannot be part of a transaction. The audit counts the calls, to
// show which of them were repeated.

import { setTimeout as sleep } from 'node:timers/promises';
import { appendLine } from './files.js';

const responseMs = 300;

/** Records that the call with the idempotency key `id` has taken effect. */
export const countCall = (name, id) => appendLine('calls.log', `${name} ${id}`);

/** A call to a mail server or a carrier. It takes effect at once, and its response is slow. */
export async function callOutside(name, id) {
  countCall(name, id);
  await sleep(responseMs);
}
