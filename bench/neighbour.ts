// npm run bench:run -- neighbour: what one busy service does to a quiet one on the same cluster.
//
//   npm run bench:run -- neighbour [--workloads idle,small-puts,...] [--build DIRECTORY]
//
// The quiet service puts and gets 20 times a second, and holds a lock with a TTL of 3 s. Another process runs these
// workloads in turn. `listings` and `delete` use the keys of small-puts, which therefore runs with them.
//
//   idle         nothing, for 4 s
//   small-puts   20,000 puts of 1 KiB in flight, for 12 s
//   large-puts   100 puts of 512 KiB in flight, for 12 s
//   listings     16 listings of a sixteenth of the small keys at a time, for 12 s
//   delete       one request that deletes all small keys
//   overwrites   64 batches of 100 small puts in flight and frequent compactions, for 40 s, which outruns garbage collection
//
// The three nodes share one core, and the two clients another. --build measures the nodes and the client of another
// built tree. It needs Linux, two cores and `taskset`. It exits with 1 if the quiet service loses a request or its lock.

import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import type * as library from '../src/client/index.js';
import { cleanUpAll, onCleanup, startProgram, untilPrints } from '../test/e2e/processes.js';
import { freePorts } from '../test/ports.js';
import { waitTimeoutMs } from '../test/waiting.js';
import { hasExited, KvorumCluster, outputOf } from './managed-cluster.js';
import { machineName, pinToCore } from './machine.js';
import { parseChoices } from './options.js';
import { recordFigure } from './report/record.js';

const { values } = parseArgs({ options: { workloads: { type: 'string' }, build: { type: 'string', default: '.' } } });
const workloads = ['idle', 'small-puts', 'large-puts', 'listings', 'delete', 'overwrites'];
const chosen = new Set(parseChoices('--workloads', values.workloads, workloads));
if (chosen.has('listings') || chosen.has('delete')) chosen.add('small-puts');
const libraryUrl = pathToFileURL(resolve(values.build, 'dist/client/index.js')).href;
const clientPath = fileURLToPath(new URL('./neighbour-client.ts', import.meta.url));

function percentile(latenciesMs: readonly number[], share: number): number {
  return latenciesMs.toSorted((a, b) => a - b)[Math.floor(latenciesMs.length * share)] ?? NaN;
}

function formatLatencies(latenciesMs: readonly number[]): string {
  return [0.5, 0.99].map((share) => percentile(latenciesMs, share).toFixed(1)).join(' / ');
}

async function measure(kv: library.KvorumClient, endpoints: readonly string[], workload: string): Promise<string> {
  const lock = await kv.lock(`lock/${workload}`, { ttlMs: 3_000 });
  const args = [...process.execArgv, clientPath, libraryUrl, workload, ...endpoints];
  const neighbour = startProgram(process.execPath, args);
  // Compiling the neighbour's TypeScript is not part of its workload.
  await untilPrints(neighbour, /started/);
  let failedCount = 0;
  const time = async (call: () => Promise<unknown>): Promise<number> => {
    const startMs = performance.now();
    await call().catch(() => failedCount++);
    return performance.now() - startMs;
  };
  const puts: Promise<number>[] = [];
  const gets: Promise<number>[] = [];
  for (; !hasExited(neighbour); await sleep(50)) {
    puts.push(time(() => kv.put('quiet', 'x')));
    gets.push(time(() => kv.get('quiet')));
  }
  const [putMs, getMs] = [await Promise.all(puts), await Promise.all(gets)];
  const term = Math.max(...(await kv.status()).nodes.map((node) => node.term ?? 0));
  if (failedCount > 0 || lock.signal.aborted) process.exitCode = 1;
  else recordFigure(`${workload}: put p99 ms`, [[percentile(putMs, 0.99)]]);
  return (
    `${workload}: put ${formatLatencies(putMs)} ms, get ${formatLatencies(getMs)} ms (p50 / p99), ` +
    `${failedCount} failed, lock ${lock.signal.aborted ? 'LOST' : 'kept'}, term ${term}; ` +
    `neighbour ${await outputOf(neighbour, waitTimeoutMs)}`
  );
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
console.log(machineName());
try {
  pinToCore(0);
  const ports = await freePorts(6);
  const cluster = new KvorumCluster({ programDirectory: values.build, ports, timeoutMs: waitTimeoutMs });
  await cluster.bootstrap();
  pinToCore(1);
  const endpoints = cluster.members.map(({ address }) => address);
  const { connect } = (await import(libraryUrl)) as typeof library;
  const kv = await connect({ endpoints });
  onCleanup(() => kv.close());
  for (const workload of workloads.filter((name) => chosen.has(name))) {
    console.log(await measure(kv, endpoints, workload));
    await sleep(3_000);
  }
} finally {
  await cleanUpAll();
}
