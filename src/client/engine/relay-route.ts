// Chooses a node that relays this client's requests while the client cannot connect to the leader, for
// example through a forwarded port or a load balancer. A direct connection is always preferred, so relaying
// starts only after a direct attempt has failed or timed out.

import type { Connection } from './connection.js';

/** How long to wait for addresses that are being dialed for the first time, which may drop packets. */
const firstDialWaitMs = 500;
/**
 * How long to wait before relaying if the client was connected to this leader before. The leader has then
 * usually failed, and an election follows.
 */
const forwardingDelayAfterLossMs = 3_000;

export interface ProxyChoice {
  readonly connection: Connection | undefined;
  /** When to choose again even if nothing has happened. */
  readonly recheckAtMs: number;
}

const noProxy: ProxyChoice = { connection: undefined, recheckAtMs: Infinity };

export class ProxySelector {
  private leaderId: string | undefined;
  private leaderChangedAtMs = 0;
  private proxyConnection: Connection | undefined;

  /** `leaderId` is the leader if it is known but not connected, and otherwise `undefined`. */
  choose(leaderId: string | undefined, connections: Iterable<Connection>, nowMs: number): ProxyChoice {
    if (leaderId !== this.leaderId) this.leaderChangedAtMs = nowMs;
    this.leaderId = leaderId;
    const previous = this.proxyConnection;
    this.proxyConnection = undefined;
    if (leaderId === undefined) return noProxy;
    const all = [...connections];
    const candidates = all.filter(
      (each) => each.state === 'ready' && each.canForwardToLeader && each.leaderId === leaderId,
    );
    if (candidates.length === 0) return noProxy;
    const startAtMs = this.leaderChangedAtMs + forwardingDelayMs(leaderId, all);
    if (nowMs < startAtMs) return { connection: undefined, recheckAtMs: startAtMs };
    const eligible = candidates.filter(({ notLeaderUntilMs }) => notLeaderUntilMs <= nowMs);
    const best = eligible.length > 0 ? eligible : candidates;
    this.proxyConnection = previous !== undefined && best.includes(previous) ? previous : best[0];
    return { connection: this.proxyConnection, recheckAtMs: Infinity };
  }
}

function forwardingDelayMs(leaderId: string, all: readonly Connection[]): number {
  if (all.some(({ nodeId }) => nodeId === leaderId)) return forwardingDelayAfterLossMs;
  const isFirstDial = ({ state, nodeId, lastError }: Connection): boolean =>
    state === 'dialing' && nodeId === undefined && lastError === undefined;
  return all.some(isFirstDial) ? firstDialWaitMs : 0;
}
