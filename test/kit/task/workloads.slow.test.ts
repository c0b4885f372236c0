// Tasks and sagas under leader crashes, paused, killed and cut-off workers, compaction and restores. For a long
// run, set KVORUM_KIT_SEEDS, and KVORUM_KIT_FIRST_SEED to repeat a seed.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import { Fatal, task, type HandlerContext } from '../../../src/kit/index.js';
import { iterations } from '../../iterations.js';
import { kitSeeds } from '../faults.js';
import { timeoutMs, Job, Workload } from './workload.js';

const seeds = kitSeeds(iterations(1));

/** Takes a while, and sometimes fails or overruns its timeout. */
async function misbehave({ random }: Workload, kv: Kvorum): Promise<void> {
  await kv.clock.sleep(random.chance(0.04) ? timeoutMs + 200 : random.integer(0, 120));
  if (random.chance(0.12)) throw new Error('planned');
}

/** Checks that each task succeeded at most once, as often as it should, and in the order of its key. */
async function checkOutcomes(w: Workload): Promise<Set<string>> {
  const [jobs, cancelled] = [await w.started(), await w.read('cancelled/')];
  const done = [...(await w.read('done/')).values()].map((json) => JSON.parse(json) as Job);
  const ids = new Set(done.map(({ id }) => id));
  expect(w.surprises).toEqual([]);
  expect(ids.size).toBe(done.length);
  expect(jobs.filter(({ id, isDoomed }) => ids.has(id) && (isDoomed || cancelled.has(id)))).toEqual([]);
  expect(jobs.filter(({ id }) => !ids.has(id) && !w.touched.has(id))).toEqual([]);
  expect(jobs).toEqual(expect.arrayContaining(done));
  for (const key of 'abc') {
    const order = done.filter((job) => job.key === key).map(({ n }) => n);
    expect(order).toEqual(order.toSorted((a, b) => a - b));
  }
  expect(ids.size).toBeGreaterThan(5);
  expect(w.swept).toBeGreaterThan(0);
  return ids;
}

test.each(seeds)('tasks take effect once, in order and on time (seed %i)', async (seed) => {
  await using w = await Workload.start(seed);
  await w.run((kv) => async (job, { tx }) => {
    if (kv.clock.wallMs() < (job.dueMs ?? 0) - 500) throw new Error(`${job.id} ran early`);
    const total = job.n % 3 === 0 ? Number((await tx.get('total'))?.text() ?? 0) : undefined;
    await misbehave(w, kv);
    if (job.isDoomed) throw new Fatal('planned');
    if (total !== undefined) tx.put('total', String(total + 1));
    tx.putStamped('done/', JSON.stringify(job));
  });
  const done = await checkOutcomes(w);
  const counted = (await w.started()).filter(({ id, n }) => done.has(id) && n % 3 === 0);
  expect(Number((await w.kv.get('total'))?.text() ?? 0)).toBe(counted.length);
});

test.each(seeds)('sagas are confirmed or undone completely and once (seed %i)', async (seed) => {
  await using w = await Workload.start(seed);
  /** An outside participant: the calls that it has received for each step id. A restore does not affect it. */
  const rows = new Map<string, { readonly calls: Set<string>; readonly job: string }>();
  const callTimesMs = new Map<string, number[]>();
  await w.run((kv) => async (job, { step }) => {
    for (const name of 'xyz') {
      const act = async (call: string, { id, tx }: HandlerContext): Promise<void> => {
        rows.set(id, { job: job.id, calls: new Set([...(rows.get(id)?.calls ?? []), call]) });
        callTimesMs.set(job.id, [...(callTimesMs.get(job.id) ?? []), w.kv.clock.nowMs()]);
        await misbehave(w, kv);
        tx.putStamped(`trail/${job.id}/`, `${call}-${name} `);
        if (call === 'run' && name === 'z' && job.isDoomed) throw new Fatal('planned');
        if (call === 'confirm' && name === 'z') tx.putStamped('done/', JSON.stringify(job));
      };
      await step(name, {
        run: (context) => act('run', context),
        undo: (context) => act('undo', context),
        confirm: (context) => act('confirm', context),
      });
    }
  });
  const done = await checkOutcomes(w);
  const undone = '(run-x (run-y (run-z undo-z )?undo-y )?undo-x )*';
  for (const { id } of await w.started()) {
    const last = done.has(id) ? 'run-x run-y run-z confirm-x confirm-y confirm-z ' : '';
    expect([...(await w.read(`trail/${id}/`)).values()].join('')).toMatch(new RegExp(`^${undone}${last}$`));
  }
  // A saga that ran around a restore may be forgotten, or decided again and otherwise.
  const isNearRestore = (timeMs: number): boolean =>
    w.restoresMs.some((restoreMs) => timeMs > restoreMs - 6_000 && timeMs < restoreMs + 2_000);
  const checked = [...rows].filter(([, { job }]) => callTimesMs.get(job)?.some(isNearRestore) !== true);
  expect(checked.filter(([, { calls }]) => calls.has('undo') === calls.has('confirm'))).toEqual([]);
  expect(checked.filter(([, { calls, job }]) => calls.has('confirm') && !done.has(job))).toEqual([]);
});

/**
 * Sends two messages to each task whose number is even, and again after an error or a restore. A repeat wakes nothing,
 * so it cannot hide a lost wake-up.
 */
async function sendMessages(w: Workload, isOver: () => boolean): Promise<void> {
  const kv = w.c.client({ name: 'sender', timeoutMs: 1_000 });
  const jobs = task(kv, 'jobs/', { input: Job });
  const restoresById = new Map<string, number>();
  const sendBoth = async (id: string): Promise<void> => {
    const restores = w.restoresMs.length;
    if (!/^[a-z]+\d*[02468]$/.test(id) || restoresById.get(id) === restores || !w.random.chance(0.4)) return;
    await kv.clock.sleep(w.random.integer(0, 400));
    await jobs.handle(id).send('go', 1, { id: 'first' });
    await kv.clock.sleep(w.random.integer(0, 8));
    await kv.transact((tx) => jobs.in(tx).send(id, 'go', 2, { id: 'second' }));
    restoresById.set(id, restores);
  };
  while (!isOver()) {
    const records = await kv
      .range({ prefix: 'jobs/t/', keysOnly: true })
      .all()
      .catch(() => []);
    await Promise.allSettled([...records.map(({ keyText }) => sendBoth(keyText.slice(7))), kv.clock.sleep(400)]);
  }
}

// A lost wake-up keeps the queue from draining: no timer of a waiting task is due before the workload gives up.
// It takes too long for CI, which has the single races of waiting.slow.test.ts.
test.each(kitSeeds(iterations(2, 0)))(
  'tasks that wait lose no wake-up, and stay within the limit of their queue (seed %i)',
  async (seed) => {
    await using w = await Workload.start(seed);
    const running = seed % 2 === 1 ? 4 : undefined;
    await task(w.kv, 'jobs/', { input: Job }).limit({ running: running ?? null });
    let isOver = false;
    const sending = sendMessages(w, () => isOver);
    await w.run((kv) => {
      const jobs = task(kv, 'jobs/', { input: Job });
      return async (job, { id, tx, step, sleep, receive, children }) => {
        const check = (isRight: boolean, what: string): unknown => isRight || w.surprises.push(`${id}: ${what}`);
        if (job.n < 0) {
          check((await kv.count({ prefix: 'jobs/run/' })) <= (running ?? Infinity), 'too many tasks run');
          await misbehave(w, kv);
          return (tx.increment(`parts/${id}`), job.id);
        }
        const sinceMs = await step('begin', { run: () => kv.clock.wallMs() });
        await sleep('nap', job.n % 4 === 0 ? 0 : 700);
        if (job.n % 2 === 0) {
          const received = [
            await receive('go', { timeoutMs: 3_600_000 }),
            await receive('go', { timeoutMs: 3_600_000 }),
          ];
          check(received.join() === '1,2', `received ${received.join()}`);
          check((await receive('go', { timeoutMs: 50 })) === undefined, 'received a message twice');
        } else {
          const parts = [0, 1].map((n) => ({ id: `${job.id}-${n}`, n: -1, isDoomed: false }));
          for (const [n, outcome] of (await children('parts', jobs, parts)).entries()) {
            check(
              outcome.state === 'succeeded'
                ? outcome.result === parts[n]?.id
                : outcome.state === 'dead' || w.touched.has(outcome.id) || w.touched.has(job.id),
              JSON.stringify(outcome),
            );
          }
        }
        return step('end', {
          async run() {
            check(job.n % 4 === 0 || kv.clock.wallMs() - sinceMs > 200, 'the sleep ended early');
            await misbehave(w, kv);
            if (job.isDoomed) throw new Fatal('planned');
          },
          confirm: (context) => context.tx.putStamped('done/', JSON.stringify(job)),
        });
      };
    });
    isOver = true;
    await sending;
    await checkOutcomes(w);
    expect(new Set((await w.read('parts/')).values())).toEqual(new Set(['1']));
  },
);
