// npm run bench:run -- kit-waiting: what waiting tasks cost, and how soon a message resumes one.
//
//   npm run bench:run -- kit-waiting [--sleeping 100000] [--copies 0] [--count 2000] [--rounds 5]
//
// It suspends that many tasks in one queue. It then reports the growth of the worker's heap, the writes of the idle
// queue, and the rate of other tasks in that queue against an empty one, in alternating rounds. Last, it reports the
// median time from the call of `send` until the handler has the message, against that of a put.
//
// --copies adds sleeping tasks by copying the keys of one. That is much faster, but they never pass through the worker.

import { parseArgs } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { z } from 'zod';
import { integerParser } from '../src/cli/terminal/options.js';
import type { Kvorum, PutStep } from '../src/client/index.js';
import { task, type Task } from '../src/kit/index.js';
import { TaskKeys, parseTimedKey } from '../src/kit/task/stored/layout.js';
import { cleanUpAll, startCluster } from '../test/e2e/processes.js';
import { countdown, inFlight, repeat, untilCommitted } from './kit-loads.js';

const { values } = parseArgs({
  options: {
    sleeping: { type: 'string', default: '100000' },
    copies: { type: 'string', default: '0' },
    count: { type: 'string', default: '2000' },
    rounds: { type: 'string', default: '5' },
  },
});
const size = integerParser(1, 100_000_000);
const [sleeping, count, rounds] = [size(values.sleeping), size(values.count), size(values.rounds)];
const copies = integerParser(0, 100_000_000)(values.copies);
const dayMs = 86_400_000;
const idleMs = 12_000;
const messageCount = 100;

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;
const median = (numbers: number[]): number => numbers.sort((a, b) => a - b)[numbers.length >> 1] ?? NaN;
let progress = countdown(0);

function liveMiB(): number {
  collectGarbage();
  const { heapUsed, external } = process.memoryUsage();
  return (heapUsed + external) / 2 ** 20;
}

function openQueue(kv: Kvorum, prefix: string): Task<string> {
  const jobs = task(kv, prefix, { input: z.string() });
  jobs.work(
    async (input, { sleep, receive }) => {
      if (input === 'receive') await receive('go', { timeoutMs: dayMs });
      progress.tick();
      if (input === 'sleep') await sleep('nap', dayMs);
    },
    { parallel: inFlight, ttlMs: 60_000 },
  );
  return jobs;
}

/** Returns the tasks per second. */
async function runTasks(kv: Kvorum, jobs: Task<string>, input: string, total: number): Promise<number> {
  const startMs = performance.now();
  progress = countdown(total);
  await repeat(total, () => jobs.start(input));
  await progress.done;
  await untilCommitted(kv, jobs.prefix);
  return (1_000 * total) / (performance.now() - startMs);
}

async function copySleepingTask(kv: Kvorum, prefix: string): Promise<void> {
  const layout = new TaskKeys(prefix);
  const [timer] = await kv.range({ prefix: layout.delayed, limit: 1 }).all();
  const { id } = parseTimedKey(layout.delayed, timer?.keyText ?? '');
  const entries = [timer, ...(await kv.getMany([layout.recordPrefix + id, layout.journalEntryKey(id, 0)]))].flatMap(
    (entry) => entry ?? [],
  );
  const copy = (n: number): PutStep[] =>
    entries.map((entry) => ({
      put: entry.keyText.replace(id, `${id}-${n}`),
      value: entry.text().replace(id, `${id}-${n}`),
    }));
  for (let at = 0; at < copies; at += 1_000) {
    await kv.batch(Array.from({ length: Math.min(1_000, copies - at) }, (_, n) => copy(at + n)).flat(), {
      timeoutMs: 60_000,
    });
  }
}

async function reportResumption(kv: Kvorum, jobs: Task<string>): Promise<void> {
  const [putsMs, sendsMs]: [number[], number[]] = [[], []];
  for (let n = 0; n < messageCount; n++) {
    const handle = await jobs.start('receive');
    while ((await handle.status())?.state !== 'delayed') await kv.clock.sleep(2);
    progress = countdown(1);
    const startMs = performance.now();
    await kv.put('put', 'x');
    const sentMs = performance.now();
    await Promise.all([handle.send('go'), progress.done]);
    sendsMs.push(performance.now() - sentMs);
    putsMs.push(sentMs - startMs);
    await handle.result();
  }
  const [putMs, sendMs] = [median(putsMs), median(sendsMs)];
  console.log(
    `a message resumes its task after ${sendMs.toFixed(1)} ms, ${(sendMs / putMs).toFixed(1)} times a put of ${putMs.toFixed(1)} ms`,
  );
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
try {
  const { client: kv } = await startCluster();
  const [full, empty] = [openQueue(kv, 'full/'), openQueue(kv, 'empty/')];
  for (const jobs of [full, empty]) await runTasks(kv, jobs, 'plain', count);
  const beforeMiB = liveMiB();
  const rate = await runTasks(kv, full, 'sleep', sleeping);
  await copySleepingTask(kv, full.prefix);
  const { delayed } = await full.counts();
  console.log(
    `${delayed} tasks sleep, suspended at ${rate.toFixed(0)} per second; the worker grew by ${(liveMiB() - beforeMiB).toFixed(1)} MiB`,
  );
  const revision = async (): Promise<number> => (await kv.getWithRevision('put')).revision;
  const idleFrom = await revision();
  await kv.clock.sleep(idleMs);
  console.log(`${(await revision()) - idleFrom} writes in ${idleMs / 1_000} idle seconds`);
  const ratios: number[] = [];
  for (let round = 0; round < rounds; round++) {
    ratios.push((await runTasks(kv, full, 'plain', count)) / (await runTasks(kv, empty, 'plain', count)));
  }
  console.log(`other tasks run at ${(100 * median(ratios)).toFixed(0)}% of their rate in an empty queue`);
  await reportResumption(kv, full);
} finally {
  await cleanUpAll();
}
