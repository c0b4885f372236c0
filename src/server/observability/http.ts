// Declares a node's HTTP routes. The transport handles unknown paths, wrong methods and oversized bodies.

import { KvorumError } from '../../base/errors.js';
import { bootstrappingHeader, clientAddress, parseBearerToken } from '../../base/http.js';
import type { HttpRequest, HttpResponse, HttpRoutes } from '../../transport/http.js';
import { anonymousPrincipal, toPrincipal, type Principal } from '../api/caller.js';
import { lineageUrlPath } from '../cluster/lineage.js';
import type { ServerNode } from '../node.js';
import type { Metrics } from './metrics.js';
import { createProbeRoutes } from './probes.js';

/** The liveness, readiness, metrics and lineage routes. */
export function createRoutes(
  node: ServerNode,
  metrics: Metrics,
  hasEtcdApi = true,
  lineage?: () => string | undefined,
): HttpRoutes {
  return {
    ...createProbeRoutes(node, hasEtcdApi),
    [lineageUrlPath]: {
      GET: () => {
        const description = lineage?.();
        return description === undefined
          ? textResponse(503, 'this node belongs to no cluster yet')
          : textResponse(200, description);
      },
    },
    '/metrics': {
      GET: async (request) =>
        (await findMetricsDenial(node, request)) ?? {
          status: 200,
          contentType: metrics.contentType,
          body: await metrics.scrape(),
        },
    },
  };
}

/**
 * While access control is on, metrics need a user, so a node that has not loaded its access table yet responds
 * with 503.
 */
async function findMetricsDenial(
  { access, stateMachine, isBootstrapping }: ServerNode,
  { headers, identity, remote }: HttpRequest,
): Promise<HttpResponse | undefined> {
  if ((access.isEnabled ?? stateMachine?.access.state.isEnabled) !== true) return undefined;
  const address = clientAddress(remote);
  const token = parseBearerToken(headers);
  const principal =
    token === undefined
      ? toPrincipal(identity)
      : await new Promise<Principal | KvorumError>((done) => access.authenticate(token, address, done));
  const rights = { operation: 'metrics', privilege: 'user', keys: [] } as const;
  const error =
    principal instanceof KvorumError
      ? principal
      : await new Promise<KvorumError | undefined>((done) => access.authorize({ principal, address }, rights, done));
  if (error === undefined) return undefined;
  if (isBootstrapping) return { ...textResponse(503, error.message), headers: { [bootstrappingHeader]: 'true' } };
  if (error.code !== 'DENIED') return textResponse(503, error.message);
  if (token === undefined && principal !== anonymousPrincipal) return textResponse(403, error.message);
  return { ...textResponse(401, error.message), headers: { 'www-authenticate': 'Bearer' } };
}

function textResponse(status: number, body: string): HttpResponse {
  return { status, contentType: 'text/plain', body: `${body}\n` };
}
