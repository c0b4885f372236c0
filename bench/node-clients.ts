// Systems for `npm run bench:run -- peers`, each driven from this process through its usual Node client, as
// kvorum is. The clients are installed into a separate directory on first use.

import { execFileSync, spawn, type ChildProcess, type SpawnOptions } from 'node:child_process';
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { LoadClient } from '../src/cli/bench/load.js';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import { onCleanup, temporaryDirectory } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';
import { connectionCount, loadedFromHere, startEtcdMembers, type System } from './systems.js';

const clientPackages = [
  'etcd3@1.1.2',
  'redis@6.4.0',
  '@nats-io/kv@3.4.0',
  '@nats-io/transport-node@3.5.0',
  'node-zookeeper-client@1.1.3',
];
const clientsDirectory = join(tmpdir(), 'kvorum-node-clients');

/** etcd through `etcd3`, the client of most Node services that use it. */
export async function startEtcdOfNode(): Promise<System> {
  const { version, processes } = await startEtcdMembers();
  const { Etcd3 } = await load<{ Etcd3: new (options: object) => Etcd3Client }>('etcd3');
  const hosts = [1, 2, 3].map((node) => `127.0.0.1:${node}2379`);
  const connections = Array.from({ length: connectionCount }, (): LoadClient => {
    const client = new Etcd3({ hosts });
    onCleanup(() => client.close());
    return {
      put: (key, value) => client.put(key).value(value).exec(),
      get: (key, { consistency }) =>
        consistency === undefined ? client.get(key).buffer() : client.get(key).serializable(true).buffer(),
    };
  });
  const name = 'etcd by etcd3';
  return { name, version, open: loadedFromHere(connections, processes) };
}

/** A single unreplicated process. It syncs before each response, like the other systems. */
export async function startRedis(): Promise<System> {
  const program = programOf('redis-server', 'REDIS_BIN');
  const flags = ['--port', '16379', '--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
  const server = startMember('redis', program, [...flags, '--dir', temporaryDirectory()]);
  const { createClient } = await load<{ createClient: (options: object) => RedisClient }>('redis');
  const connections = await Promise.all(
    Array.from({ length: connectionCount }, async (): Promise<LoadClient> => {
      const client = createClient({ url: 'redis://127.0.0.1:16379' });
      // The client retries by itself until the server listens.
      client.on('error', () => undefined);
      await client.connect();
      onCleanup(() => client.destroy());
      return { put: (key, value) => client.set(key, value), get: (key) => client.get(key) };
    }),
  );
  const open = loadedFromHere(connections, [server]);
  return { name: 'redis', version: versionOf(program), open };
}

/**
 * Three servers with three replicas of the bucket, each synced before responding. The clients connect to the
 * bucket's leader, as kvorum's do. Any replica may serve a get, so it may be stale.
 */
export async function startNats(): Promise<System> {
  const program = programOf('nats-server', 'NATS_BIN', downloadNats);
  const directory = temporaryDirectory();
  const routes = [1, 2, 3].map((node) => `nats://127.0.0.1:1624${node}`).join(', ');
  const processes = [1, 2, 3].map((node) => {
    const config = join(directory, `n${node}.conf`);
    writeFileSync(
      config,
      `server_name: n${node}
listen: 127.0.0.1:1422${node}
jetstream { store_dir: "${directory}/n${node}", sync_interval: always }
cluster { name: bench, listen: 127.0.0.1:1624${node}, routes: [${routes}] }
`,
    );
    return startMember(`n${node}`, program, ['--config', config]);
  });
  const { connect } = await load<{ connect: (options: object) => Promise<NatsConnection> }>('@nats-io/transport-node');
  const { Kvm } = await load<{ Kvm: new (connection: NatsConnection) => NatsBuckets }>('@nats-io/kv');
  const openBucket = async (serverName: string): Promise<NatsBucket> => {
    const servers = `127.0.0.1:1422${serverName.slice(1)}`;
    const connection = await connect({ servers, waitOnFirstConnect: true });
    onCleanup(() => connection.close());
    // The servers first have to find each other.
    return until(() => new Kvm(connection).create('bench', { replicas: 3, history: 1 }), 'a bucket of NATS');
  };
  const firstBucket = await openBucket('n1');
  const leader = await until(async () => (await firstBucket.status()).streamInfo.cluster?.leader, 'a leader of NATS');
  // NATS separates the parts of a key with dots.
  const keyOf = (key: string): string => key.replaceAll('/', '.');
  const connections: LoadClient[] = [];
  while (connections.length < connectionCount) {
    const bucket = await openBucket(leader);
    connections.push({ put: (key, value) => bucket.put(keyOf(key), value), get: (key) => bucket.get(keyOf(key)) });
  }
  const open = loadedFromHere(connections, processes);
  return { name: 'NATS KV', version: versionOf(program), mayReadStale: true, open };
}

/** Returns the directory of the downloaded server. */
function downloadNats(): string {
  const script = fileURLToPath(new URL('./download-nats.sh', import.meta.url));
  return execFileSync(script, { stdio: ['ignore', 'pipe', 'inherit'] })
    .toString()
    .trim();
}

interface Etcd3Client {
  put(key: string): { value(value: string): { exec(): Promise<unknown> } };
  get(key: string): Etcd3Read;
  close(): void;
}

interface Etcd3Read {
  serializable(isSerializable: boolean): Etcd3Read;
  buffer(): Promise<unknown>;
}

interface RedisClient {
  on(event: 'error', listener: () => void): void;
  connect(): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  destroy(): void;
}

interface NatsConnection {
  close(): Promise<void>;
}

interface NatsBuckets {
  create(name: string, options: object): Promise<NatsBucket>;
}

interface NatsBucket {
  put(key: string, value: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  status(): Promise<{ streamInfo: { cluster?: { leader?: string } } }>;
}

/** Imports a package from `directory`, after installing `packages` there if it is missing. */
export async function load<T>(name: string, directory = clientsDirectory, packages = clientPackages): Promise<T> {
  if (!existsSync(join(directory, 'node_modules', name))) {
    mkdirSync(directory, { recursive: true });
    const flags = ['install', '--silent', '--no-audit', '--no-fund', '--prefix', directory];
    execFileSync('npm', [...flags, ...packages], { stdio: 'inherit' });
  }
  const path = createRequire(join(directory, 'index.js')).resolve(name);
  return (await import(pathToFileURL(path).href)) as T;
}

/** Finds the program in the directory named by `variable`, or else in the one that `download` returns, or on PATH. */
export function programOf(name: string, variable: string, download?: () => string): string {
  const directory = process.env[variable] ?? download?.();
  const path = directory === undefined ? name : join(directory, name);
  try {
    execFileSync(path, ['--version'], { stdio: 'ignore' });
    return path;
  } catch (cause) {
    throw new Error(`${name} not found: install it, or set ${variable} to its directory`, { cause });
  }
}

function versionOf(program: string): string {
  const text = execFileSync(program, ['--version']).toString();
  return /\d+\.\d+\.\d+/.exec(text)?.[0] ?? text.trim();
}

/**
 * Starts a server in its own session, as `LocalCluster` does with kvorum's nodes. Linux shares the CPU between
 * sessions, so both systems are then scheduled alike.
 */
export function startMember(id: string, program: string, flags: readonly string[]): NodeProcess {
  return { id, pid: start(program, flags, { detached: true }).pid ?? 0 };
}

export function start(program: string, flags: readonly string[], options: SpawnOptions = {}): ChildProcess {
  const child = spawn(program, flags, { stdio: 'ignore', ...options });
  const ended = new Promise((resolve) => child.once('close', resolve));
  onCleanup(() => {
    child.kill();
    return ended;
  });
  return child;
}
