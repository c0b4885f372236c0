// npm run bench:run -- overload: offers a cluster two and five times the puts that it can take, and counts those that
// complete within their timeout. The limit is either the links between the members or one core for all three nodes.
//
//   npm run bench:run -- overload [--limit links,cpu] [--seconds 5] [--timeout-ms 2000] [--client DIRECTORY]
//
// The capacity is the rate of callers that each wait for their put, with enough callers to saturate the cluster. It is
// measured before and after each overload, which is repeated if the two differ by more than 15%. Counting starts once
// the backlog is a timeout old.
// `--client` uses the client of another built tree. It needs Linux, two cores and `taskset`.

import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { integerParser } from '../src/cli/terminal/options.js';
import type { KvorumClient, KvorumError } from '../src/client/index.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { connectBuild } from './builds.js';
import { startDistantKvorum } from './distant-systems.js';
import { machineName, pinToCore } from './machine.js';

const { values } = parseArgs({
  options: {
    limit: { type: 'string', default: 'links,cpu' },
    seconds: { type: 'string', default: '5' },
    'timeout-ms': { type: 'string', default: '2000' },
    client: { type: 'string', default: '.' },
  },
});
const seconds = integerParser(1, 600)(values.seconds);
const timeoutMs = integerParser(100, 60_000)(values['timeout-ms']);
const setups = [
  { limit: 'links', bytesPerSecond: 6_250_000, valueBytes: 50_000, callers: 32 },
  { limit: 'cpu', bytesPerSecond: undefined, valueBytes: 8_192, callers: 1_024 },
];
const warmUpMs = 10_000;
const capacityDriftMax = 1.15;
const attemptsMax = 4;

/** Resolves with `done`, or with the error's code and outcome. */
type Put = () => Promise<string>;

function createPut(clients: readonly KvorumClient[], valueBytes: number): Put {
  const value = randomBytes(valueBytes);
  let count = 0;
  return () =>
    (clients[++count % clients.length] as KvorumClient).put(`documents/${count % 500}`, value, { timeoutMs }).then(
      () => 'done',
      ({ code, outcome }: KvorumError) => `${code} (${outcome})`,
    );
}

async function measureCapacity(put: Put, callers: number, durationMs: number): Promise<number> {
  // The first second fills the queues, and the puts that empty them at the end are not counted either.
  const startMs = performance.now() + 1_000;
  const endMs = startMs + durationMs;
  let done = 0;
  const repeat = async (): Promise<void> => {
    while (performance.now() < endMs) {
      if ((await put()) === 'done' && performance.now() >= startMs && performance.now() < endMs) done++;
    }
  };
  await Promise.all(Array.from({ length: callers }, repeat));
  return (1_000 * done) / durationMs;
}

async function offer(put: Put, capacity: number, factor: number): Promise<{ rate: number; details: string }> {
  const startMs = performance.now();
  const countFromMs = startMs + (timeoutMs * factor) / (factor - 1);
  const endMs = countFromMs + 1_000 * seconds;
  const outcomes: Record<string, number> = {};
  let [offered, ended] = [0, 0];
  const record = (outcome: string): void => {
    ended++;
    const nowMs = performance.now();
    if (nowMs >= countFromMs && nowMs < endMs) outcomes[outcome] = (outcomes[outcome] ?? 0) + 1;
  };
  for (; performance.now() < endMs; await sleep(5)) {
    const due = ((performance.now() - startMs) * capacity * factor) / 1_000;
    for (; offered < due; offered++) void put().then(record);
  }
  while (ended < offered) await sleep(5);
  await put();
  const recoveryMs = Math.round(performance.now() - endMs);
  const details = `no backlog after ${recoveryMs} ms, ${JSON.stringify(outcomes)}`;
  return { rate: (outcomes['done'] ?? 0) / seconds, details };
}

async function measureOverloads(put: Put, callers: number): Promise<void> {
  await measureCapacity(put, callers, warmUpMs);
  let after = await measureCapacity(put, callers, 1_000 * seconds);
  for (const factor of [2, 5]) {
    for (let attempt = 1, isSteady = false; !isSteady; attempt++) {
      if (attempt > attemptsMax)
        throw new Error(
          `the capacity changed in each of ${attemptsMax} runs; use a quieter machine, or raise --seconds`,
        );
      const before = after;
      const { rate, details } = await offer(put, before, factor);
      after = await measureCapacity(put, callers, 1_000 * seconds);
      isSteady = Math.max(before / after, after / before) <= capacityDriftMax;
      const result = isSteady ? `${Math.round((200 * rate) / (before + after))}% of the capacity` : 'rejected';
      console.log(`  ${factor} times: ${result} (${before.toFixed(0)} before, ${after.toFixed(0)} after), ${details}`);
    }
  }
}

console.log(machineName());
for (const { limit, bytesPerSecond, valueBytes, callers } of setups) {
  if (!values.limit.split(',').includes(limit)) continue;
  try {
    pinToCore(0);
    const { addresses } = await startDistantKvorum('kvorum', '.', 0, bytesPerSecond);
    pinToCore(1);
    const put = createPut(await connectBuild(values.client, addresses), valueBytes);
    console.log(`limited by ${limit}, in puts of ${valueBytes} bytes a second:`);
    await measureOverloads(put, callers);
  } finally {
    await cleanUpAll();
  }
}
