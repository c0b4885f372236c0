// npm run bench:run -- new-connections: the time of a lease renewal on a new connection to a busy node, compared with one
// on an open connection.
//
//   npm run bench:run -- new-connections [--loads http,native,grpc] [--seconds 8] [--tls] [--member]
//
// Another process puts on 500 connections of the given kind, and opens 100 HTTP connections a second for one put each.
// With --member, the busy node leads three members. After the renewals, a follower is killed and restarted, and the time
// until it serves a linearizable read is compared with that before the load.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { startTemporaryCluster } from '../src/cli/bench/temporary-cluster.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { connect } from '../src/client/index.js';
import type { LocalCluster } from '../src/local/local-cluster.js';
import { until } from '../test/waiting.js';
import { machineName } from './machine.js';
import { createPoster, toEndpoint, type Poster } from './new-connections-client.js';
import { parseChoices } from './options.js';
import { median } from './ratios.js';

const { values } = parseArgs({
  options: {
    loads: { type: 'string' },
    seconds: { type: 'string', default: '8' },
    member: { type: 'boolean', default: false },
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

/** The follower needs its links to and from the leader, and the entries that it has missed. */
async function timeRestart(cluster: LocalCluster, follower: { id: string; address: string }): Promise<string> {
  const post = createPoster(await toEndpoint({ address: follower.address, tls: cluster.tls }), false);
  await cluster.kill(follower.id);
  const startMs = performance.now();
  cluster.start(follower.id);
  await until(() => post('/v3/kv/range', '{"key":"aw=="}'), `${follower.id} to serve`);
  return `${(performance.now() - startMs).toFixed(0)} ms`;
}

async function findLeaderId({ endpoints, tls }: LocalCluster): Promise<string | undefined> {
  const kv = await connect({ endpoints, tls, timeoutMs: 30_000 });
  await kv.put('k', 'x');
  const { leader } = await kv.status();
  await kv.close();
  return leader;
}

function describe(timesMs: readonly number[]): string {
  return `median ${median(timesMs).toFixed(0)} ms, longest ${Math.max(...timesMs).toFixed(0)} ms`;
}

console.log(machineName());
for (const load of parseChoices('--loads', values.loads, ['http', 'native', 'grpc'])) {
  const temporary = await startTemporaryCluster({
    nodes: values.member ? 3 : 1,
    ops: [],
    failover: values.member,
    tls: values.tls,
  });
  const { cluster } = temporary;
  const leaderId = await findLeaderId(cluster);
  const leader = cluster.nodes.find(({ id }) => id === leaderId);
  const follower = cluster.nodes.find((node) => node !== leader);
  const idleRestart = follower && (await timeRestart(cluster, follower));
  const target = { address: assertDefined(leader, 'the leader').address, tls: cluster.tls };
  const endpoint = await toEndpoint(target);
  const onOpen = createPoster(endpoint, true);
  await until(() => onOpen('/v3/lease/grant', '{"ID":1,"TTL":600}'), 'a lease');
  const busy = fork(new URL('new-connections-load.ts', import.meta.url), [load, JSON.stringify(target)]);
  try {
    await once(busy, 'message', { signal: AbortSignal.timeout(60_000) });
    const [open, fresh] = await Promise.all([timeRenewals(onOpen), timeRenewals(createPoster(endpoint, false))]);
    if (follower !== undefined)
      console.log(`${load}: a follower restarts in ${await timeRestart(cluster, follower)}; idle: ${idleRestart}`);
    if (busy.exitCode !== null) throw new Error('the load has failed');
    const ratio = (median(fresh) / median(open)).toFixed(2);
    console.log(`${load}: ratio ${ratio}; open: ${describe(open)}; new: ${describe(fresh)}`);
  } finally {
    busy.kill();
    await temporary.stopAndRemove();
  }
}
