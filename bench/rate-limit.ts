// npm run bench:run -- rate-limit: the kit's rate limiter on one node, beside rate-limiter-flexible on one Redis.
//
//   npm run bench:run -- rate-limit [--rounds 5] [--seconds 1.5]
//
// Both servers sync every write before they respond. This process makes the calls over one connection to each, from 100
// concurrent callers unless a load says otherwise. After a round of warm-up, the systems alternate, and the medians are
// reported. The packages are installed outside the repository. REDIS_BIN names the directory of Redis if it is not on PATH.

import { hash } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { rateLimiter } from '../src/kit/index.js';
import { cleanUpAll, onCleanup, startCluster } from '../test/e2e/processes.js';
import { median } from './kit-loads.js';
import { startRedis } from './kit-peers.js';
import { load } from './node-clients.js';

/** Resolves with whether the call is allowed. */
type Take = (id: string) => Promise<boolean>;
type OpenLimiter = (name: string, limit: number) => Take;

interface Load {
  readonly name: string;
  readonly callers: number;
  readonly ids: number;
  readonly isAllowed: boolean;
}

interface Flexible {
  RateLimiterRedis: new (options: object) => { consume(id: string): Promise<unknown> };
}

const loads: readonly Load[] = [
  { name: 'allowed, 10,000 ids', callers: 100, ids: 10_000, isAllowed: true },
  { name: 'allowed, one id', callers: 100, ids: 1, isAllowed: true },
  { name: 'refused, one id', callers: 100, ids: 1, isAllowed: false },
  { name: 'allowed, one caller', callers: 1, ids: 1, isAllowed: true },
];
const windowMs = 3_600_000;
const packages = ['rate-limiter-flexible@11.10.0', 'ioredis@6.2.0'];
const peersDirectory = join(tmpdir(), `kvorum-limiter-peers-${hash('sha256', packages.join()).slice(0, 8)}`);

const { values } = parseArgs({
  options: { rounds: { type: 'string', default: '5' }, seconds: { type: 'string', default: '1.5' } },
});
const rounds = integerParser(1, 100)(values.rounds);
const phaseMs = 1_000 * Number(values.seconds);
if (!(phaseMs > 0)) throw new Error(`--seconds must be a number above 0, not ${values.seconds}`);

async function startKvorum(): Promise<OpenLimiter> {
  const { client } = await startCluster({}, 1);
  return (name, limit) => {
    const limiter = rateLimiter(client, `${name}/`, { limit, windowMs });
    return async (id) => (await limiter.take(id)).allowed;
  };
}

async function startFlexible(): Promise<OpenLimiter> {
  const { RateLimiterRedis } = (await load<{ default: Flexible }>('rate-limiter-flexible', peersDirectory, packages))
    .default;
  type IoRedis = { Redis: new (port: number, host: string) => { disconnect(): void } };
  const { Redis } = await load<IoRedis>('ioredis', peersDirectory, packages);
  const storeClient = new Redis((await startRedis()).port, '127.0.0.1');
  onCleanup(() => storeClient.disconnect());
  return (keyPrefix, points) => {
    const limiter = new RateLimiterRedis({ storeClient, keyPrefix, points, duration: windowMs / 1_000 });
    // It rejects with an Error for a failure, and with a plain result for a refusal.
    return (id) =>
      limiter.consume(id).then(
        () => true,
        (refusal: unknown) => (refusal instanceof Error ? Promise.reject(refusal) : false),
      );
  };
}

async function measureCallsPerSecond(take: Take, { name, callers, ids, isAllowed }: Load): Promise<number> {
  if (!isAllowed) await take('0');
  const startMs = performance.now();
  let calls = 0;
  const call = async (): Promise<void> => {
    while (performance.now() - startMs < phaseMs)
      if ((await take(`${calls++ % ids}`)) !== isAllowed) throw new Error(`a call of "${name}" got the wrong decision`);
  };
  await Promise.all(Array.from({ length: callers }, call));
  return (1_000 * calls) / (performance.now() - startMs);
}

async function compare(): Promise<void> {
  const systems = [await startKvorum(), await startFlexible()];
  const rows = [['calls per second', 'kvorum', 'Redis', 'kvorum / Redis']];
  for (const [at, one] of loads.entries()) {
    const limiters = systems.map((open) => open(`load${at}`, one.isAllowed ? 1e9 : 1));
    const samples = limiters.map((): number[] => []);
    for (let round = 0; round <= rounds; round++) {
      for (const [system, take] of limiters.entries()) {
        const rate = await measureCallsPerSecond(take, one);
        if (round > 0) samples[system]?.push(rate);
      }
    }
    const [own = [], other = []] = samples;
    const ratios = own.map((rate, round) => (rate / (other[round] ?? NaN)).toFixed(2));
    rows.push([one.name, ...samples.map((rates) => median([...rates]).toFixed(0)), ratios.join(' ')]);
  }
  console.log(alignColumns(rows, [1, 2]).join('\n'));
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
try {
  await compare();
} finally {
  await cleanUpAll();
}
