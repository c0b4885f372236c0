// Shared set-up of the task tests: a cluster in virtual time, and clients whose calls a test can intercept.

import { tracingChannel } from 'node:diagnostics_channel';
import { z } from 'zod';
import type { Kvorum, Transaction, TransactionResult } from '../../../src/client/index.js';
import { readNodeWallMs } from '../../../src/client/internal.js';
import {
  task,
  type Handle,
  type RetryOptions,
  type StartOptions,
  type Task,
  type TaskState,
} from '../../../src/kit/index.js';
import { testCluster } from '../../../src/testing/index.js';

export type Cluster = Awaited<ReturnType<typeof testCluster>>;

export interface Fixture extends AsyncDisposable {
  readonly c: Cluster;
  readonly kv: Kvorum;
  readonly jobs: Task<string>;
  /** The errors of all workers that `open` has started. */
  readonly errors: Error[];
  /** The same queue on a client of its own, whose workers report to `errors`. */
  open(name: string, wrap?: (kv: Kvorum) => Kvorum): Task<string>;
  /** The keys of the queue without its prefix, except those of workers. */
  keys(): Promise<string[]>;
  text(key: string): Promise<string | undefined>;
  reach(handle: Handle, state: TaskState | undefined): Promise<void>;
}

export async function setUp(options: RetryOptions = {}): Promise<Fixture> {
  const c = await testCluster({ nodes: 1, seed: 1 });
  const kv = c.client({ name: 'test' });
  const errors: Error[] = [];
  const on = (client: Kvorum): Task<string> => {
    const jobs = task(client, 'jobs/', { input: z.string(), backoffMs: 100, ...options });
    const work = jobs.work.bind(jobs);
    jobs.work = (handler, given) =>
      work(handler, { ttlMs: 2_000, ...given }).on('error', (error) => errors.push(error));
    return jobs;
  };
  return {
    c,
    kv,
    errors,
    jobs: on(kv),
    open: (name, wrap = (client) => client) => on(wrap(c.client({ name }))),
    async keys() {
      const entries = await kv.range({ prefix: 'jobs/', keysOnly: true }).all();
      return entries.map(({ keyText }) => keyText.slice(5)).filter((key) => !key.startsWith('w/'));
    },
    text: async (key) => (await kv.get(key))?.text(),
    async reach(handle, state) {
      for (let waitMs = 5; (await handle.status())?.state !== state; waitMs *= 1.3) {
        if (waitMs > 30_000) throw new Error(`not ${state}: ${JSON.stringify(await handle.status())}`);
        await c.advance(Math.ceil(waitMs));
      }
    },
    [Symbol.asyncDispose]: () => c.close(),
  };
}

/** A client with some members replaced. */
export function overriding(kv: Kvorum, members: Partial<Kvorum>): Kvorum {
  return new Proxy(kv, {
    get(target, name) {
      const value: unknown = Reflect.get(name in members ? members : target, name);
      return typeof value === 'function' ? (value.bind(target) as unknown) : value;
    },
  });
}

/** A client whose wall clock is `ms` ahead. */
export function skewed(ms: number): (kv: Kvorum) => Kvorum {
  return (kv) => overriding(kv, { clock: { ...kv.clock, wallMs: () => kv.clock.wallMs() + ms } });
}

/** A client to which the leader's clock appears `offsetMs()` ahead. */
export function withLeaderClock(offsetMs: () => number): (kv: Kvorum) => Kvorum {
  return (kv) => {
    const readWallMs = async (): Promise<number> => (await readNodeWallMs(kv.access)) + offsetMs();
    // The kit uses `access` only to read that clock.
    return overriding(kv, { access: new Proxy({} as Kvorum['access'], { get: () => readWallMs }) });
  };
}

/** Turns on access control. Returns a client with all rights, and one with the rights to `prefix` only. */
export async function restrictTo(f: Fixture, prefix: string): Promise<{ root: Kvorum; limited: Kvorum }> {
  const { access } = f.kv;
  await access.putRole({ name: 'limited', grants: [{ prefix, read: true, write: true }] });
  await access.putUser({ name: 'limited', roles: ['limited'] });
  await access.putUser({ name: 'admin', roles: ['root'] });
  const connect = async (user: string): Promise<Kvorum> =>
    f.c.client({ token: (await access.createToken(user)).token });
  const [limited, root] = [await connect('limited'), await connect('admin')];
  await root.access.enable();
  return { root, limited };
}

/** Passes the first `txn` whose JSON matches to `intercept`, which decides when and how to send it. */
export function intercepting(
  pattern: RegExp,
  intercept: (send: () => Promise<TransactionResult>) => Promise<TransactionResult>,
): (kv: Kvorum) => Kvorum {
  let isDone = false;
  return (kv) =>
    overriding(kv, {
      txn(transaction: Transaction, options) {
        const send = (): Promise<TransactionResult> => kv.txn(transaction, options);
        if (isDone || !pattern.test(JSON.stringify(transaction))) return send();
        isDone = true;
        return intercept(send);
      },
    });
}

/** A client whose watches deliver nothing while `isDeaf` returns true, as if they lagged. */
export function deaf(isDeaf: () => boolean): (kv: Kvorum) => Kvorum {
  return (kv) =>
    overriding(kv, {
      watch(options) {
        const watch = kv.watch(options);
        async function* batches(): AsyncGenerator<unknown> {
          for await (const batch of watch) {
            while (isDeaf()) await kv.clock.sleep(100);
            yield batch;
          }
        }
        return Object.assign(batches(), { started: watch.started }) as unknown as typeof watch;
      },
    });
}

/** A point at which a handler or a call waits until the test opens it. */
export class Gate {
  isReached = false;
  open: () => void = () => undefined;
  readonly #opened = new Promise<void>((resolve) => {
    this.open = resolve;
  });

  readonly pass = (): Promise<void> => {
    this.isReached = true;
    return this.#opened;
  };

  /** For `intercepting`: holds the call back until the gate opens. */
  readonly hold = async <T>(send: () => Promise<T>): Promise<T> => {
    await this.pass();
    return send();
  };
}

export const never = (): Promise<never> => new Promise(() => undefined);

export function boom(message = 'boom'): never {
  throw new Error(message);
}

export const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

export async function countRequests(act: () => Promise<unknown>): Promise<number> {
  const { start } = tracingChannel('kvorum.request');
  let count = 0;
  const add = (): void => void count++;
  start.subscribe(add);
  await act().finally(() => start.unsubscribe(add));
  return count;
}

/** Starts tasks in their order, with few transactions. */
export async function startAll(f: Fixture, tasks: readonly (readonly [string, StartOptions])[]): Promise<void> {
  for (let at = 0; at < tasks.length; at += 500) {
    const batch = tasks.slice(at, at + 500);
    await f.kv.transact((tx) => Promise.all(batch.map(([input, options]) => f.jobs.in(tx).start(input, options))));
  }
}
