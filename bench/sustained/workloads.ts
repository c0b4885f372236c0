// The workloads of `sustained`. Each keeps its live data constant, so whatever grows is a backlog.

import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { z } from 'zod';
import type { KvorumClient } from '../../src/client/index.js';
import type { kitLimits } from '../../src/kit/common/limits.js';
import type * as kitLibrary from '../../src/kit/index.js';

export interface Overwrites {
  readonly writers: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly putsPerWrite: number;
}

export interface RunningWorkload {
  readonly writers: number;
  /** Makes one unit of work, and returns how many operations that counts as. */
  step(writer: number): Promise<number>;
  /** The prefix that has a key for each finished operation until the kit deletes it. */
  readonly retainedPrefix?: string;
}

export interface Workload {
  readonly minutes: number;
  /** If true, the nodes' default retention of history applies. Otherwise the benchmark compacts it early. */
  readonly keepsDefaultHistory?: boolean;
  /** Set if etcd can run the workload too. */
  readonly overwrites?: Overwrites;
  start(
    clients: readonly KvorumClient[],
    build: string,
    shape: Partial<Overwrites>,
    address: string,
  ): Promise<RunningWorkload>;
}

/** The retention of the kit's records and of the compacted history, so that minutes stand for hours. */
export const shortRetentionMs = 5_000;

const batches: Overwrites = { writers: 8, keys: 20_000, valueBytes: 32, putsPerWrite: 100 };
const keyOf = (prefix: string, index: number): string => prefix + String(index).padStart(10, '0');
const clientOf = (clients: readonly KvorumClient[], writer = 0): KvorumClient =>
  clients[writer % clients.length] as KvorumClient;

function overwriting(overwrites: Overwrites): Pick<Workload, 'overwrites' | 'start'> {
  const start: Workload['start'] = (clients, _build, shape) => {
    const { writers, keys, valueBytes, putsPerWrite } = { ...overwrites, ...shape };
    const value = Buffer.alloc(valueBytes, 'v');
    let next = 0;
    const nextKey = (): string => keyOf('key/', next++ % keys);
    const step = async (writer: number): Promise<number> => {
      const client = clientOf(clients, writer);
      if (putsPerWrite === 1) await client.put(nextKey(), value);
      else await client.batch(Array.from({ length: putsPerWrite }, () => ({ put: nextKey(), value })));
      return putsPerWrite;
    };
    return Promise.resolve({ writers, step });
  };
  return { overwrites, start };
}

/** Each write adds 50 items at the tail, and deletes the 50 that were added 8,000 items earlier. */
function startQueue(clients: readonly KvorumClient[]): Promise<RunningWorkload> {
  const [itemsPerWrite, length] = [50, 8_000];
  let tail = 0;
  const step = async (writer: number): Promise<number> => {
    const added = Array.from({ length: itemsPerWrite }, () => tail++);
    const steps = [
      ...added.map((item) => ({ put: keyOf('queue/', item), value: 'sixteen bytes ...' })),
      ...added.filter((item) => item >= length).map((item) => ({ delete: keyOf('queue/', item - length) })),
    ];
    await clientOf(clients, writer).batch(steps);
    return steps.length;
  };
  return Promise.resolve({ writers: 8, step });
}

/** Beside batched overwrites, one writer keeps adding 200,000 keys and deleting them in one revision, as only the etcd API can. */
async function startPurge(
  clients: readonly KvorumClient[],
  build: string,
  _shape: unknown,
  address: string,
): Promise<RunningWorkload> {
  const overwrites = await overwriting(batches).start(clients, build, {}, address);
  const [keyCount, keysPerWrite] = [200_000, 1_000];
  const body = JSON.stringify({ key: btoa('purged/'), range_end: btoa('purged0') });
  let next = 0;
  const fillOrPurge = async (): Promise<number> => {
    if (next < keyCount) {
      await clientOf(clients).batch(
        Array.from({ length: keysPerWrite }, () => ({ put: keyOf('purged/', next++), value: 'v' })),
      );
      return keysPerWrite;
    }
    const response = await fetch(`http://${address}/v3/kv/deleterange`, { method: 'POST', body });
    const text = await response.text();
    if (!response.ok) throw new Error(text);
    next = 0;
    return keyCount;
  };
  return {
    writers: overwrites.writers + 1,
    step: (writer) => (writer === 0 ? fillOrPurge() : overwrites.step(writer)),
  };
}

/** Loads the kit of a build, and lifts its lower bound of ten minutes on a retention. */
async function loadKit(build: string): Promise<typeof kitLibrary> {
  const load = (path: string): Promise<unknown> => import(pathToFileURL(resolve(build, 'dist/kit', path)).href);
  const limits = (await load('common/limits.js')) as { kitLimits: typeof kitLimits };
  Object.assign(limits.kitLimits, { keepMsMin: shortRetentionMs });
  return (await load('index.js')) as typeof kitLibrary;
}

async function startEvents(clients: readonly KvorumClient[], build: string): Promise<RunningWorkload> {
  const { log } = await loadKit(build);
  const events = log(clientOf(clients), 'log/', { Step: z.number() }, { keepMs: shortRetentionMs });
  const step = (): Promise<number> => events.publish({ type: 'Step', data: 1 }).then(() => 1);
  return { writers: 512, step, retainedPrefix: 'log/e/' };
}

async function startStreams(clients: readonly KvorumClient[], build: string): Promise<RunningWorkload> {
  const orders = (await loadKit(build)).log(clientOf(clients), 'log/', { Step: z.number() });
  await orders.setRetention(shortRetentionMs);
  const eventsPerStream = 3;
  let next = 0;
  const step = async (): Promise<number> => {
    const name = `order-${next++}`;
    for (let expected = 0; expected < eventsPerStream; expected++)
      await orders.append(name, [{ type: 'Step', data: expected }], { expected });
    await orders.finish(name, { expected: eventsPerStream });
    return 1;
  };
  return { writers: 64, step, retainedPrefix: 'log/f/' };
}

async function startTasks(clients: readonly KvorumClient[], build: string): Promise<RunningWorkload> {
  const jobs = (await loadKit(build)).task(clientOf(clients), 'jobs/', { input: z.number(), keepMs: shortRetentionMs });
  const writers = 512;
  const resolvers = new Map<number, () => void>();
  jobs.work((writer) => void resolvers.get(writer)?.(), { parallel: writers }).on('error', () => undefined);
  const step = async (writer: number): Promise<number> => {
    const ran = new Promise<void>((done) => resolvers.set(writer, done));
    await jobs.start(writer);
    await ran;
    return 1;
  };
  return { writers, step, retainedPrefix: 'jobs/x/' };
}

export const workloads: Readonly<Record<string, Workload>> = {
  puts: {
    minutes: 30,
    keepsDefaultHistory: true,
    ...overwriting({ writers: 256, keys: 100_000, valueBytes: 256, putsPerWrite: 1 }),
  },
  batches: {
    minutes: 10,
    keepsDefaultHistory: true,
    ...overwriting(batches),
  },
  // A node's first scrub starts within ten minutes. Under large values it grows V8's young generation once, by 40 MiB,
  // so the first third of the run, which is the warm-up, must include that scrub.
  large: { minutes: 35, start: overwriting({ writers: 8, keys: 100, valueBytes: 262_144, putsPerWrite: 1 }).start },
  queue: { minutes: 10, start: startQueue },
  purge: { minutes: 10, start: startPurge },
  events: { minutes: 10, start: startEvents },
  streams: { minutes: 10, start: startStreams },
  tasks: { minutes: 10, start: startTasks },
};
