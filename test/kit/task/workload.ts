// A seeded workload of tasks or sagas on a cluster in virtual time. Producers start tasks, an operator cancels,
// retries and discards them, and workers, some with wrong clocks, are killed, while
// `injectFaults` disturbs the cluster. What the checks
// rely on is written to the store in the same transactions, so it stays true across a restore.

import { z } from 'zod';
import { Prng } from '../../../src/base/prng.js';
import { KvorumError, type Kvorum } from '../../../src/client/index.js';
import { createValueSerializer, schemalessSerializer } from '../../../src/kit/common/values.js';
import type { Task, TaskHandler } from '../../../src/kit/index.js';
import { TaskKeys } from '../../../src/kit/task/stored/layout.js';
import { sweepMailboxes } from '../../../src/kit/task/stored/mailbox.js';
import { parseTaskRecord, type TaskRecord } from '../../../src/kit/task/stored/records.js';
import { TaskQueueClient } from '../../../src/kit/task/task.js';
import { testCluster, type TestCluster } from '../../../src/testing/index.js';
import { injectFaults } from '../faults.js';
import { skewed } from './fixture.js';

export const Job = z.object({
  id: z.string(),
  /** The position among the tasks of its ordering key. */
  n: z.number(),
  key: z.string().optional(),
  dueMs: z.number().optional(),
  /** It can never succeed. */
  isDoomed: z.boolean(),
});
export type Job = z.infer<typeof Job>;

export const timeoutMs = 600;
const faultMsMax = 3_000;
/** Below the public minimum, so that sweeping happens during the faults. */
const keepMs = 2_000;

/** Whether all of these keys are in mailboxes that hold an unreceived message. */
function areKeptForInspection(keys: readonly string[]): boolean {
  const mailboxes = keys.flatMap((key) => /^(m\/[^/]+\/)q\//.exec(key)?.[1] ?? []);
  return keys.every((key) => mailboxes.some((mailbox) => key.startsWith(mailbox)));
}

export class Workload implements AsyncDisposable {
  readonly c: TestCluster;
  readonly kv: Kvorum;
  readonly random: Prng;
  /** The tasks that the operator has tried to cancel or discard. Every other one must succeed unless doomed. */
  readonly touched = new Set<string>();
  readonly restoresMs: number[] = [];
  /** Errors that no fault explains. */
  readonly surprises: string[] = [];
  /** How many records were seen to be swept. */
  swept = 0;
  #isOver = false;

  private constructor(c: TestCluster) {
    this.c = c;
    this.kv = c.client({ name: 'checker', timeoutMs: 60_000 });
    this.random = new Prng(c.seed + 1_000_000);
  }

  static async start(seed: number): Promise<Workload> {
    return new Workload(await testCluster({ nodes: 3, seed }));
  }

  /** Runs the faults, and then waits until every task has ended and has been swept. */
  async run(handlerOn: (kv: Kvorum) => TaskHandler<Job, unknown>): Promise<void> {
    const { c } = this;
    const work = (name: string): AsyncDisposable => {
      const kv = c.client({ name, timeoutMs: 1_000 });
      return this.#open(skewed(this.random.pick([0, 0, -1, 1]) * 3_600_000)(kv))
        .work(handlerOn(kv), { parallel: this.random.integer(2, 6), ttlMs: 1_500 })
        .on('error', (error) => this.#note(error.cause ?? error));
    };
    for (const name of ['w1', 'w2']) work(name);
    this.#auditSweeps().catch((error: unknown) => this.#note(error));
    const loops = [this.#produce('p1'), this.#produce('p2'), this.#operate(), this.#churn(work)];
    const onRestore = (): void => void this.restoresMs.push(this.kv.clock.nowMs());
    await injectFaults(c, { victims: ['w1', 'w2', 'p1', 'operator'], faultMsMax, onRestore });
    this.#isOver = true;
    await Promise.all(loops);
    await this.#drain();
    c.check();
  }

  /** The values below a prefix, by the rest of their keys. */
  async read(prefix: string): Promise<Map<string, string>> {
    const entries = await this.kv.range({ prefix }).all();
    return new Map(entries.map((entry) => [entry.keyText.slice(prefix.length), entry.text()]));
  }

  async started(): Promise<Job[]> {
    return [...(await this.read('started/')).values()].map((json) => JSON.parse(json) as Job);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.c.close();
  }

  #open(kv: Kvorum): Task<Job> {
    const formats = { inputFormat: createValueSerializer(Job, 'input'), outputFormat: schemalessSerializer };
    return new TaskQueueClient(kv, 'jobs/', formats, { attempts: 3, timeoutMs, backoffMs: 40, keepMs });
  }

  /** A record may be deleted only after its task has ended and `keepMs` has passed. */
  async #auditSweeps(): Promise<void> {
    const records = new Map<string, TaskRecord>();
    for await (const { kind, events } of this.kv.watch({ prefix: 'jobs/t/' })) {
      for (const { keyText, entry } of events) {
        if (entry !== undefined) records.set(keyText, parseTaskRecord(entry).header);
        if (entry !== undefined || kind === 'resync') continue;
        this.swept++;
        const { outcome = 'dead', endedMs = Infinity } = records.get(keyText) ?? {};
        // The margin covers the offsets between the clocks of the processes.
        if (outcome === 'dead' || this.kv.clock.wallMs() - endedMs < keepMs - 500) {
          this.surprises.push(`${keyText} was swept too early: ${JSON.stringify(records.get(keyText))}`);
        }
      }
    }
  }

  /** A process that is paused just after an abort reports its handler as overdue when it resumes. */
  #note(error: unknown): void {
    const isBug = KvorumError.is(error)
      ? ['INTERNAL', 'INVALID_VALUE', 'INVALID_ARGUMENT', 'TOO_LARGE'].includes(error.code)
      : !/^(planned|no attempts are left)|the handler still runs/.test((error as Error).message);
    if (isBug) this.surprises.push(String((error as Error).stack));
  }

  async #repeat(kv: Kvorum, pauseMsMax: number, action: () => Promise<unknown>): Promise<void> {
    while (!this.#isOver) {
      await action().catch((error: unknown) => this.#note(error));
      await kv.clock.sleep(this.random.integer(0, pauseMsMax));
    }
  }

  #produce(name: string): Promise<void> {
    const { random } = this;
    const kv = this.c.client({ name, timeoutMs: 1_000 });
    const jobs = this.#open(kv);
    return this.#repeat(kv, 900, () =>
      kv.transact(async (tx) => {
        const group = random.pick(['a', 'b', 'c', 'plain', 'delayed']);
        const first = Number((await tx.get(`next/${group}`))?.text() ?? 0);
        const end = first + random.integer(1, 3);
        for (let n = first; n < end; n++) {
          const key = group.length === 1 ? group : undefined;
          const at = group === 'delayed' ? Math.ceil(kv.clock.wallMs()) + random.integer(0, 2_000) : undefined;
          const job = { id: `${group}${n}`, n, key, dueMs: at, isDoomed: random.chance(0.1) };
          await jobs.in(tx).start(job, { id: job.id, key, at });
          tx.put(`started/${job.id}`, JSON.stringify(job));
        }
        tx.put(`next/${group}`, String(end));
      }),
    );
  }

  #operate(): Promise<void> {
    const kv = this.c.client({ name: 'operator', timeoutMs: 1_000 });
    const jobs = this.#open(kv);
    return this.#repeat(kv, 250, async () => {
      const state = this.random.pick(['ready', 'delayed', 'waiting', 'running', 'dead', 'dead'] as const);
      const found = await jobs.list(state).all();
      if (found.length === 0) return;
      const { id } = this.random.pick(found);
      if (state === 'dead' && this.random.chance(0.5)) return jobs.handle(id).retry();
      if (state === 'dead') return this.#resolve(jobs, id);
      this.touched.add(id);
      // A restore ends the lease, so a cancel that it has undone is not recorded.
      await using lease = await kv.lease({ ttlMs: 5_000 });
      if (!(await jobs.handle(id).cancel())) return;
      return kv.batch([
        { put: 'operator', value: '', lease },
        { put: `cancelled/${id}`, value: '' },
      ]);
    });
  }

  /** Discards a dead letter that is doomed, and retries any other. */
  async #resolve(jobs: Task<Job>, id: string): Promise<void> {
    const job = (await this.kv.get(`started/${id}`))?.json<Job>();
    if (job?.isDoomed === true) this.touched.add(id);
    await jobs.handle(id)[job?.isDoomed === true ? 'discard' : 'retry']();
  }

  /** Starts one worker after another, and ends each by an orderly stop or by pausing it for good. */
  async #churn(work: (name: string) => AsyncDisposable): Promise<void> {
    for (let incarnation = 1; !this.#isOver; incarnation++) {
      const worker = work(`life${incarnation}`);
      await this.kv.clock.sleep(this.random.integer(500, 4_000));
      if (this.random.chance(0.6)) this.c.pause(`life${incarnation}`);
      else await worker[Symbol.asyncDispose]();
    }
  }

  async #drain(): Promise<void> {
    const jobs = this.#open(this.kv);
    for (let round = 0; ; round++) {
      for await (const { id } of jobs.list('dead')) await this.#resolve(jobs, id);
      const left = [...(await this.read('jobs/'))].filter(([key]) => !/^(w\/|limits$|gate$)/.test(key));
      if (left.length === 0) return;
      // A worker deletes these only in its hourly sweep, which the test does not wait for.
      if (areKeptForInspection(left.map(([key]) => key)))
        await sweepMailboxes(this.kv, new TaskKeys('jobs/'), new AbortController().signal);
      if (round > 500) throw new Error(`the queue does not drain: ${JSON.stringify(left.slice(0, 20))}`);
      await this.c.advance(400);
    }
  }
}
