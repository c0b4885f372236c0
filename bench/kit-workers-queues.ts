// The queues that `kit-workers-client.ts` loads, each with its producer and its workers.

import { availableParallelism } from 'node:os';
import { connect } from '../src/client/index.js';
import { task, type Task } from '../src/kit/index.js';
import { until } from '../test/waiting.js';
import { loadBullMq, loadDbos, loadPgBoss, loadPgPool, postgresUrl, type Boss } from './kit-peers.js';

export interface Job {
  readonly n: number;
  readonly text: string;
}

interface QueueSetup {
  readonly port: number;
  readonly workers: number;
  readonly handle: (job: Job) => void;
}

interface JobQueue {
  start(job: Job): Promise<unknown>;
  countEnded(): Promise<number>;
  /** Returns the function that resumes the queue. */
  pause?(): Promise<() => Promise<void>>;
  /** Switches to settings that cost throughput, but pick up a single job sooner. */
  tuneForLatency?(): Promise<void>;
}

const slots = 64;
/** Each transactional loop of pg-boss is a connection and a server process, so their number follows the cores. */
const pgBossLoopsMin = Math.min(slots, 4 * availableParallelism());
const pgBossBatchLoopsMin = 2;
/** Connections stay open, so that the CPU time of their server processes is counted. */
const poolOptions = { idleTimeoutMillis: 0, connectionTimeoutMillis: 120_000 };

async function openKvorum({ port, workers, handle }: QueueSetup): Promise<JobQueue> {
  // The other queues validate nothing either.
  const input = { '~standard': { version: 1, vendor: 'bench', validate: (value: unknown) => ({ value }) } } as const;
  const open = async (): Promise<Task<unknown>> =>
    task(await connect({ endpoints: [`127.0.0.1:${port}`] }), 'jobs/', { input });
  const parallel = Math.ceil(slots / workers);
  for (let at = 0; at < workers; at++) (await open()).work((job) => handle(job as Job), { parallel });
  const jobs = await open();
  await until(async () => (await jobs.counts()).workers === workers, 'the workers to register');
  return {
    start: (job) => jobs.start(job),
    countEnded: async () => (await jobs.counts()).ended,
    pause: () => jobs.pause().then(() => () => jobs.resume()),
  };
}

async function openBullMq({ port, workers, handle }: QueueSetup): Promise<JobQueue> {
  const { Queue, Worker } = await loadBullMq();
  const connection = { host: '127.0.0.1', port };
  const options = { connection, concurrency: Math.ceil(slots / workers) };
  for (let at = 0; at < workers; at++)
    await new Worker('jobs', ({ data }) => Promise.resolve(handle(data as Job)), options).waitUntilReady();
  const jobs = new Queue('jobs', { connection, defaultJobOptions: { attempts: 5, removeOnComplete: { age: 86_400 } } });
  return {
    start: (job) => jobs.add('job', job),
    countEnded: () => jobs.getCompletedCount(),
    pause: () => jobs.pause().then(() => () => jobs.resume()),
  };
}

/**
 * Transactional workers. A batch commits or fails as a whole, so only batches of one give kvorum's guarantee. NOTIFY
 * serializes PostgreSQL's commits, so only the pick-up uses it. In the flow, the producer wakes the loops directly, which
 * spares pg-boss its polling interval of at least 500 ms.
 */
async function openPgBoss({ port, workers, handle }: QueueSetup, isBatched: boolean): Promise<JobQueue> {
  const PgBoss = await loadPgBoss();
  const loopCount = Math.max(workers, isBatched ? pgBossBatchLoopsMin : pgBossLoopsMin);
  const options = { batchSize: isBatched ? Math.ceil(slots / loopCount) : 1, transactional: true };
  const open = (max: number, useListenNotify: boolean): Promise<Boss> =>
    new PgBoss({ ...poolOptions, connectionString: postgresUrl(port), max, useListenNotify }).start();
  const producer = await open(10, false);
  await producer.createQueue('flow');
  await producer.createQueue('idle', { notify: true });
  const bosses: Boss[] = [];
  for (let at = 0; at < workers; at++) bosses.push(await open(Math.ceil(loopCount / workers) + 2, true));

  let queue = 'flow';
  let wakeFunctions: (() => void)[] = [];
  async function startLoops(): Promise<void> {
    wakeFunctions = [];
    for (let at = 0; at < loopCount; at++) {
      const boss = bosses[at % workers] as Boss;
      const id: string = await boss.work(queue, options, (jobs) => {
        for (const { data } of jobs) handle(data as Job);
        // A loop that finds jobs fetches again at once.
        wakeFunctions[at]?.();
        return Promise.resolve();
      });
      wakeFunctions.push(() => boss.notifyWorker(id));
      boss.notifyWorker(id);
    }
  }
  const stopLoops = (): Promise<unknown> => Promise.all(bosses.map((boss) => boss.offWork(queue)));
  await startLoops();
  return {
    async start(job) {
      await producer.send(queue, job);
      if (queue === 'flow') wakeFunctions[job.n % loopCount]?.();
    },
    countEnded: await countRows(port, "pgboss.job WHERE state = 'completed'"),
    pause: () => stopLoops().then(() => startLoops),
    async tuneForLatency() {
      await stopLoops();
      queue = 'idle';
      await startLoops();
    },
  };
}

/** Empty workflows from a queue that is polled every 10 ms, instead of every second. A process has only one worker. */
async function openDbos({ port, handle }: QueueSetup): Promise<JobQueue> {
  const [DBOS, Pool] = [await loadDbos(), await loadPgPool()];
  const workflow = DBOS.registerWorkflow((job) => Promise.resolve(handle(job as Job)), { name: 'job' });
  const systemDatabaseUrl = postgresUrl(port);
  const systemDatabasePool = new Pool({ ...poolOptions, connectionString: systemDatabaseUrl, max: 20 });
  DBOS.setConfig({ name: 'bench', systemDatabaseUrl, systemDatabasePool, runAdminServer: false, logLevel: 'error' });
  await DBOS.launch();
  await DBOS.registerQueue('jobs', { workerConcurrency: slots, minPollingIntervalMs: 10 });
  return {
    start: (job) => DBOS.startWorkflow(workflow, { queueName: 'jobs' })(job),
    countEnded: await countRows(port, "dbos.workflow_status WHERE status = 'SUCCESS'"),
  };
}

async function countRows(port: number, source: string): Promise<() => Promise<number>> {
  const Pool = await loadPgPool();
  const pool = new Pool({ ...poolOptions, connectionString: postgresUrl(port), max: 1 });
  return async () => Number((await pool.query(`SELECT count(*) FROM ${source}`)).rows[0]?.['count']);
}

/** The keys are the values of `--beside`. */
export const queueOpeners = {
  kvorum: openKvorum,
  bullmq: openBullMq,
  'pg-boss': (setup) => openPgBoss(setup, false),
  'pg-boss-batches': (setup) => openPgBoss(setup, true),
  dbos: openDbos,
} satisfies Record<string, (setup: QueueSetup) => Promise<JobQueue>>;

export type QueueSystem = keyof typeof queueOpeners;
