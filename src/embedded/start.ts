// Starts a node together with the HTTP and etcd APIs (protocol adapters) on its port, and the gateway that
// connects them to the node.

import { setImmediate as nextTick } from 'node:timers/promises';
import { parseInitialAccess, type InitialAccess } from '../client/access/initial.js';
import { startNode, type MountServices, type RunningServer, type ServerOptions } from '../server/server.js';
import { startAccessRecovery } from '../gateway/access-recovery.js';
import { mountAdapters } from '../gateway/adapters.js';
import type { DevExtension } from '../gateway/console/dev-link.js';
import { Gateway } from '../gateway/gateway.js';

/** The option of `startServer` for a cluster that starts closed. */
export interface InitialAccessOptions {
  /**
   * Enables access control with exactly these users and roles before the first request, if this start founds or
   * restores the cluster. A member of an existing cluster stops with `CONFIG` if access control was never on. Give every node the same. Founding takes at most 56 KiB
   * when encoded, about 250 users with a role and a token each.
   */
  readonly initialAccess?: InitialAccess | undefined;
}

/**
 * Starts one node and resolves once it listens; bootstrap and leader election continue in the background.
 * Rejects with `CONFIG` (unknown node id, port in use, too few file descriptors, an address in doubt), `IDENTITY`
 * (the data directory is in use, or a restored cluster has replaced this one) or `DISK` (it cannot be created or locked). Errors in the directory's contents are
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
export function startServer(given: ServerOptions & InitialAccessOptions): Promise<RunningServer> {
  return startWithAdapters(given);
}

/** `startServer`, with an extension for a node that `kvorum dev` runs. @internal */
export async function startWithAdapters(
  given: ServerOptions & InitialAccessOptions,
  dev?: DevExtension,
): Promise<RunningServer> {
  const accessChanges =
    given.initialAccess === undefined ? undefined : parseInitialAccess(given.initialAccess, Date.now());
  const mount: MountServices = (parts) => {
    const gateway = new Gateway({ node: parts.node, env: parts.env });
    const adapters = mountAdapters(gateway, parts, dev?.origin);
    if (dev !== undefined) adapters.push(dev.mount(gateway, parts.listeners.network));
    if (given.recoverAccess === true) adapters.push(startAccessRecovery(gateway, parts));
    return {
      beginDrain: () => {
        for (const adapter of adapters) adapter.beginDrain?.();
        gateway.endWatches();
      },
      stop: async () => {
        // Stop in steps, so that the node's last responses reach the gateway's in-process clients first, and
        // the adapters can then send them on.
        await nextTick();
        gateway.close();
        await nextTick();
        for (const adapter of adapters) await adapter.stop();
      },
    };
  };
  return await startNode(given, mount, accessChanges);
}
