// npm run bench:run -- overload: offers a cluster two and five times the puts that it can take, and counts those that
// complete within their timeout. The limit is either the links between the members or one core for all three nodes.
//
//   npm run bench:run -- overload [--limit links,cpu] [--seconds 5] [--timeout-ms 2000] [--client DIRECTORY]
//
// The capacity is the rate of callers that each wait for their put. Counting starts once the backlog is a timeout old.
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
  { limit: 'cpu', bytesPerSecond: undefined, valueBytes: 8_192, callers: 256 },
];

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
  const startMs = performance.now();
  let done = 0;
  const repeat = async (): Promise<void> => {
    while (performance.now() < startMs + durationMs) if ((await put()) === 'done') done++;
  };
  await Promise.all(Array.from({ length: callers }, repeat));
  return (1_000 * done) / (performance.now() - startMs);
}

async function offer(put: Put, capacity: number, factor: number): Promise<string> {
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
  const percent = Math.round((100 * (outcomes['done'] ?? 0)) / seconds / capacity);
  const recoveryMs = Math.round(performance.now() - endMs);
  return `${factor} times: ${percent}% of the capacity, no backlog after ${recoveryMs} ms, ${JSON.stringify(outcomes)}`;
}

console.log(machineName());
for (const { limit, bytesPerSecond, valueBytes, callers } of setups) {
  if (!values.limit.split(',').includes(limit)) continue;
  try {
    pinToCore(0);
    const { addresses } = await startDistantKvorum('kvorum', '.', 0, bytesPerSecond);
    pinToCore(1);
    const put = createPut(await connectBuild(values.client, addresses), valueBytes);
    await measureCapacity(put, callers, 2_000);
    const capacity = await measureCapacity(put, callers, 1_000 * seconds);
    console.log(`limited by ${limit}: ${Math.round(capacity)} puts of ${valueBytes} bytes a second`);
    for (const factor of [2, 5]) console.log(`  ${await offer(put, capacity, factor)}`);
  } finally {
    await cleanUpAll();
  }
}
