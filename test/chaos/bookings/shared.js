// The client, event log and task queue of a booking service, in which the tests of `kvorum chaos` plant bugs.

import { connect, KvorumError } from 'kvorum';
import { log, task } from 'kvorum/kit';

const anything = { '~standard': { version: 1, vendor: 'test', validate: (value) => ({ value }) } };

export const kv = await connect({ lazy: true });
export const events = log(kv, 'events/', { Booked: anything });
export const tickets = task(kv, 'tickets/', { input: anything, attempts: 100, backoffMs: 100 });

export function report(error) {
  if (!KvorumError.is(error)) throw error;
  console.log(`a call failed with ${error.code}`);
}
