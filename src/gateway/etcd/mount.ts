// Mounts the etcd API on a node's port. The API's code is loaded with the first request for it, so that a node
// without etcd clients starts no slower.

import { etcdDefaults } from '../../server/config/etcd.js';
import type { NodeParts } from '../../server/server.js';
import type { Backend } from '../backend.js';
import { lazyImport } from '../lazy-import.js';
import type { EtcdSettings } from './context.js';
import type { GrpcServer } from './grpc/server.js';
import type { JsonGateway } from './json/gateway.js';

interface EtcdServers {
  readonly grpc: GrpcServer;
  readonly json: JsonGateway;
  beginDrain(): void;
  stop(): Promise<void>;
}

const jsonPrefixes = ['/v3', '/v3beta', '/v3alpha', '/version'];
const openingPollMs = 20;

export function mountEtcdApi(backend: Backend, parts: NodeParts): { beginDrain(): void; stop(): Promise<void> } {
  const { network } = parts.listeners;
  let loading: Promise<EtcdServers> | undefined;
  let servers: EtcdServers | undefined;
  let opening: Promise<void> | undefined;
  let isDraining = false;
  const loadOnce = lazyImport(async () => {
    servers = await loadEtcdServers(backend, parts);
    if (isDraining) servers.beginDrain();
    return servers;
  });
  const loaded = (): Promise<EtcdServers> => (loading = loadOnce());
  if (parts.options.cluster.etcd?.enabled !== false) {
    for (const prefix of jsonPrefixes) network.mount(prefix, async (request) => (await loaded()).json.handle(request));
    network.serveHttp2((connection) => {
      Promise.all([loaded(), (opening ??= waitUntilOpened(parts))])
        .then(([{ grpc }]) => grpc.accept(connection))
        .catch((error: unknown) => {
          parts.report({ kind: 'httpRequestFailed', path: 'gRPC', error: String(error) });
          connection.drop();
        });
    });
  }
  return {
    beginDrain: () => {
      isDraining = true;
      servers?.beginDrain();
    },
    // A failure to load has been reported with the request that caused it.
    stop: async () => (await loading?.catch(() => undefined))?.stop(),
  };
}

/**
 * gRPC clients send calls to a node as soon as it completes the HTTP/2 handshake. While a restarted node opens a large
 * store those calls would time out, so the handshake waits, and the clients keep using the other nodes.
 */
async function waitUntilOpened({ node, env }: NodeParts): Promise<void> {
  while (node.isOpening) await new Promise<void>((resolve) => env.timers.set(openingPollMs, resolve));
}

async function loadEtcdServers(backend: Backend, { options, report }: NodeParts): Promise<EtcdServers> {
  const [{ createEtcdServer }, { GrpcServer }, { JsonGateway }] = await Promise.all([
    import('./services.js'),
    import('./grpc/server.js'),
    import('./json/gateway.js'),
  ]);
  const { etcd, node, tls } = options.cluster;
  const { bufferedBytesMax } = node.limits;
  const settings: EtcdSettings = {
    txnOpsMax: etcd?.txnOpsMax ?? etcdDefaults.txnOpsMax,
    progressMs: etcd?.progressMs ?? etcdDefaults.progressMs,
    electionTimeoutMs: node.raft.electionTimeoutMsMax,
    bufferedBytesMax,
    isSecure: tls !== undefined,
  };
  const server = createEtcdServer(backend, settings, (path, error) =>
    report({ kind: 'httpRequestFailed', path, error: String(error) }),
  );
  const grpc = new GrpcServer({
    server,
    clock: backend.env.clock,
    classifyClient: (principal) => backend.classifyClient(principal),
  });
  const beginDrain = (): void => {
    grpc.close();
    server.beginDrain();
  };
  const stop = async (): Promise<void> => {
    server.close();
    // The streams write their status before the connections begin to close.
    await new Promise((resolve) => setImmediate(resolve));
    grpc.close();
  };
  return { grpc, json: new JsonGateway(server, backend), beginDrain, stop };
}
