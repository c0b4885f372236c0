// Determines who makes an etcd call, and checks the rights that no command or query of the call would check.

import { KvorumError } from '../../../base/errors.js';
import type { KeySpan } from '../../../kv/commands.js';
import { anonymousPrincipal } from '../../../server/api/caller.js';
import type { Principal } from '../../backend.js';
import { withAddress } from '../../context.js';
import type { EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import type { MethodName } from '../proto/methods.js';
import type { EtcdCall } from '../service.js';

/** These services respond from the node's own state, so no command or query would authorize them. */
const localServicePattern = /^(Cluster|Maintenance|Auth)\./;

/**
 * A client makes these calls before it logs in. Their token is ignored, because a client that logs in again still
 * sends its expired one.
 */
export function needsNoCredentials(name: MethodName): boolean {
  return name === 'Auth.Authenticate' || name === 'Auth.AuthStatus';
}

/** The user of the call's token, or else the identity of its connection. */
export function authenticate(context: EtcdContext, name: MethodName, call: EtcdCall): Principal | Promise<Principal> {
  const isOpen = call.token === undefined && context.backend.isAccessEnabled() === false;
  return isOpen || needsNoCredentials(name) ? call.principal : identify(context, name, call);
}

async function identify(context: EtcdContext, name: MethodName, call: EtcdCall): Promise<Principal> {
  const principal = await resolvePrincipal(context, call);
  const { address } = call;
  try {
    if (principal === anonymousPrincipal || localServicePattern.test(name))
      await context.backend.authorize({ principal, address }, { operation: name, privilege: 'user', keys: [] });
  } catch (error) {
    // Clients log in when they get this error.
    throw principal === anonymousPrincipal && KvorumError.is(error, 'DENIED') ? etcdErrors.userEmpty : error;
  }
  return withAddress(context.backend, principal, address);
}

async function resolvePrincipal({ backend }: EtcdContext, call: EtcdCall): Promise<Principal> {
  if (call.token === undefined || call.token === '') return call.principal;
  try {
    return await backend.authenticate(call.token.replace(/^Bearer /i, ''), call.address);
  } catch (error) {
    if (!KvorumError.is(error, 'DENIED')) throw error;
    // While authentication is off, clients cannot get a new token and keep sending their last one.
    if (backend.isAccessEnabled() === false && error.details['isJwt'] !== true) return call.principal;
    throw etcdErrors.invalidAuthToken;
  }
}

/**
 * Checks that the caller may read these spans. Call it before a write whose response includes their keys:
 * they are read only after the write, when it is too late to reject it.
 */
export async function checkMayRead(
  context: EtcdContext,
  call: EtcdCall,
  spans: readonly (KeySpan | undefined)[],
): Promise<void> {
  if (context.backend.isAccessEnabled() === false) return;
  const keys = spans.flatMap((span) => (span === undefined ? [] : { ...span, right: 'read' as const }));
  const requester = { principal: call.principal, address: call.address };
  await context.backend.authorize(requester, { operation: 'range', privilege: 'user', keys });
}

/** Whether the token of a running call has expired or was revoked. */
export async function isTokenExpiredOrRevoked(context: EtcdContext, call: EtcdCall): Promise<boolean> {
  const requester = { principal: call.principal, address: call.address };
  const rights = { operation: 'authenticate', privilege: 'anyone', keys: [] } as const;
  return context.backend.authorize(requester, rights).then(
    () => false,
    () => true,
  );
}
