// npm run bench:run -- new-connections: the time of a lease renewal on a new connection to a busy node, compared with one
// on an open connection.
//
//   npm run bench:run -- new-connections [--loads http,native,grpc] [--seconds 8] [--tls]
//
// Another process puts on 500 connections of the given kind, and opens 100 HTTP connections a second for one put each.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { startTemporaryCluster } from '../src/cli/bench/temporary-cluster.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { until } from '../test/waiting.js';
import { machineName } from './machine.js';
import { createPoster, toEndpoint, type Poster } from './new-connections-client.js';
import { parseChoices } from './options.js';
import { median } from './ratios.js';

const { values } = parseArgs({
  options: {
    loads: { type: 'string' },
    seconds: { type: 'string', default: '8' },
    tls: { type: 'boolean', default: false },
  },
});
const durationMs = 1_000 * integerParser(1, 600)(values.seconds);

async function timeRenewals(post: Poster): Promise<number[]> {
  const timesMs: number[] = [];
  for (const endMs = performance.now() + durationMs; performance.now() < endMs; await sleep(100 * Math.random())) {
    const startMs = performance.now();
    await post('/v3/lease/keepalive', '{"ID":1}');
    timesMs.push(performance.now() - startMs);
  }
  return timesMs;
}

function describe(timesMs: readonly number[]): string {
  return `median ${median(timesMs).toFixed(0)} ms, longest ${Math.max(...timesMs).toFixed(0)} ms`;
}

console.log(machineName());
for (const load of parseChoices('--loads', values.loads, ['http', 'native', 'grpc'])) {
  const temporary = await startTemporaryCluster({ nodes: 1, ops: [], tls: values.tls });
  const { endpoints, tls } = temporary.cluster;
  const target = { address: assertDefined(endpoints[0], 'the address of the node'), tls };
  const endpoint = await toEndpoint(target);
  const onOpen = createPoster(endpoint, true);
  await until(() => onOpen('/v3/lease/grant', '{"ID":1,"TTL":600}'), 'a lease');
  const busy = fork(new URL('new-connections-load.ts', import.meta.url), [load, JSON.stringify(target)]);
  try {
    await once(busy, 'message', { signal: AbortSignal.timeout(60_000) });
    const [open, fresh] = await Promise.all([timeRenewals(onOpen), timeRenewals(createPoster(endpoint, false))]);
    if (busy.exitCode !== null) throw new Error('the load has failed');
    const ratio = (median(fresh) / median(open)).toFixed(2);
    console.log(`${load}: ratio ${ratio}; open: ${describe(open)}; new: ${describe(fresh)}`);
  } finally {
    busy.kill();
    await temporary.stopAndRemove();
  }
}
