// Three ZooKeeper servers for `npm run bench:run -- peers`, driven through node-zookeeper-client. They run with
// ZooKeeper's defaults, under which a server syncs its transaction log before it acknowledges a proposal.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import type { LoadClient } from '../src/cli/bench/load.js';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import { onCleanup, temporaryDirectory } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';
import { load, programOf, startMember } from './node-clients.js';
import { connectionCount, loadedFromHere, type System } from './systems.js';

/** Debian's jar names its dependencies in its manifest. */
const debianJar = '/usr/share/java/zookeeper.jar';
const serverIds = [1, 2, 3];
const clientPortOf = (serverId: number): number => 12_180 + serverId;
/** The default heap of ZooKeeper's start script. */
const heapFlag = '-Xmx1000m';
const sessionTimeoutMs = 30_000;

type Callback = (error: { readonly name: string } | null, result?: unknown) => void;

interface ZooKeeperClient {
  connect(): void;
  close(): void;
  create(path: string, data: Buffer, done: Callback): void;
  setData(path: string, data: Buffer, done: Callback): void;
  getData(path: string, done: Callback): void;
}

interface ZooKeeperModule {
  readonly default: { createClient(address: string, options: object): ZooKeeperClient };
}

/** The clients connect to the leader, as kvorum's do. Gets are served without a quorum, so they may be stale. */
export async function startZooKeeper(): Promise<System> {
  const processes = startServers();
  const { default: library } = await load<ZooKeeperModule>('node-zookeeper-client');
  const { port, version } = await until(findLeader, 'a leader of ZooKeeper');
  const createdPaths = new Set<string>();
  const connections = Array.from({ length: connectionCount }, () => {
    const client = library.createClient(`127.0.0.1:${port}`, { sessionTimeout: sessionTimeoutMs });
    client.connect();
    onCleanup(() => client.close());
    return toLoadClient(client, createdPaths);
  });
  return { name: 'ZooKeeper', version, mayReadStale: true, open: loadedFromHere(connections, processes) };
}

function startServers(): NodeProcess[] {
  const java = programOf('java', 'JAVA_BIN');
  const classPath = process.env['ZOOKEEPER_CLASSPATH'] ?? debianJar;
  if (classPath === debianJar && !existsSync(debianJar)) {
    throw new Error(`${debianJar} not found: install libzookeeper-java, or set ZOOKEEPER_CLASSPATH`);
  }
  const directory = temporaryDirectory();
  const members = serverIds.map((id) => `server.${id}=127.0.0.1:${12_880 + id}:${13_880 + id}`);
  return serverIds.map((id) => {
    const dataDirectory = join(directory, `n${id}`);
    mkdirSync(dataDirectory);
    writeFileSync(join(dataDirectory, 'myid'), `${id}\n`);
    const settings = [
      `dataDir=${dataDirectory}`,
      'clientPortAddress=127.0.0.1',
      `clientPort=${clientPortOf(id)}`,
      'tickTime=2000',
      'initLimit=10',
      'syncLimit=5',
      'admin.enableServer=false',
    ];
    const configFile = join(directory, `n${id}.cfg`);
    writeFileSync(configFile, `${[...settings, ...members].join('\n')}\n`);
    const mainClass = 'org.apache.zookeeper.server.quorum.QuorumPeerMain';
    return startMember(`n${id}`, java, [heapFlag, '-cp', classPath, mainClass, configFile]);
  });
}

/** Resolves with `undefined` until one server leads and the other two follow it. */
async function findLeader(): Promise<{ port: number; version: string } | undefined> {
  const ports = serverIds.map(clientPortOf);
  const reports = await Promise.all(ports.map(readServerReport));
  const leaderIndex = reports.findIndex((report) => report.includes('Mode: leader'));
  const port = ports[leaderIndex];
  if (port === undefined || !reports.every((report) => report.includes('Mode: '))) return undefined;
  return { port, version: /\d+\.\d+\.\d+/.exec(reports[leaderIndex] ?? '')?.[0] ?? 'unknown' };
}

function readServerReport(port: number): Promise<string> {
  const socket = connect(port, '127.0.0.1');
  socket.write('srvr');
  return text(socket);
}

/**
 * ZooKeeper has no request that creates or replaces a node. Remembering which nodes exist makes each put one
 * request. Only the fill creates nodes, and it writes each key once.
 */
function toLoadClient(client: ZooKeeperClient, createdPaths: Set<string>): LoadClient {
  const create = promisify(client.create.bind(client));
  const setData = promisify(client.setData.bind(client));
  const getData = promisify(client.getData.bind(client));
  const pathOf = (key: string): string => `/${key.replaceAll('/', '.')}`;
  return {
    put(key, value) {
      const path = pathOf(key);
      if (createdPaths.has(path)) return setData(path, Buffer.from(value));
      createdPaths.add(path);
      return create(path, Buffer.from(value));
    },
    get: (key) => getData(pathOf(key)),
  };
}
