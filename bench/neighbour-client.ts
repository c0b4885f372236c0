// The busy service of the neighbour benchmark. Its arguments are the URL of the client library, a workload and the
// endpoints. It prints the outcome of its calls as JSON.

import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { assertDefined } from '../src/base/assert.js';
import type * as library from '../src/client/index.js';

const [libraryUrl = '', workload = '', ...endpoints] = process.argv.slice(2);
const { connect } = (await import(libraryUrl)) as typeof library;
const kv = await connect({ endpoints });
const smallValue = randomBytes(1_024);
const largeValue = randomBytes(512 * 1_024);

/** Returns the number of calls that succeeded, and that failed with each error code. */
async function repeat(
  callerCount: number,
  call: () => Promise<unknown>,
  durationMs = 12_000,
): Promise<Record<string, number>> {
  const counts: Record<string, number> = {};
  const endMs = performance.now() + durationMs;
  const runCaller = async (): Promise<void> => {
    while (performance.now() < endMs) {
      const outcome = await call().then(
        () => 'done',
        ({ code }: library.KvorumError) => code,
      );
      counts[outcome] = (counts[outcome] ?? 0) + 1;
      if (outcome !== 'done') await sleep(10);
    }
  };
  await Promise.all(Array.from({ length: callerCount }, runCaller));
  return counts;
}

async function list(): Promise<void> {
  const entries = kv.range({ prefix: 'bulk/a' })[Symbol.asyncIterator]();
  while ((await entries.next()).done !== true) continue;
}

/** Compacts after every 200 batches, so that garbage arises faster than the nodes delete it. */
function overwrite(): Promise<Record<string, number>> {
  let batchCount = 0;
  const writeBatch = async (): Promise<void> => {
    const round = ++batchCount % 200;
    const puts = Array.from({ length: 100 }, (_, at) => ({
      put: `counter/${100 * round + at}`,
      value: 'a small value',
    }));
    const { revision } = await kv.batch(puts);
    if (round === 0) await kv.compact(revision);
  };
  return repeat(64, writeBatch, 40_000);
}

const workloads: Readonly<Record<string, () => Promise<unknown>>> = {
  idle: () => sleep(4_000, {}),
  'small-puts': () => repeat(20_000, () => kv.put(`bulk/${randomUUID()}`, smallValue)),
  'large-puts': () => repeat(100, () => kv.put(`blob/${randomInt(200)}`, largeValue)),
  overwrites: overwrite,
  listings: () => repeat(16, list),
  delete: () => kv.delete({ prefix: 'bulk/' }, { timeoutMs: 120_000 }).catch(String),
};

console.error('started');
console.log(JSON.stringify(await assertDefined(workloads[workload], `the workload ${workload}`)()));
await kv.close();
