// The dependencies that all parts of the gateway share: the node, its clock and timers, and the identity of a
// principal (an authenticated caller). The gateway is the layer through which a node serves the HTTP and etcd
// APIs.

import { KvorumError } from '../base/errors.js';
import { gatewayPrincipalName } from '../kv/access/permissions.js';
import { canonicalPrincipal } from '../server/api/caller.js';
import type { ServerNode } from '../server/node.js';
import type { Backend, BackendEnv, Principal } from './backend.js';

/** See `gatewayPrincipalName`. A call with it is not limited by any user's rights. */
export const gatewayPrincipal: Principal = { name: gatewayPrincipalName };

/** Brackets the time during which a caller waits. The test cluster advances virtual time only then. */
export interface WaitTracker {
  beginWait(): void;
  endWait(): void;
}

export interface GatewayContext {
  readonly node: ServerNode;
  readonly env: BackendEnv;
  readonly waitTracker?: WaitTracker | undefined;
}

/**
 * Callers with the same key are one caller to the node, for writes (`engine-pool.ts`) and for watches
 * (`local-callers.ts`). Calls with different tokens never do.
 */
export function principalKey({ name, tokenId, address }: Principal): string {
  return tokenId === undefined && address === undefined ? name : `${name}\n${tokenId ?? ''}\n${address ?? ''}`;
}

/**
 * Adds the client's address to a principal, but only while access control is on, because each address is a
 * separate caller to the node.
 */
export function withAddress(
  backend: Pick<Backend, 'isAccessEnabled'>,
  principal: Principal,
  address: string,
): Principal {
  return address === '' || backend.isAccessEnabled() !== true ? principal : { ...principal, address };
}

/** The client's address for reports of usage; empty if the call is the node's own. */
export function remoteAddressOf({ connection, address = '' }: Principal): string {
  return connection?.address ?? address;
}

export function withoutAddress({ name, tokenId, jwt }: Principal): Principal {
  if (jwt !== undefined) return { name, tokenId, jwt };
  return canonicalPrincipal(tokenId === undefined ? { name } : { name, tokenId });
}

export function stoppedError(): KvorumError {
  return new KvorumError('UNAVAILABLE', 'this node is stopping; try another node');
}

/**
 * A graceful stop ends this many watches or streams per tick. The node may still lead the cluster, so ending all of
 * them at once would delay its heartbeats.
 */
export const drainedPerTickMax = 1_000;
