// The system under the model-based test: a cluster in virtual time, its workers, and an operator's client.

import { z } from 'zod';
import { KvorumError, type Kvorum } from '../../../../src/client/index.js';
import * as currentKit from '../../../../src/kit/index.js';
import type { Handle, Task } from '../../../../src/kit/index.js';
import { testCluster, type TestCluster } from '../../../../src/testing/index.js';
import { createHandler, OutsideService } from './handler.js';
import { Model, type ModelTask, type ModelWorker } from './model.js';
import { attemptTimeoutMs, workerQueues, type Program, type QueuePrefix, type WorkerPlan } from './scenario.js';

export type Kit = Pick<typeof currentKit, 'task'>;
type Queues = Readonly<Record<QueuePrefix, Task<Program>>>;

const workerTtlMs = 2_000;

export class World implements AsyncDisposable {
  readonly cluster: TestCluster;
  readonly kv: Kvorum;
  readonly model: Model;
  readonly outside = new OutsideService();
  /** The operator's queues. */
  readonly queues: Queues;
  /** The same through the previous release, if the test has loaded that. */
  readonly previousQueues: Queues | undefined;
  /** The live worker of each slot. */
  readonly workers: ModelWorker[] = [];
  readonly #stops: (() => Promise<void>)[] = [];
  readonly #previousKit: Kit | undefined;
  #deployments = 0;

  private constructor(cluster: TestCluster, previousKit: Kit | undefined) {
    this.cluster = cluster;
    this.kv = cluster.client({ name: 'operator', timeoutMs: 60_000 });
    this.model = new Model(this.kv.clock);
    this.queues = openQueues(currentKit, this.kv, 1);
    this.previousQueues = previousKit && openQueues(previousKit, this.kv, 1);
    this.#previousKit = previousKit;
    this.model.follow(this.kv).catch((error: unknown) => this.#noteError(error));
  }

  static async start(seed: number, previousKit: Kit | undefined): Promise<World> {
    return new World(await testCluster({ nodes: 1, seed }), previousKit);
  }

  handle({ queue, id }: ModelTask): Handle {
    return this.queues[queue].handle(id);
  }

  /** Waits until the model has seen every commit so far. */
  async sync(): Promise<void> {
    const { revision } = await this.kv.put('sync', '');
    await this.cluster.waitFor(() => this.model.revision >= revision, { timeoutMs: 60_000 });
  }

  /** Starts a worker in a slot. The one that was there stops in order, or is killed. */
  deploy(slot: number, plan: WorkerPlan, isKilled = false): void {
    const old = this.workers[slot];
    if (old !== undefined) {
      old.isGone = true;
      if (isKilled) this.cluster.pause(old.name);
      else this.#stops[slot]?.().catch((error: unknown) => this.#noteError(error));
    }
    const kit = (plan.isPreviousRelease ? this.#previousKit : undefined) ?? currentKit;
    this.model.hasPreviousRelease ||= kit !== currentKit;
    const worker = {
      ...plan,
      isPreviousRelease: kit !== currentKit,
      name: `worker${++this.#deployments}`,
      queue: workerQueues[slot] ?? 'a/',
      isGone: false,
    };
    const kv = this.cluster.client({ name: worker.name, timeoutMs: 1_000 });
    const queues = openQueues(kit, kv, plan.code);
    const handler = createHandler({ kv, worker, queues, model: this.model, outside: this.outside });
    this.workers[slot] = worker;
    const running = queues[worker.queue]
      .work(handler, { parallel: plan.parallel, ttlMs: workerTtlMs })
      .on('error', (error) => this.#noteError(error.cause ?? error));
    this.#stops[slot] = () => running.close({ graceMs: 100 }).then(() => kv.close());
  }

  /** Runs a network fault that lasts `ms`. Workers may lose their leases, so their calls stop counting as running. */
  async disturb(ms: number, begin: () => void, end: () => void): Promise<void> {
    this.model.disturbedUntilMs = this.kv.clock.wallMs() + ms + 2 * workerTtlMs;
    for (const call of this.model.calls) call.isExempt = true;
    begin();
    await this.cluster.advance(ms);
    end();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cluster.close();
  }

  #noteError(error: unknown): void {
    const isBug = KvorumError.is(error)
      ? error.code === 'INTERNAL' || error.code === 'TOO_LARGE'
      : error instanceof TypeError || error instanceof RangeError || error instanceof SyntaxError;
    this.model.require(!isBug, `unexpected error: ${(error as Error).stack}`);
  }
}

function openQueues({ task }: Kit, kv: Kvorum, code: number): Queues {
  const options = { input: z.custom<Program>(), attempts: 3, timeoutMs: attemptTimeoutMs, backoffMs: 50, code };
  return { 'a/': task(kv, 'a/', options), 'b/': task(kv, 'b/', options) };
}
