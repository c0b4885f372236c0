// Mounts the etcd API on a node's port. The API's code is loaded with the first request for it, so that a node
// without etcd clients starts no slower.

import { resolveEtcdAddress } from '../../server/cluster/etcd-addresses.js';
import { etcdDefaults } from '../../server/config/etcd.js';
import { EtcdMetrics } from '../../server/observability/etcd-metrics.js';
import type { NodeParts } from '../../server/server.js';
import type { Member } from '../../wire/clients/responses.js';
import type { Backend } from '../backend.js';
import { lazyImport } from '../lazy-import.js';
import type { EtcdSettings } from './context.js';
import type { GrpcServer } from './grpc/server.js';
import { toEtcdMemberId } from './ids.js';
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
  const metrics = createEtcdMetrics(parts);
  let loading: Promise<EtcdServers> | undefined;
  let servers: EtcdServers | undefined;
  let opening: Promise<void> | undefined;
  let isDraining = false;
  const loadOnce = lazyImport(async () => {
    servers = await loadEtcdServers(backend, parts, metrics);
    if (isDraining) servers.beginDrain();
    return servers;
  });
  const loaded = (): Promise<EtcdServers> => (loading = loadOnce());
  if (parts.options.cluster.etcd?.enabled !== false) {
    for (const prefix of jsonPrefixes) network.mount(prefix, async (request) => (await loaded()).json.handle(request));
    network.serveHttp2((connection) => {
      Promise.all([loaded(), (opening ??= waitUntilOpened(parts, () => isDraining))])
        .then(([{ grpc }]) => (parts.node.isOpening ? connection.drop() : grpc.accept(connection)))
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
    stop: async () => {
      metrics?.stop();
      // A failure to load has been reported with the request that caused it.
      await (await loading?.catch(() => undefined))?.stop();
    },
  };
}

function createEtcdMetrics({ node, env, metrics, options }: NodeParts): EtcdMetrics | undefined {
  if (options.cluster.etcd?.metrics !== true) return undefined;
  return new EtcdMetrics(
    metrics,
    env.timers,
    (nodeId) => node.bootstrap && toEtcdMemberId(node.bootstrap.clusterId, nodeId).toString(16),
  );
}

function findClientAddress(backend: Backend, { node, options }: NodeParts, member: Member): string | undefined {
  const ownId = backend.cluster()?.nodeId;
  const own = backend.members().find(({ nodeId }) => nodeId === ownId) ?? member;
  const findEndpoint = node.findEtcdEndpoint.bind(node);
  return resolveEtcdAddress({ config: options.cluster.etcd, own, findEndpoint }, member);
}

/**
 * gRPC clients send calls to a node as soon as it completes the HTTP/2 handshake. While a restarted node opens a large
 * store those calls would time out, so the handshake waits, and the clients keep using the other nodes. A stop ends
 * the wait, because it would otherwise wait for these connections.
 */
async function waitUntilOpened({ node, env }: NodeParts, isDraining: () => boolean): Promise<void> {
  while (node.isOpening && !isDraining()) await new Promise<void>((resolve) => env.timers.set(openingPollMs, resolve));
}

async function loadEtcdServers(
  backend: Backend,
  parts: NodeParts,
  metrics: EtcdMetrics | undefined,
): Promise<EtcdServers> {
  const { options, report } = parts;
  const [{ createEtcdServer }, { GrpcServer }, { JsonGateway }, { withCallMetrics }] = await Promise.all([
    import('./services.js'),
    import('./grpc/server.js'),
    import('./json/gateway.js'),
    import('./call-metrics.js'),
  ]);
  const { etcd, node, tls } = options.cluster;
  const { bufferedBytesMax } = node.limits;
  const settings: EtcdSettings = {
    txnOpsMax: etcd?.txnOpsMax ?? etcdDefaults.txnOpsMax,
    progressMs: etcd?.progressMs ?? etcdDefaults.progressMs,
    electionTimeoutMs: node.raft.electionTimeoutMsMax,
    bufferedBytesMax,
    isSecure: tls !== undefined,
    findClientAddress: (member) => findClientAddress(backend, parts, member),
  };
  const server = createEtcdServer(backend, settings, (path, error) =>
    report({ kind: 'httpRequestFailed', path, error: String(error) }),
  );
  const measured = metrics === undefined ? server : withCallMetrics(server, metrics, backend.env.clock);
  const grpc = new GrpcServer({
    server: measured,
    report,
    clock: backend.env.clock,
    classifyClient: (principal) => backend.classifyClient(principal),
  });
  const beginDrain = (): void => {
    // The listener waits for the connections to close.
    void grpc.drain();
    server.beginDrain();
  };
  const stop = async (): Promise<void> => {
    server.close();
    // The streams write their status before the connections begin to close.
    await new Promise((resolve) => setImmediate(resolve));
    grpc.close();
  };
  return { grpc, json: new JsonGateway(measured, backend, etcd?.jsonHeartbeat), beginDrain, stop };
}
