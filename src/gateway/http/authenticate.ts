// Determines who sends an HTTP request. This is the only place that looks at credentials, and it runs before
// the body is read and before the connection counts as a client.

import type { ApiRequest } from '../../base/http.js';
import { identityOfUri } from '../../certificates/identity.js';
import { principalOf, type Principal } from '../../server/api/caller.js';

/** The identity comes from the connection's certificate. No header can name one (etcd-io/etcd#10366). */
export function authenticate(
  request: Pick<ApiRequest, 'identity' | 'headers'>,
): Principal | Promise<Principal> {
  return principalOf(request.identity);
}

/** A user's name, `anonymous`, or `node:<id>` for a node. It has no slash. */
export function userOf({ name }: Principal): string {
  const identity = identityOfUri(name);
  if (identity === undefined) return name;
  return identity.kind === 'user' ? identity.name : `${identity.kind}:${identity.name}`;
}
