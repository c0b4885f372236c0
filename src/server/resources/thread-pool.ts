// Enlarges libuv's thread pool for a node that resolves host names. A look-up can hold its thread for the
// resolver's whole timeout, and disk syncs need threads of the same pool.

import { isIP } from 'node:net';
import { poolThreads } from '../../base/host-lookup.js';
import type { Member } from '../../wire/clients/responses.js';
import { splitAddress } from '../config/address.js';

/** libuv lets look-ups take half of the pool, so they then leave the default four threads to the disk. */
const lookupThreads = 4;

/** Has no effect once the pool has been used. */
export function addLookupThreads(members: readonly Member[]): void {
  const hosts = members.map(({ address }) => splitAddress(address).host);
  if (hosts.every((host) => isIP(host) !== 0)) return;
  process.env['UV_THREADPOOL_SIZE'] = String(poolThreads() + lookupThreads);
}
