// Nodes in this process that start closed, with the root user `admin` and a user `orders` for the prefix `orders/`.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { formatTokenHash, mintToken } from '../../src/certificates/tokens.js';
import { connect, type ConnectOptions, type KvorumClient } from '../../src/client/index.js';
import { parseClusterConfig, startServer, type InitialAccess, type RunningServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { waitTimeoutMs } from '../waiting.js';
import { onCleanup, temporaryDirectory } from './processes.js';

const minted = mintToken({ bytes: (length) => randomBytes(length) });
export const adminToken = minted.text;
export const adminTokenHash = formatTokenHash(minted);

export const initialAccess: InitialAccess = {
  roles: [{ name: 'orders', grants: [{ prefix: 'orders/', read: true, write: true }] }],
  users: [
    { name: 'admin', roles: ['root'], tokenHashes: [adminTokenHash] },
    { name: 'orders', roles: ['orders'] },
  ],
};

export interface Nodes {
  readonly directory: string;
  readonly endpoints: string[];
  /** Starts the node with this index. It has no initial access unless `options` say so. */
  start(index: number, options?: Partial<Parameters<typeof startServer>[0]>): Promise<RunningServer>;
  connect(options: ConnectOptions): Promise<KvorumClient>;
}

export async function planNodes(count: number, settings: object = {}): Promise<Nodes> {
  const directory = temporaryDirectory();
  const endpoints = (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
  const members = endpoints.map((address, index) => ({ id: `n${index + 1}`, address }));
  const cluster = parseClusterConfig({ members, ...settings }, 'the test');
  return {
    directory,
    endpoints,
    async start(index, options) {
      const nodeId = `n${index + 1}`;
      const dataDirectory = join(directory, nodeId);
      const server = await startServer({ nodeId, cluster, dataDirectory, logLevel: 'silent', ...options });
      onCleanup(() => server.stop());
      return server;
    },
    async connect(options) {
      const kv = await connect({ endpoints, timeoutMs: waitTimeoutMs, ...options });
      onCleanup(() => kv.close());
      return kv;
    },
  };
}
