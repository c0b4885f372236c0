// The health probes. They need no credentials, and take the paths and parameters of etcd's, so that a deployment
// keeps its probes when it moves from etcd.

import type { HttpHandler, HttpResponse, HttpRoutes } from '../../transport/http.js';
import type { ServerNode } from '../node.js';

export type ProbedNode = Pick<ServerNode, 'checkReadiness' | 'stateMachine'>;

/** Resolves with `undefined` if the check passes, otherwise with the reason. */
type HealthCheck = () => Promise<string | undefined>;

/** `/health` is part of the etcd API, and is served only with it. */
export function createProbeRoutes(node: ProbedNode, hasEtcdApi: boolean): HttpRoutes {
  // Any response shows that the event loop is running. A restart would not help a node that is joining or repairing.
  const isAlive: HealthCheck = () => Promise.resolve(undefined);
  // A node that finds corruption closes its store, so this check covers that too.
  const hasStore: HealthCheck = () =>
    Promise.resolve(node.stateMachine === undefined ? 'the node has no store to read from' : undefined);
  const isReady: HealthCheck = () => new Promise((resolve) => node.checkReadiness(resolve));
  // Unlike etcd's, this passes while space is short. All nodes reach the quota together, and a failing probe would
  // restart them or take them out of service, although they serve reads and the deletes that free space.
  const health: HttpHandler = async ({ query }) => {
    const check = new URLSearchParams(query).get('serializable') === 'true' ? hasStore : isReady;
    const reason = await check();
    const body = JSON.stringify({ health: String(reason === undefined), reason: reason ?? '' });
    return { status: reason === undefined ? 200 : 503, contentType: 'application/json', body };
  };
  return {
    ...routesForChecks('/livez', { serializable_read: isAlive }),
    ...routesForChecks('/readyz', {
      linearizable_read: isReady,
      serializable_read: hasStore,
      data_corruption: hasStore,
    }),
    ...(hasEtcdApi ? { '/health': { GET: health } } : {}),
  };
}

/** `path` runs all checks but those named by `exclude`, and `path/<name>` runs one. */
function routesForChecks(path: string, checks: Readonly<Record<string, HealthCheck>>): HttpRoutes {
  const route = (selected: readonly [string, HealthCheck][]): { GET: HttpHandler } => ({
    GET: ({ query }) => runChecks(selected, new URLSearchParams(query)),
  });
  const all = Object.entries(checks);
  return { [path]: route(all), ...Object.fromEntries(all.map((one) => [`${path}/${one[0]}`, route([one])])) };
}

async function runChecks(checks: readonly [string, HealthCheck][], parameters: URLSearchParams): Promise<HttpResponse> {
  let passed = '';
  for (const [name, check] of checks) {
    if (parameters.getAll('exclude').includes(name)) continue;
    const reason = await check();
    if (reason !== undefined) return { status: 503, contentType: 'text/plain', body: `${reason}\n` };
    if (parameters.has('verbose')) passed += `[+]${name} ok\n`;
  }
  return { status: 200, contentType: 'text/plain', body: `${passed}ok\n` };
}
