// Determines who sends an HTTP request. This is the only place that looks at credentials, and it runs before
// the body is read and before the connection counts as a client.

import { KvorumError } from '../../base/errors.js';
import { clientAddress, parseBearerToken, type ApiRequest } from '../../base/http.js';
import { parseIdentityUri } from '../../certificates/identity.js';
import { principalToUserName } from '../../kv/access/model.js';
import { anonymousPrincipal, toPrincipal, type Principal } from '../../server/api/caller.js';
import type { Backend } from '../backend.js';
import { HttpError } from './problem.js';

type Request = Pick<ApiRequest, 'identity' | 'headers' | 'remote'>;

/**
 * The user of the bearer token, or else the identity in the connection's certificate. No other header can name
 * one (etcd-io/etcd#10366). While access control is on, the caller must be a user, because some routes respond
 * without a command or query that the node would authorize.
 *
 * Tokens need no check for TLS here: without it, a node listens only on loopback or with `--insecure`.
 */
export function authenticate(backend: Backend, request: Request, operation: string): Principal | Promise<Principal> {
  const isOpen = request.headers['authorization'] === undefined && backend.isAccessEnabled() !== true;
  return isOpen ? toPrincipal(request.identity) : identify(backend, request, operation);
}

async function identify(backend: Backend, request: Request, operation: string): Promise<Principal> {
  const address = clientAddress(request.remote);
  const token = parseBearerToken(request.headers);
  const principal =
    token === undefined
      ? toPrincipal(request.identity)
      : await backend.authenticate(token, address).catch(rethrowAsUnauthenticated);
  if (backend.isAccessEnabled() !== true) return principal;
  const authorized = backend.authorize({ principal, address }, { operation, privilege: 'user', keys: [] });
  await (hasCertificateOnly(principal) ? authorized : authorized.catch(rethrowAsUnauthenticated));
  return principal;
}

/** Such a caller has proved its identity for the whole connection, so it never gets 401. */
export function hasCertificateOnly(principal: Principal): boolean {
  return principal !== anonymousPrincipal && principal.tokenId === undefined;
}

/** Rethrows `DENIED` as 401, which asks the caller for other credentials. */
export function rethrowAsUnauthenticated(error: unknown): never {
  throw KvorumError.is(error, 'DENIED') ? new HttpError(401, 'UNAUTHENTICATED', error.message) : error;
}

/** A user's name, `anonymous`, or `node:<id>` for a node. It has no slash. */
export function displayName({ name }: Principal): string {
  const identity = parseIdentityUri(name);
  return identity?.kind === 'node' ? `node:${identity.name}` : (principalToUserName(name) ?? name);
}
