// npm run bench:run -- operations: measures the impact of maintenance on a large cluster, on this machine.
//
//   npm run bench:run -- operations [replace] [compact] [scrub] [--keys 1000000]
//                               [--writers 64] [--seconds 10]
//
// replace: the longest gap between acknowledged puts while a follower and then the leader are replaced.
// compact: rewrites all keys and compacts history, until every node has reclaimed 80% of the old versions'
// space.
// scrub: the effect on puts while `kvorum scrub` verifies the leader. Puts must keep 90% of their rate.

import { parseArgs } from 'node:util';
import { measureMemory } from '../src/cli/bench/processes.js';
import type { KvorumClient } from '../src/client/index.js';
import { ChangingCluster, untilVoters } from '../test/e2e/changing-cluster.js';
import { connectTo, currentLeader, cleanUpAll, runCommand } from '../test/e2e/processes.js';
import { aWhile, until } from '../test/waiting.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    keys: { type: 'string', default: '1000000' },
    writers: { type: 'string', default: '64' },
    seconds: { type: 'string', default: '10' },
  },
});
const keyCount = Number(values.keys);
const writerCount = Number(values.writers);
const seconds = Number(values.seconds);
const value = 'x'.repeat(256);
/** The size of one version in the store, including its key and metadata. */
const versionBytes = value.length + 100;
const mebibyte = 1_048_576;
const keyOf = (number: number): string => `bench/${String(number % keyCount).padStart(9, '0')}`;

interface Bench {
  readonly cluster: ChangingCluster;
  readonly client: KvorumClient;
}

interface Stats {
  readonly seconds: number;
  readonly perSecond: number;
  readonly p99Ms: number;
  readonly longestGapMs: number;
  /** The largest peak growth of any node. */
  readonly grownBytes: number;
}

/** Runs closed-loop puts until `action` finishes, and for at least `secondsMin`. */
async function putsDuring({ cluster, client }: Bench, action: () => Promise<unknown>, secondsMin = 0): Promise<Stats> {
  const nodes = [...cluster.seats].map(([id, { command }]) => ({ id, pid: command.child.pid ?? 0 }));
  const before = new Map(measureMemory(nodes).map(({ id, rssAnonBytes }) => [id, rssAnonBytes]));
  const tookMs: number[] = [];
  const startedMs = performance.now();
  let [isRunning, lastMs, longestGapMs, grownBytes] = [true, startedMs, 0, 0];
  const write = async (writer: number): Promise<void> => {
    for (let number = writer * 7_919; isRunning; number += writerCount) {
      const sentMs = performance.now();
      await client.put(keyOf(number), value);
      const nowMs = performance.now();
      tookMs.push(nowMs - sentMs);
      longestGapMs = Math.max(longestGapMs, nowMs - lastMs);
      lastMs = nowMs;
    }
  };
  const poll = async (): Promise<void> => {
    for (; isRunning; await aWhile(100)) {
      for (const { id, rssAnonBytes } of measureMemory(nodes)) {
        grownBytes = Math.max(grownBytes, rssAnonBytes - (before.get(id) ?? rssAnonBytes));
      }
    }
  };
  const writers = Array.from({ length: writerCount }, (_, writer) => write(writer));
  const looking = poll();
  await Promise.all([action(), aWhile(secondsMin * 1_000)]);
  isRunning = false;
  await Promise.all([...writers, looking]);
  const took = (performance.now() - startedMs) / 1_000;
  const p99Ms = tookMs.sort((a, b) => a - b)[Math.floor(tookMs.length * 0.99)] ?? NaN;
  return { seconds: took, perSecond: tookMs.length / took, p99Ms, longestGapMs, grownBytes };
}

/** Prints one line that compares puts during `action` with puts on the idle cluster before and after. */
async function report(bench: Bench, what: string, action: () => Promise<unknown>): Promise<void> {
  const quietly = (): Promise<Stats> => putsDuring(bench, () => Promise.resolve(), seconds);
  const before = await quietly();
  const during = await putsDuring(bench, action);
  const after = await quietly();
  const part = (200 * during.perSecond) / (before.perSecond + after.perSecond);
  const ms = (of: (stats: Stats) => number): string =>
    `${of(during).toFixed(0)} ms (${of(before).toFixed(0)} before, ${of(after).toFixed(0)} after)`;
  console.log(
    `${what}: ${during.seconds.toFixed(1)} s; ` +
      `puts ${Math.round(during.perSecond)}/s (${part.toFixed(0)} %), p99 ${ms(({ p99Ms }) => p99Ms)}, ` +
      `longest gap ${ms(({ longestGapMs }) => longestGapMs)}; ` +
      `a node grew by at most ${Math.round(during.grownBytes / mebibyte)} MiB`,
  );
}

async function replaceTwo(bench: Bench): Promise<void> {
  const { cluster, client } = bench;
  const replace = async (old: string, name: string): Promise<void> => {
    await cluster.join(name, ['--replace', old]);
    await cluster.endsByItself(old);
  };
  const leader = await currentLeader(client);
  const [follower = ''] = [...cluster.seats.keys()].filter((name) => name !== leader);
  await report(bench, 'a follower is replaced', () => replace(follower, 'm1'));
  await report(bench, 'the leader is replaced', async () => replace(await currentLeader(client), 'm2'));
}

async function compactAll(bench: Bench): Promise<void> {
  const { client } = bench;
  await fill(client);
  const storeBytes = async (): Promise<number> =>
    Math.max(...(await client.status()).nodes.map(({ dbBytes }) => dbBytes ?? 0));
  await report(bench, 'superseded versions are removed', async () => {
    const before = await storeBytes();
    const { revision } = await client.put(keyOf(0), value);
    await client.compact(revision);
    const freedBytes = async (): Promise<number> => {
      const written = (await client.put(keyOf(0), value)).revision - revision;
      return before + written * versionBytes - (await storeBytes());
    };
    await until(async () => {
      await aWhile(1_000);
      return (await freedBytes()) >= 0.8 * keyCount * versionBytes;
    }, 'the space of what was compacted');
  });
}

async function scrubLeader(bench: Bench): Promise<void> {
  const leader = await currentLeader(bench.client);
  await report(bench, 'the leader is scrubbed', async () => {
    const environment = { KVORUM_ENDPOINTS: bench.cluster.endpoints.join() };
    const { code, stdout, stderr } = await runCommand(['scrub', '--node', leader, '--timeout', '1m'], {
      environment,
    });
    if (code !== 0) throw new Error(stderr);
    console.log(stdout.trimEnd());
  });
}

function secondsSince(startedMs: number): string {
  return ((performance.now() - startedMs) / 1_000).toFixed(1);
}

async function fill(client: KvorumClient): Promise<void> {
  const startedMs = performance.now();
  const batchKeys = 1_000;
  for (let first = 0; first < keyCount; first += batchKeys) {
    const numbers = Array.from({ length: Math.min(batchKeys, keyCount - first) }, (_, at) => first + at);
    await client.batch(numbers.map((number) => ({ put: keyOf(number), value })));
  }
  console.log(`${keyCount} keys of ${value.length} bytes were written in ${secondsSince(startedMs)} s`);
}

const parts = {
  replace: replaceTwo,
  compact: compactAll,
  scrub: scrubLeader,
} as const;
const chosen = Object.entries(parts).filter(([name]) => positionals.length === 0 || positionals.includes(name));
for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
try {
  const cluster = await ChangingCluster.begin(8, ['n1', 'n2', 'n3']);
  const client = await connectTo(cluster.endpoints);
  await untilVoters(client, ['n1', 'n2', 'n3']);
  await fill(client);
  for (const [, part] of chosen) await part({ cluster, client });
} finally {
  await cleanUpAll();
}
