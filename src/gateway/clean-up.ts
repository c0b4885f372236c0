// Undoes what a failed call has written, even if its token has ended or its user has lost the right meanwhile.

import { KvorumError } from '../base/errors.js';
import type { Principal } from './backend.js';
import { gatewayPrincipal } from './context.js';

/**
 * Calls `undo` with ever stronger principals until one is not denied. It must touch only what the call itself wrote,
 * and be safe to repeat. Never rejects: if the cluster is unavailable, what the call wrote ends with its lease.
 */
export async function runCleanup(caller: Principal, undo: (principal: Principal) => Promise<unknown>): Promise<void> {
  // The user comes before the gateway's principal, which a leader of version 0.2.0 does not know.
  const user = caller.tokenId === undefined ? [] : [{ name: caller.name, address: caller.address }];
  for (const principal of [caller, ...user, gatewayPrincipal]) {
    try {
      await undo(principal);
      return;
    } catch (error) {
      if (!KvorumError.is(error, 'DENIED')) return;
    }
  }
}
