// Decides which new sessions may exceed the limits on sessions, so that short-lived clients cannot stop locks or the HTTP
// and etcd APIs. These rules are part of the format: replicas must agree.

import { usesSlot, type ClientCommand, type SessionId } from '../commands.js';

/** The gateway's reserve includes that of leases, so short-lived clients that take locks cannot use all of it. */
export const sessionReservePercents = { leases: 20, gateway: 40 } as const;

/**
 * The end of the id of a gateway's session. A mark in the id passes through relays unchanged. It
 * grants no rights: a client that forges it gains only the bounded reserve of its own user.
 */
const gatewayMark = '\xffgw\xff';

export function toGatewaySessionId(randomId: SessionId): SessionId {
  return randomId.slice(0, -gatewayMark.length) + gatewayMark;
}

export function isGatewaySessionId(id: SessionId): boolean {
  return id.endsWith(gatewayMark);
}

/** By how much a session that this command opens may exceed the limits. */
export function findReservePercent({ session, operation }: ClientCommand): number {
  if (session.sequence !== 1 || usesSlot(session)) return 0;
  if (isGatewaySessionId(session.sessionId)) return sessionReservePercents.gateway;
  // The grant of a TTL lease is part of an ordinary put.
  const isGrant = operation.kind === 'grantLease' && operation.holdsTtlKeys !== true;
  const usesLease = isGrant || operation.kind === 'keepLeases' || operation.kind === 'revokeLease';
  return usesLease ? sessionReservePercents.leases : 0;
}

export function withReserve(limit: number, reservePercent: number): number {
  return Math.floor((limit * (100 + reservePercent)) / 100);
}
