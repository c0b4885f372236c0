// The other systems of `npm run bench:run -- kit`: pg-boss and DBOS on one PostgreSQL, and BullMQ on one Redis.
// The servers listen on loopback and sync before each response. The packages are installed on first use.

import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { chownSync, existsSync, readdirSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import { findFreePorts } from '../src/local/local-cluster.js';
import { onCleanup, temporaryDirectory } from '../test/e2e/processes.js';
import { until } from '../test/waiting.js';
import { countdown, inFlight, payload, repeat, type KitLoad } from './kit-loads.js';
import { load, programOf, start } from './node-clients.js';

const packages = ['pg-boss@12.40.0', '@dbos-inc/dbos-sdk@5.3.0', 'pg@8', 'bullmq@6.9.0', 'ioredis@5'];
/** Other versions get another directory, because an installed package is not installed again. */
const peersDirectory = join(tmpdir(), `kvorum-queue-peers-${hash('sha256', packages.join()).slice(0, 8)}`);
const loadPeer = <T>(name: string): Promise<T> => load<T>(name, peersDirectory, packages);
const poolSize = 20;

interface Postgres {
  readonly port: number;
  readonly pid: number;
}

/** A queue's tables change all the time, so they are vacuumed often. JIT compilation only delays such short queries. */
const postgresSettings = ['--shared_buffers=512MB', '--autovacuum_naptime=2', '--jit=off', '--max_connections=200'];

export const postgresUrl = (port: number): string => `postgresql://bench@127.0.0.1:${port}/postgres`;

export const loadPgBoss = async (): Promise<BossClass> => (await loadPeer<{ PgBoss: BossClass }>('pg-boss')).PgBoss;
export const loadDbos = async (): Promise<Dbos> => (await loadPeer<{ DBOS: Dbos }>('@dbos-inc/dbos-sdk')).DBOS;
export const loadPgPool = async (): Promise<PoolClass> =>
  (await loadPeer<{ default: { Pool: PoolClass } }>('pg')).default.Pool;

/** PostgreSQL serves each connection in a child process. */
export function withChildren(pid: number): NodeProcess[] {
  const path = `/proc/${pid}/task/${pid}/children`;
  const children = existsSync(path) ? readFileSync(path, 'utf8').split(' ').filter(Boolean) : [];
  return [`${pid}`, ...children].map((id) => ({ id, pid: Number(id) }));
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
  execFileSync(
    postgresProgram('initdb'),
    ['-D', 'data', '-U', 'bench', '-A', 'trust', '--locale=C', '-E', 'UTF8', '--no-sync'],
    options,
  );
  const [port = 0] = await findFreePorts(1);
  const address = ['-h', '127.0.0.1', '-p', `${port}`];
  const { pid = 0 } = start(
    postgresProgram('postgres'),
    ['-D', 'data', ...address, '-k', '', ...postgresSettings],
    options,
  );
  await until(() => execFileSync(postgresProgram('pg_isready'), address), 'PostgreSQL to listen');
  return { port, pid };
}

/** Single jobs. It calls `fetch` and `complete` itself, because `work` would sleep between polls. */
export async function pgBossLoad({ port, pid }: Postgres): Promise<KitLoad> {
  const PgBoss = await loadPgBoss();
  const boss = new PgBoss({ connectionString: postgresUrl(port), max: poolSize });
  await boss.start();
  onCleanup(() => boss.stop({ graceful: false }));
  let [queues, queue] = [0, ''];
  return {
    name: 'pg-boss job',
    processes: () => withChildren(pid),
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
export async function dbosLoad({ port, pid }: Postgres): Promise<KitLoad> {
  const DBOS = await loadDbos();
  const steps = async (): Promise<void> => {
    for (const name of 'abc') await DBOS.runStep(() => Promise.resolve(1), { name });
  };
  const saga = DBOS.registerWorkflow(steps, { name: 'saga' });
  DBOS.setConfig({
    name: 'bench',
    systemDatabaseUrl: postgresUrl(port),
    systemDatabasePoolSize: poolSize,
    logLevel: 'error',
  });
  await DBOS.launch();
  onCleanup(() => DBOS.shutdown());
  return { name: 'DBOS saga', processes: () => withChildren(pid), run: (count) => repeat(count, () => saga(payload)) };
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

type BossClass = new (options: object) => Boss;
type PoolClass = new (options: object) => { query(sql: string): Promise<{ rows: Record<string, unknown>[] }> };

export interface Boss {
  start(): Promise<Boss>;
  stop(options: object): Promise<void>;
  createQueue(name: string, options?: object): Promise<void>;
  work(queue: string, options: object, handler: (jobs: { data: unknown }[]) => Promise<void>): Promise<string>;
  offWork(queue: string): Promise<void>;
  notifyWorker(id: string): void;
  send(queue: string, data: object): Promise<unknown>;
  fetch(queue: string): Promise<{ id: string }[]>;
  complete(queue: string, id: string): Promise<void>;
}

type Workflow = (input: object) => Promise<void>;

interface Dbos {
  setConfig(config: object): void;
  launch(): Promise<void>;
  shutdown(): Promise<void>;
  registerWorkflow(fn: Workflow, config: object): Workflow;
  registerQueue(name: string, options: object): Promise<unknown>;
  startWorkflow(workflow: Workflow, options: object): (input: object) => Promise<unknown>;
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
