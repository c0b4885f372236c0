// The other systems of `npm run bench:run -- kit`: pg-boss and DBOS on one PostgreSQL, and BullMQ on one Redis.
// The servers listen on loopback and sync before each response. The packages are installed on first use.

import { execFileSync } from 'node:child_process';
import { chownSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import { findFreePorts } from '../src/local/local-cluster.js';
import { onCleanup, temporaryDirectory } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';
import { countdown, inFlight, payload, repeat, type KitLoad } from './kit-loads.js';
import { load, programOf, start } from './node-clients.js';

const packages = ['pg-boss@10.4.2', '@dbos-inc/dbos-sdk@5.3.0', 'bullmq@6.9.0', 'ioredis@5'];
const loadPeer = <T>(name: string): Promise<T> => load<T>(name, join(tmpdir(), 'kvorum-queue-peers'), packages);
const poolSize = 20;

interface Postgres {
  readonly url: string;
  readonly processes: () => NodeProcess[];
}

/** Debian keeps the server's programs off PATH. */
function postgresProgram(name: string): string {
  const root = '/usr/lib/postgresql';
  if (process.env['POSTGRES_BIN'] !== undefined || !existsSync(root)) return programOf(name, 'POSTGRES_BIN');
  return join(root, String(Math.max(...readdirSync(root).map(Number))), 'bin', name);
}

export async function startPostgres(): Promise<Postgres> {
  const directory = temporaryDirectory();
  // PostgreSQL refuses to run as root.
  const user = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : undefined;
  if (user !== undefined) chownSync(directory, user.uid, user.gid);
  const options = { cwd: directory, ...user };
  execFileSync(postgresProgram('initdb'), ['-D', 'data', '-U', 'bench', '-A', 'trust', '--no-sync'], options);
  const [port] = await findFreePorts(1);
  const address = ['-h', '127.0.0.1', '-p', `${port}`];
  const { pid = 0 } = start(postgresProgram('postgres'), ['-D', 'data', ...address, '-k', ''], options);
  await until(() => execFileSync(postgresProgram('pg_isready'), address), 'PostgreSQL to listen');
  const children = (): string[] => {
    const path = `/proc/${pid}/task/${pid}/children`;
    return existsSync(path) ? readFileSync(path, 'utf8').split(' ').filter(Boolean) : [];
  };
  return {
    url: `postgresql://bench@127.0.0.1:${port}/postgres`,
    processes: () => [`${pid}`, ...children()].map((id) => ({ id, pid: Number(id) })),
  };
}

/** Single jobs. It calls `fetch` and `complete` itself, because `work` would sleep between polls. */
export async function pgBossLoad({ url, processes }: Postgres): Promise<KitLoad> {
  const { default: PgBoss } = await loadPeer<{ default: new (options: object) => Boss }>('pg-boss');
  const boss = new PgBoss({ connectionString: url, max: poolSize });
  await boss.start();
  onCleanup(() => boss.stop({ graceful: false }));
  let [queues, queue] = [0, ''];
  return {
    name: 'pg-boss job',
    processes,
    prepare: () => boss.createQueue((queue = `bench${queues++}`)),
    async run(count) {
      await repeat(count, () => boss.send(queue, payload));
      await repeat(count, async () => {
        let [job] = await boss.fetch(queue);
        while (job === undefined) [job] = await boss.fetch(queue);
        await boss.complete(queue, job.id);
      });
    },
  };
}

/** Workflows of three steps that run directly in this process, which is cheaper than a DBOS queue. */
export async function dbosLoad({ url, processes }: Postgres): Promise<KitLoad> {
  const { DBOS } = await loadPeer<{ DBOS: Dbos }>('@dbos-inc/dbos-sdk');
  const steps = async (): Promise<void> => {
    for (const name of 'abc') await DBOS.runStep(() => Promise.resolve(1), { name });
  };
  const saga = DBOS.registerWorkflow(steps, { name: 'saga' });
  DBOS.setConfig({
    name: 'bench',
    systemDatabaseUrl: url,
    systemDatabasePoolSize: poolSize,
    logLevel: 'error',
  });
  await DBOS.launch();
  onCleanup(() => DBOS.shutdown());
  return { name: 'DBOS saga', processes, run: (count) => repeat(count, () => saga(payload)) };
}

export async function startRedis(): Promise<{ port: number; pid: number }> {
  const [port = 0] = await findFreePorts(1);
  const address = ['--bind', '127.0.0.1', '--port', `${port}`, '--dir', temporaryDirectory()];
  const durability = ['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''];
  const { pid = 0 } = start(programOf('redis-server', 'REDIS_BIN'), [...address, ...durability]);
  const ping = ['-h', '127.0.0.1', '-p', `${port}`, 'ping'];
  await until(() => execFileSync(programOf('redis-cli', 'REDIS_BIN'), ping, { stdio: 'pipe' }), 'Redis to listen');
  return { port, pid };
}

export async function loadBullMq(): Promise<BullMq> {
  await loadPeer('ioredis');
  return loadPeer<BullMq>('bullmq');
}

export async function bullMqLoad(): Promise<KitLoad> {
  const { port, pid } = await startRedis();
  const { Queue, Worker } = await loadBullMq();
  const connection = { host: '127.0.0.1', port };
  let queues = 0;
  return {
    name: 'BullMQ job',
    processes: () => [{ id: 'redis', pid }],
    async run(count) {
      const name = `bench${queues++}`;
      const queue = new Queue(name, { connection });
      await repeat(count, () => queue.add('job', payload));
      const { tick, done } = countdown(count);
      const worker = new Worker(name, () => Promise.resolve(), { connection, concurrency: inFlight });
      worker.on('completed', tick);
      await done;
      await Promise.all([worker.close(), queue.close()]);
    },
  };
}

interface Boss {
  start(): Promise<unknown>;
  stop(options: object): Promise<void>;
  createQueue(name: string): Promise<void>;
  send(queue: string, data: object): Promise<unknown>;
  fetch(queue: string): Promise<{ id: string }[]>;
  complete(queue: string, id: string): Promise<void>;
}

interface Dbos {
  setConfig(config: object): void;
  launch(): Promise<void>;
  shutdown(): Promise<void>;
  registerWorkflow(fn: () => Promise<void>, config: object): (input: object) => Promise<void>;
  runStep(fn: () => Promise<number>, config: object): Promise<number>;
}

interface BullMq {
  Queue: new (
    name: string,
    options: object,
  ) => {
    add(name: string, data: object): Promise<unknown>;
    pause(): Promise<void>;
    resume(): Promise<void>;
    getCompletedCount(): Promise<number>;
    close(): Promise<void>;
  };
  Worker: new (
    name: string,
    handler: (job: { data: unknown }) => Promise<void>,
    options: object,
  ) => {
    on(event: 'completed', listener: () => void): void;
    waitUntilReady(): Promise<unknown>;
    close(): Promise<void>;
  };
}
