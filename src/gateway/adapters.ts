// The one place where the protocol adapters (HTTP API, web console, etcd API) are mounted on a node's port.

import type { NodeParts } from '../server/server.js';
import type { Backend } from './backend.js';
import { mountEtcdApi } from './etcd/mount.js';
import { apiPrefix, createHttpApi } from './http/api.js';
import { lazyImport } from './lazy-import.js';

const importPages = lazyImport(() => import('./console/pages.js'));

export interface MountedAdapter {
  /** Called when a graceful stop begins. The backend then ends all watches, and serves everything else. */
  beginDrain?(): void;
  /** Called after the node has stopped and the backend has failed its pending calls, before the port closes. */
  stop(): void | Promise<void>;
}

/**
 * Called before the node listens. An adapter attaches itself to `parts.listeners.network`, and reaches the store
 * only through `backend`. `devOrigin` is where `kvorum dev` serves its fault controls, if it runs this node.
 */
export function mountAdapters(backend: Backend, parts: NodeParts, devOrigin?: string): MountedAdapter[] {
  const { members, http: config } = parts.options.cluster;
  const addresses = members.map(({ address }) => address);
  const http = createHttpApi({
    backend,
    config,
    addresses,
    bufferedBytesMax: parts.options.cluster.node.limits.bufferedBytesMax,
    report: parts.report,
    responseCountByStatus: parts.metrics.httpResponseCounts,
  });
  if (config?.enabled !== false) {
    const { network } = parts.listeners;
    const page = {
      nodeId: parts.options.nodeId,
      devOrigin: parts.options.cluster.tls ? undefined : devOrigin,
    };
    network.mount(apiPrefix, http.handle);
    for (const path of ['/console', '/']) {
      network.mount(path, async (request) => {
        const { servePage } = await importPages();
        return servePage(request, http.browserRules, page);
      });
    }
  }
  const adapters: MountedAdapter[] = [mountEtcdApi(backend, parts), http];
  return adapters;
}
