// Starts three nodes with TLS in this process, each with a problem: the certificate of n1 expires in 10 days, the
// disk of n2 is nearly full, and the disk of n3 is slow.

import { join } from 'node:path';
import type { Disk } from '../../src/base/env.js';
import { issueCertificates } from '../../src/cli/certificates/issue.js';
import { ensureLocalCertificates } from '../../src/cli/certificates/local.js';
import type { LocalCertificates } from '../../src/local/local-cluster.js';
import { NodeHttpClient } from '../../src/cli/doctor/node-http.js';
import { checkTls } from '../../src/client/arguments.js';
import type { KvorumClient } from '../../src/client/index.js';
import { CredentialSource, readCredentials } from '../../src/client/links/tls-credentials.js';
import { parseClusterConfig, startServer } from '../../src/embedded/index.js';
import { freePorts } from '../ports.js';
import { aWhile, waitTimeoutMs } from '../waiting.js';
import { agreedStatus, connectTo, onCleanup, temporaryDirectory } from './processes.js';

export interface UnhealthyCluster {
  readonly directory: string;
  readonly endpoints: readonly string[];
  readonly tls: LocalCertificates['client'];
  readonly credentials: CredentialSource;
  readonly environment: Readonly<Record<string, string>>;
  readonly client: KvorumClient;
  /** The body of a successful HTTP response. */
  get(address: string, path: string): Promise<string>;
  stop(nodeId: string): Promise<void>;
}

/** A view of `target` in which some members are replaced. */
function overriding<T extends object>(target: T, members: Partial<T>): T {
  return new Proxy(target, {
    get: (_target, name) => {
      const value: unknown = Reflect.get(name in members ? members : target, name);
      return typeof value === 'function' ? (value.bind(target) as unknown) : value;
    },
  });
}

function slowDisk(disk: Disk): Disk {
  const slow = (file: ReturnType<Disk['openSync']>): typeof file =>
    overriding(file, { sync: (done) => file.sync((error) => void aWhile(150).then(() => done(error))) });
  return overriding(disk, {
    openSync: (path, options) => slow(disk.openSync(path, options)),
    createZeroed: (path, bytes, done) =>
      disk.createZeroed(path, bytes, (error, file) => done(error, file && slow(file))),
  });
}

function fullDisk(disk: Disk): Disk {
  return overriding(disk, { freeBytes: (done) => disk.freeBytes((error) => done(error, 500e6)) });
}

/** `settings` are further fields of the cluster file. */
export async function startUnhealthyCluster(settings: Record<string, unknown> = {}): Promise<UnhealthyCluster> {
  const directory = temporaryDirectory();
  const folder = join(directory, 'certs');
  const members = (await freePorts(3)).map((port, index) => ({
    id: `n${index + 1}`,
    address: `127.0.0.1:${port}`,
  }));
  const { config, client: tls, environment } = ensureLocalCertificates(directory, ['n2', 'n3']);
  issueCertificates(folder, { kind: 'node', names: ['n1'], hosts: [], cluster: undefined, days: 10 }, Date.now());
  const small = { wal: { segmentBytes: 1_048_576 }, limits: { slowRequestMs: 100 } };
  const file = { ...config, tls: { folder, clients: 'none' }, members, ...small, ...settings };
  const disks = [(disk: Disk): Disk => disk, fullDisk, slowDisk];
  const servers = await Promise.all(
    disks.map(async (wrapDisk, index) => {
      const nodeId = `n${index + 1}`;
      const cluster = parseClusterConfig(file, 'the test');
      const dataDirectory = join(directory, nodeId);
      const server = await startServer({ nodeId, cluster, dataDirectory, wrapDisk, logLevel: 'silent' });
      onCleanup(() => server.stop());
      return server;
    }),
  );
  const endpoints = members.map(({ address }) => address);
  const client = await connectTo(endpoints, tls);
  await client.put('first', '');
  await agreedStatus(client);
  const credentials = new CredentialSource(await readCredentials(checkTls(tls)), undefined);
  return {
    get: async (address, path) => {
      const http = new NodeHttpClient(address, { credentials, token: undefined, timeoutMs: waitTimeoutMs });
      return (await http.get(path).finally(() => http.close())).body;
    },
    credentials,
    directory,
    endpoints,
    tls,
    client,
    environment: { ...environment, KVORUM_ENDPOINTS: endpoints.join() },
    stop: async (nodeId) => servers[members.findIndex(({ id }) => id === nodeId)]?.stop(),
  };
}
