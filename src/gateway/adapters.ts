// The one place where protocol adapters are mounted on a node's port.

import type { NodeParts } from '../server/server.js';
import type { Backend } from './backend.js';
import { mountEtcdApi } from './etcd/mount.js';
import { apiPrefix, createHttpApi } from './http/api.js';

export interface MountedAdapter {
  /** Called after the node has stopped and the backend has failed its pending calls, before the port closes. */
  stop(): void | Promise<void>;
}

/**
 * Called before the node listens. An adapter attaches itself to `parts.listeners.network`, and reaches the store
 * only through `backend`.
 */
export function mountAdapters(backend: Backend, parts: NodeParts): MountedAdapter[] {
  const { members, http: config } = parts.options.cluster;
  const addresses = members.map(({ address }) => address);
  const http = createHttpApi({
    backend,
    config,
    addresses,
    report: parts.report,
    responses: parts.metrics.httpResponses,
  });
  if (config?.enabled !== false) parts.listeners.network.mount(apiPrefix, http.handle);
  const adapters: MountedAdapter[] = [mountEtcdApi(backend, parts), http];
  return adapters;
}
