// Starts a node together with the HTTP and etcd APIs (protocol adapters) on its port, and the gateway that
// connects them to the node.

import { setImmediate as nextTick } from 'node:timers/promises';
import { startNode, type RunningServer, type ServerOptions } from '../server/server.js';
import { startAccessRecovery } from '../gateway/access-recovery.js';
import { mountAdapters } from '../gateway/adapters.js';
import type { DevExtension } from '../gateway/console/dev-link.js';
import { Gateway } from '../gateway/gateway.js';

/**
 * Starts one node and resolves once it listens; bootstrap and leader election continue in the background.
 * Rejects with `CONFIG` (unknown node id, port in use, too few file descriptors), `IDENTITY` (the data
 * directory is in use) or `DISK` (it cannot be created or locked). Errors in the directory's contents are
 * found later: see `stopped`.
 *
 * @example
 * ```ts
 * import { loadClusterFile, startServer } from 'kvorum/server';
 *
 * const cluster = loadClusterFile('cluster.json');
 * const server = await startServer({ nodeId: 'n1', cluster, dataDirectory: 'data/n1' });
 * await server.stop();
 * ```
 */
export function startServer(given: ServerOptions): Promise<RunningServer> {
  return startWithAdapters(given);
}

/** `startServer`, with an extension for a node that `kvorum dev` runs. @internal */
export function startWithAdapters(given: ServerOptions, dev?: DevExtension): Promise<RunningServer> {
  return startNode(given, (parts) => {
    const gateway = new Gateway({ node: parts.node, env: parts.env });
    const adapters = mountAdapters(gateway, parts, dev?.origin);
    if (dev !== undefined) adapters.push(dev.mount(gateway, parts.listeners.network));
    if (given.recoverAccess === true) adapters.push(startAccessRecovery(gateway, parts));
    return {
      stop: async () => {
        // Stop in steps, so that the node's last responses reach the gateway's in-process clients first, and
        // the adapters can then send them on.
        await nextTick();
        gateway.close();
        await nextTick();
        for (const adapter of adapters) await adapter.stop();
      },
    };
  });
}
