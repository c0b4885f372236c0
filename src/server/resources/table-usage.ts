// Warns in the node's status before leases, sessions or tokens reach a limit.

import type { StateMachine } from '../../kv/state-machine.js';
import type { TableUsage } from '../../kv/tables/usage.js';

/** The alerts for these tables, and for watches and connections, have the same threshold. */
export const warningRatio = 0.8;

export function usageRatio(usage: TableUsage | undefined): number {
  return usage === undefined ? 0 : usage.used / usage.limit;
}

export function tableUsageWarnings(state: StateMachine, wallMs: number): string[] {
  const tokens = state.tokenUsage(wallMs);
  return [
    ...warnIfNear(state.leaseUsage, 'leases and keys with a TTL', 'writes with a TTL fail with LEASE_LIMIT'),
    ...warnIfNear(state.sessionUsage, 'client sessions', 'the writes of new clients fail with SESSION_LIMIT'),
    ...warnIfNear(tokens, 'clients', tokens.unit === 'logins' ? 'each login ends the oldest one' : 'logins fail'),
  ];
}

function warnIfNear(usage: TableUsage, subject: string, consequence: string): string[] {
  if (usageRatio(usage) < warningRatio) return [];
  const { used, limit, unit, user } = usage;
  const holder = user === undefined ? 'the cluster' : `the user ${user}`;
  return [`${subject} use ${used} of the ${limit} ${unit} that ${holder} may have; at the limit, ${consequence}`];
}
