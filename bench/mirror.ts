// npm run bench:run -- mirror: measures mirror lag between two three-node clusters on this machine.
//
//   npm run bench:run -- mirror [--rate 5000] [--seconds 20]
//
// Sends 256-byte puts to the source at the given rate. A put's lag runs from its acknowledgement until a
// watch on the target sees a mirror record that covers it. Exits with 1 unless the rate is reached and the
// p99 is under 1 s.

import { parseArgs } from 'node:util';
import { parseRecord, recordKey } from '../src/mirror/record.js';
import type { Kvorum } from '../src/client/index.js';
import { cleanUpAll, startCluster, startCommand, untilPrints } from '../test/e2e/processes.js';
import { aWhile, until } from '../test/waiting.js';

const { values } = parseArgs({
  options: { rate: { type: 'string', default: '5000' }, seconds: { type: 'string', default: '20' } },
});
const rate = Number(values.rate);
const seconds = Number(values.seconds);
const value = Buffer.alloc(256, 'v');
/** Bounds concurrency, so that a slow source lowers the rate instead of using more memory. */
const callers = 512;
const lagMsMax = 1_000;

/** The time at which a source revision was observed. */
interface Seen {
  readonly revision: number;
  readonly atMs: number;
}

/** Each put uses a distinct key, so that the mirror cannot skip any. */
async function write(client: Kvorum, prefix: string, count: number): Promise<Seen[]> {
  const written: Seen[] = [];
  const startedMs = performance.now();
  const one = async (caller: number): Promise<void> => {
    for (let at = caller; at < count; at += callers) {
      const earlyMs = startedMs + (1_000 * at) / rate - performance.now();
      if (earlyMs > 0) await aWhile(Math.ceil(earlyMs));
      const { revision } = await client.put(`${prefix}/${at}`, value);
      written.push({ revision, atMs: performance.now() });
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => one(caller)));
  return written.sort((a, b) => a.revision - b.revision);
}

async function follow(target: Kvorum, mirrored: Seen[]): Promise<void> {
  for await (const { events } of target.watch({ prefix: recordKey, current: true })) {
    const entry = events.at(-1)?.entry;
    const record = entry && parseRecord(entry.value);
    if (record !== undefined) mirrored.push({ revision: record.revision, atMs: performance.now() });
  }
}

/** The lags in ascending order. */
function lagsMsOf(written: readonly Seen[], mirrored: readonly Seen[]): number[] {
  let at = 0;
  const lagsMs = written.map(({ revision, atMs }) => {
    while ((mirrored[at]?.revision ?? Infinity) < revision) at++;
    return Math.max(0, (mirrored[at]?.atMs ?? Infinity) - atMs);
  });
  return lagsMs.sort((a, b) => a - b);
}

async function measure(): Promise<boolean> {
  const [{ client, environment }, target] = [await startCluster(), await startCluster()];
  const mirror = startCommand(['mirror', '--to', target.cluster.endpoints.join(), '--json'], { environment });
  await untilPrints(mirror, /"phase":"following"/);
  const mirrored: Seen[] = [];
  follow(target.client, mirrored).catch(console.error);
  const arrival = (all: readonly Seen[]): Promise<unknown> =>
    until(() => (mirrored.at(-1)?.revision ?? 0) >= (all.at(-1)?.revision ?? 0), 'the mirror to have all');
  // Warm up the JIT.
  await arrival(await write(client, 'first', rate * Math.min(seconds, 3)));
  const startedMs = performance.now();
  const written = await write(client, 'load', rate * seconds);
  const reached = (1_000 * written.length) / (performance.now() - startedMs);
  await arrival(written);
  const found = await target.client.count({ prefix: 'load/' });
  const lagsMs = lagsMsOf(written, mirrored);
  const lagMs = (part: number): number => Math.round(lagsMs[Math.ceil(part * lagsMs.length) - 1] ?? NaN);
  console.log(
    `${written.length} puts at ${Math.round(reached)}/s of ${rate}, ${found} in the target: ` +
      `lag p50 ${lagMs(0.5)} ms, p99 ${lagMs(0.99)} ms, at most ${lagMs(1)} ms`,
  );
  return found === written.length && reached >= 0.98 * rate && lagMs(0.99) < lagMsMax;
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
if (!(await measure().finally(cleanUpAll))) process.exitCode = 1;
