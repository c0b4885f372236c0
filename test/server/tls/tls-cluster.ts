// Starts three embedded nodes with certificates, and opens raw TLS connections to them.

import { mkdtempSync, mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, type TLSSocket } from 'node:tls';
import { parseClusterConfig, type ClusterConfig } from '../../../src/server/config/cluster-file.js';
import { startServer, type RunningServer } from '../../../src/embedded/index.js';
import { issued, type TestCa, type TestLeaf } from '../../certificates/helpers.js';
import { freePorts } from '../../ports.js';
import { upgradeRequest } from '../../transport/harness.js';
import { until } from '../../waiting.js';

export const ids = ['n1', 'n2', 'n3'] as const;
export const closers: (() => unknown)[] = [];

export interface TlsCluster {
  readonly folder: string;
  readonly servers: readonly RunningServer[];
  readonly ports: readonly number[];
  readonly healthPort: number;
  readonly config: ClusterConfig;
  /** Writes the file atomically. */
  write(name: string, text: string): void;
  give(id: string, leaf: TestLeaf): void;
}

/** `isSecure` enables TLS from the first start. The certificate files and `config` exist either way. */
export async function startCluster(ca: TestCa, isSecure = true, settings = {}): Promise<TlsCluster> {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-tls-'));
  closers.push(() => rmSync(directory, { recursive: true, force: true }));
  const certs = join(directory, 'certs');
  mkdirSync(certs);
  const write = (name: string, text: string): void => {
    writeFileSync(join(certs, `${name}.new`), text);
    renameSync(join(certs, `${name}.new`), join(certs, name));
  };
  const give = (id: string, { cert, key }: TestLeaf): void => {
    write(`node-${id}.key`, key);
    write(`node-${id}.crt`, cert);
  };
  write('ca.crt', ca.pem);
  for (const id of ids) give(id, issued(ca, `node/${id}`));
  const [healthPort = 0, ...ports] = await freePorts(4);
  const members = ids.map((id, i) => ({ id, address: `127.0.0.1:${ports[i]}` }));
  const cluster = parseClusterConfig({ name: 'shop', tls: { folder: certs }, members, ...settings }, 'test');
  const first = isSecure ? cluster : parseClusterConfig({ members }, 'test');
  const servers: RunningServer[] = [];
  for (const nodeId of ids) {
    const health = nodeId === 'n1' ? { health: `127.0.0.1:${healthPort}` } : {};
    const dataDirectory = join(directory, nodeId);
    servers.push(await startServer({ nodeId, cluster: first, dataDirectory, logLevel: 'silent', ...health }));
  }
  closers.push(() => Promise.all(servers.map((server) => server.stop())));
  await until(() => servers.every((server) => server.status().leaderId !== undefined), 'a leader');
  return { folder: directory, servers, ports, healthPort, config: cluster, write, give };
}

interface Guest {
  readonly socket: TLSSocket;
  text: string;
  isClosed: boolean;
}

export function connectAs(leaf: TestLeaf, port: number): Guest {
  const socket = connect({ port, host: '127.0.0.1', ...leaf, checkServerIdentity: () => undefined });
  const guest: Guest = { socket, text: '', isClosed: false };
  closers.push(() => socket.destroy());
  socket.on('data', (data) => (guest.text += data.toString('latin1')));
  socket.on('error', () => undefined);
  socket.on('close', () => (guest.isClosed = true));
  socket.write(upgradeRequest('/client'));
  return guest;
}
