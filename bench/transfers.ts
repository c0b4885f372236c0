// npm run bench:run -- transfers: measures how much a long link slows down the transfer of a cluster's data.
//
//   npm run bench:run -- transfers [snapshot] [backup] [watch] [mirror-from] [mirror-to]
//     [--mebibytes 200] [--value-bytes 1024] [--round-trip-ms 150] [--megabits N] [--puts-per-second 0] [--rounds 3]
//
// Loads random values into three nodes. Each round runs a transfer through a proxy without a delay, and then through
// the proxy with the round trip and, if given, the bandwidth. The ratio is the median of the rounds' ratios.
//
//   snapshot     to a restarted member, from the offer to the arrival of the end (the default)
//   backup       to a client, without verification
//   watch        the replay of all history to a client
//   mirror-from  a mirror's first copy from a distant source into a single node
//   mirror-to    the same into a distant node
//
// --puts-per-second writes further values during the transfers. Exits with 1 if a member loses contact with its
// leader during a snapshot.

import { randomBytes } from 'node:crypto';
import { parseArgs } from 'node:util';
import { connect, type Kvorum } from '../src/client/index.js';
import { noDistance, type Distance } from '../src/local/distance.js';
import { startDelayingProxy } from '../src/local/peer-proxies.js';
import { Mirror } from '../src/mirror/mirror.js';
import { systemEnv } from '../src/mirror/outages.js';
import { DistantMember } from '../test/server/snapshots/distant-member.js';
import { cleanUpAll, onCleanup, startSingleNode } from '../test/e2e/processes.js';
import { until, waitTimeoutMs } from '../test/waiting.js';
import { median } from './ratios.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    mebibytes: { type: 'string', default: '200' },
    'value-bytes': { type: 'string', default: '1024' },
    'round-trip-ms': { type: 'string', default: '150' },
    megabits: { type: 'string', default: 'Infinity' },
    'puts-per-second': { type: 'string', default: '0' },
    rounds: { type: 'string', default: '3' },
  },
});

function numberOption(name: keyof typeof values, min: number): number {
  const value = Number(values[name]);
  if (value >= min) return value;
  throw new Error(`--${name} must be a number of at least ${min}, not ${values[name]}`);
}

const valueBytes = numberOption('value-bytes', 1);
const keyCount = Math.ceil((numberOption('mebibytes', 0.1) * 1_048_576) / valueBytes);
const putsPerSecond = numberOption('puts-per-second', 0);
const rounds = numberOption('rounds', 1);
const longLink = {
  roundTripMs: numberOption('round-trip-ms', 0),
  bytesPerSecond: 125_000 * numberOption('megabits', 0.1),
};

/** Returns the duration in milliseconds. */
type Transfer = (member: DistantMember, distance: Distance) => Promise<number>;

async function load(client: Kvorum): Promise<void> {
  const batchKeys = Math.min(1_000, Math.ceil(524_288 / valueBytes));
  for (let first = 0; first < keyCount; first += batchKeys) {
    const length = Math.min(batchKeys, keyCount - first);
    const bytes = randomBytes(length * valueBytes);
    const valueAt = (i: number): Buffer => bytes.subarray(i * valueBytes, (i + 1) * valueBytes);
    await client.batch(Array.from({ length }, (_, i) => ({ put: `key/${first + i}`, value: valueAt(i) })));
  }
}

/** Times `work` with a client that reaches one node over the distance. */
async function timeOver(distance: Distance, address: string, work: (client: Kvorum) => Promise<void>): Promise<number> {
  const proxy = await startDelayingProxy(Number(address.split(':')[1]), distance);
  onCleanup(() => proxy.close());
  await using client = await connect({ endpoints: [proxy.address], endpointsOnly: true, timeoutMs: waitTimeoutMs });
  const startedMs = performance.now();
  await work(client);
  return performance.now() - startedMs;
}

async function copy(source: Kvorum, target: Kvorum): Promise<void> {
  const controller = new AbortController();
  const options = { range: undefined, overwrite: false, switchOver: false, writer: 'bench', env: systemEnv };
  const mirror = new Mirror({ ...options, source, target, signal: controller.signal });
  const running = mirror.run();
  await Promise.race([running, until(() => mirror.progress()?.phase === 'following', 'the first copy')]);
  controller.abort();
  await running.catch(() => undefined);
}

const firstAddress = ({ cluster }: Pick<DistantMember, 'cluster'>): string => cluster.endpoints[0] ?? '';

const transfers: Readonly<Record<string, Transfer>> = {
  snapshot: async (member, distance) => {
    await member.leaveBehind();
    const tookMs = await member.receiveSnapshot(distance);
    if (member.leaderLossesDuringSnapshot > 0) {
      console.log(`${member.leaderLossesDuringSnapshot} changes of the leader were logged during the snapshot`);
      process.exitCode = 1;
    }
    await member.untilCaughtUp();
    return tookMs;
  },
  backup: (member, distance) =>
    timeOver(distance, firstAddress(member), async (client) => {
      let bytes = 0;
      for await (const { length } of await client.backup({ verify: false })) bytes += length;
      if (bytes < keyCount * valueBytes) throw new Error(`the backup has only ${bytes} bytes`);
    }),
  watch: (member, distance) =>
    timeOver(distance, firstAddress(member), async (client) => {
      let count = 0;
      for await (const { events } of client.watch({ prefix: 'key/', startAfter: 0 })) {
        count += events.length;
        if (count >= keyCount) return;
      }
    }),
  'mirror-from': async (member, distance) => {
    const target = await startSingleNode();
    const tookMs = await timeOver(distance, firstAddress(member), (source) => copy(source, target.client));
    await target.cluster.stopAll();
    return tookMs;
  },
  'mirror-to': async (member, distance) => {
    const target = await startSingleNode();
    const tookMs = await timeOver(distance, firstAddress(target), (client) => copy(member.client, client));
    await target.cluster.stopAll();
    return tookMs;
  },
};

/** Writes at the requested rate until cleanup. */
function startWrites(client: Kvorum): void {
  let count = 0;
  const startedMs = performance.now();
  const timer = setInterval(() => {
    while (count < (putsPerSecond * (performance.now() - startedMs)) / 1_000) {
      client.put(`load/${count++}`, randomBytes(valueBytes)).catch(() => undefined);
    }
  }, 10);
  onCleanup(() => clearInterval(timer));
}

async function measure(names: readonly string[]): Promise<void> {
  const unknown = names.find((name) => !Object.hasOwn(transfers, name));
  if (unknown !== undefined) throw new Error(`unknown transfer ${unknown}: use ${Object.keys(transfers).join(', ')}`);
  const member = await DistantMember.start({ logEntriesMax: 20 + Math.min(3 * putsPerSecond, 5_000) });
  await member.leaveBehind(() => load(member.client));
  // This first snapshot also warms up the sender.
  await member.receiveSnapshot(noDistance);
  startWrites(member.client);
  const seconds = (samplesMs: number[]): string => (median(samplesMs) / 1_000).toFixed(2);
  for (const [name, transfer] of Object.entries(transfers).filter(([name]) => names.includes(name))) {
    const [nearMs, farMs, ratios]: [number[], number[], number[]] = [[], [], []];
    for (let round = 0; round < rounds; round++) {
      const [near, far] = [await transfer(member, noDistance), await transfer(member, longLink)];
      nearMs.push(near);
      farMs.push(far);
      ratios.push(far / near);
    }
    console.log(
      `${name}: ${seconds(nearMs)} s without a delay, ${seconds(farMs)} s at ${longLink.roundTripMs} ms, ` +
        `ratio ${median(ratios).toFixed(2)} (${ratios.map((ratio) => ratio.toFixed(2)).join(', ')})`,
    );
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
await measure(positionals.length === 0 ? ['snapshot'] : positionals).finally(cleanUpAll);
