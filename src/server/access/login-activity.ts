// Records when sliding logins (those of the etcd API) were last used on this node, and decides when their expiry
// must be extended in the access table. A login expires one lifetime after its last use, but however busy it is,
// a node extends it only once in `promptExtensionThresholdMs`.

import { accessLimits, isExpired, type AccessView, type LoginExtension } from '../../kv/access/model.js';
import type { Principal } from '../api/caller.js';

/** A use is replicated at once if it moves the expiry by this much. A node that fails forgets only smaller moves. */
export const promptExtensionThresholdMs: number = accessLimits.loginTtlMs / 6;

/** A login that is used only just after it was made, as by each run of etcdctl, is never extended. */
const expiryExtensionMsMin = 10_000;

export class LoginActivity {
  private readonly table: AccessView;
  private readonly wallMs: () => number;
  /** The expiry that each login has earned, until the table has it. The table's tokens bound both maps. */
  private readonly pendingExpiryById = new Map<string, number>();
  private readonly streamCountsById = new Map<string, number>();

  constructor(table: AccessView, wallMs: () => number) {
    this.table = table;
    this.wallMs = wallMs;
  }

  /** Does nothing unless the token is a sliding login that is still valid. */
  recordUse(tokenId: Principal['tokenId']): void {
    const token = tokenId === undefined ? undefined : this.table.tokens.get(tokenId);
    if (token?.isSliding !== true) return;
    const nowMs = Math.floor(this.wallMs());
    if (!isExpired(token, nowMs)) this.pendingExpiryById.set(token.id, nowMs + accessLimits.loginTtlMs);
  }

  /** Counts the token as in use until the returned function is called. Returns none unless it is a sliding login. */
  markInUse(tokenId: Principal['tokenId']): (() => void) | undefined {
    if (tokenId === undefined || this.table.tokens.get(tokenId)?.isSliding !== true) return undefined;
    const counts = this.streamCountsById;
    counts.set(tokenId, (counts.get(tokenId) ?? 0) + 1);
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      this.recordUse(tokenId);
      const left = (counts.get(tokenId) ?? 0) - 1;
      if (left > 0) counts.set(tokenId, left);
      else counts.delete(tokenId);
    };
  }

  /** An extension is returned again by each call until the table has it, so a lost write needs no other retry. */
  findDueExtensions(): LoginExtension[] {
    for (const id of this.streamCountsById.keys()) this.recordUse(id);
    const nowMs = this.wallMs();
    const due: LoginExtension[] = [];
    for (const [id, expiresMs] of this.pendingExpiryById) {
      const storedMs = this.table.tokens.get(id)?.expiresMs ?? Infinity;
      if (expiresMs <= Math.max(storedMs + expiryExtensionMsMin, nowMs)) this.pendingExpiryById.delete(id);
      // The second condition covers the last uses of a login that has become idle.
      else if (expiresMs - storedMs >= promptExtensionThresholdMs || storedMs - nowMs <= accessLimits.loginTtlMs / 2)
        due.push({ kind: 'extendLogin', id, expiresMs });
    }
    return due;
  }
}
