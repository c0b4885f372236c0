// Counts one etcd connection against the per-user limit `connections`. Each call carries its own credentials,
// so the connection counts once for every user that has called on it, until it closes.

import type { Backend, Principal } from '../../backend.js';

export class ConnectionSlots {
  /** The caller of the last call that was authenticated. */
  lastPrincipal: Principal | undefined;
  /** The function that frees each slot, by principal name. */
  private readonly releaseByPrincipal = new Map<string, () => void>();
  private isClosed = false;

  /** Throws `OVERLOADED` if the connection is new to this user, and the user is at its limit. */
  acquire(backend: Pick<Backend, 'registerConnection'>, principal: Principal): void {
    if (!this.isClosed && !this.releaseByPrincipal.has(principal.name))
      this.releaseByPrincipal.set(principal.name, backend.registerConnection(principal));
  }

  close(): void {
    this.isClosed = true;
    for (const free of this.releaseByPrincipal.values()) free();
    this.releaseByPrincipal.clear();
  }
}
