// The worker thread pool of `kvorum sim`. Each worker runs one job at a time. A worker that crashes or hangs
// fails its job and is replaced. `stop` terminates all workers immediately.

import { Worker } from 'node:worker_threads';
import type { WorkerResponse, Job } from './jobs.js';
// The worker is loaded by its URL. This import shows the dependency to the check for unused files.
import type {} from './worker.js';

const workerUrl = new URL('./worker.js', import.meta.url);

/** A run normally takes seconds, so one that takes this long is treated as hung. */
const jobTimeoutMs = 300_000;
/** Heap limit of one worker. A run keeps every value that its clients read, which can need over 256 MiB. */
const heapMegabytesMax = 512;

const responseKinds: readonly unknown[] = ['ran', 'shrinking', 'shrunk', 'error'] satisfies WorkerResponse['kind'][];

/** A job's result, or `undefined` if the pool was stopped first. */
export type JobResult = Exclude<WorkerResponse, { kind: 'shrinking' }> | undefined;

export class SimPool {
  private readonly idleWorkers: Worker[] = [];
  private readonly workers = new Set<Worker>();
  private isStopRequested = false;
  private readonly stopCallbacks = new Set<() => void>();

  get isStopped(): boolean {
    return this.isStopRequested;
  }

  /** Runs a job on an idle or new worker. Never rejects. */
  run(job: Job, onProgress?: (response: Extract<WorkerResponse, { kind: 'shrinking' }>) => void): Promise<JobResult> {
    if (this.isStopRequested) return Promise.resolve(undefined);
    const worker = this.idleWorkers.pop() ?? this.spawnWorker();
    return new Promise((resolve) => {
      const finish = (result: JobResult, isUsable: boolean): void => {
        clearTimeout(timeout);
        this.stopCallbacks.delete(cancel);
        worker.off('message', onMessage).off('error', onError).off('exit', onExit);
        if (isUsable && !this.isStopRequested) this.idleWorkers.push(worker);
        else this.terminateWorker(worker);
        resolve(result);
      };
      const fail = (message: string): void => finish({ kind: 'error', message }, false);
      const cancel = (): void => finish(undefined, false);
      const timeout = setTimeout(() => {
        fail(`the run did not finish within ${jobTimeoutMs / 1000} s`);
      }, jobTimeoutMs);
      const onMessage = (response: WorkerResponse): void => {
        // Node's watch mode and preloaded modules post messages of their own (nodejs/node#65044).
        if (!responseKinds.includes((response as Partial<WorkerResponse> | null | undefined)?.kind)) return;
        timeout.refresh();
        if (response.kind === 'shrinking') onProgress?.(response);
        else finish(response, true);
      };
      const onError = (error: unknown): void => fail(error instanceof Error ? error.message : String(error));
      const onExit = (code: number): void => fail(`the worker exited unexpectedly with code ${code}`);
      this.stopCallbacks.add(cancel);
      worker.on('message', onMessage).on('error', onError).on('exit', onExit);
      worker.postMessage(job);
    });
  }

  /** Terminates all workers. Running jobs resolve with `undefined`. */
  stop(): void {
    this.isStopRequested = true;
    for (const cancel of [...this.stopCallbacks]) cancel();
    for (const worker of [...this.workers]) this.terminateWorker(worker);
  }

  private spawnWorker(): Worker {
    const worker = new Worker(workerUrl, { resourceLimits: { maxOldGenerationSizeMb: heapMegabytesMax } });
    this.workers.add(worker);
    return worker;
  }

  private terminateWorker(worker: Worker): void {
    this.workers.delete(worker);
    // Ignore errors from a worker that is being terminated.
    worker.on('error', () => undefined);
    void worker.terminate();
  }
}
