#!/usr/bin/env node
// Helper for `paused-holder.e2e.test.ts`. Acquires a lock and writes under its guard in a loop, without checking
// that it still holds it. Prints when it acquires the lock, when and why the lock's signal aborts, and when a
// write is rejected, which ends the loop.
//
//   node test/client/holder.js LOCK TTL_MS KEY VALUE ENDPOINT...
//
// Needs the built package (`npm run build`). Exits when stdin closes, so it never outlives its parent.

import { connect, KvorumError } from '../../dist/client/index.js';

const [name, ttlMs, key, value, ...endpoints] = process.argv.slice(2);
process.stdin.resume().once('end', () => process.exit());

const kv = await connect({ endpoints, lazy: true });
const lock = await kv.lock(name, { ttlMs: Number(ttlMs) });
lock.signal.addEventListener('abort', () => console.log(`aborted: ${lock.signal.reason.message}`));
console.log(`held ${lock.token}`);
for (;;) {
  try {
    await kv.put(key, value, { guard: lock });
  } catch (error) {
    if (!KvorumError.is(error, 'GUARD_FAILED')) continue;
    console.log('refused');
    break;
  }
}
