// npm run bench:run -- failover: the write pause after a leader kill when the members are far apart, compared with etcd.
// Needs etcd (bench/etcd/etcd.sh install, or ETCD_BIN). Mostly waits, for about two minutes per round trip.
//
//   npm run bench:run -- failover [--round-trips 0,30,80] [--kills 12] [--before BUILT_TREE] [--no-etcd]
//
// Each system has three members with default settings. The members reach each other through proxies that add the
// round trip; 0 is plain loopback. The client is next to every member: every 20 ms it sends a put to one of the two
// followers in turn, through the JSON API of etcd, without waiting for earlier puts. The leader gets SIGKILL, and
// the pause lasts until the first put that was sent after the kill succeeds. The systems take turns.
// `--before` also measures the kvorum of another built tree.

import { Agent, request } from 'node:http';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { aWhile, waitTimeoutMs } from '../test/waiting.js';
import { startDistantEtcd, startDistantKvorum } from './distant-systems.js';
import { alternately, untilServing, type System } from './etcd-systems.js';
import { median } from './ratios.js';
import { recordFigure } from './report/record.js';

const { values } = parseArgs({
  options: {
    'round-trips': { type: 'string', default: '0,30,80' },
    kills: { type: 'string', default: '12' },
    before: { type: 'string' },
    'no-etcd': { type: 'boolean', default: false },
  },
});

const putIntervalMs = 20;
/** Long enough for a restarted member to connect to both others. */
const loadBeforeKillMs = 1_500;

const putBody = JSON.stringify({ key: btoa('failover'), value: btoa('x'.repeat(256)) });

/** Resolves with whether the put succeeded. `fetch` would take enough CPU time to delay the proxies. */
function put(agent: Agent, address: string): Promise<boolean> {
  return new Promise((finish) => {
    request(`http://${address}/v3/kv/put`, { method: 'POST', agent }, (response) => {
      response.resume();
      finish(response.statusCode === 200);
    })
      .on('error', () => finish(false))
      .end(putBody);
  });
}

async function measurePauseMs(system: System): Promise<number> {
  const leader = await untilServing(system);
  const followers = system.addresses.toSpliced(leader, 1);
  const agent = new Agent({ keepAlive: true });
  // The random part varies the time since the last heartbeat.
  const killAtMs = performance.now() + loadBeforeKillMs + Math.random() * 100;
  let killedAtMs = Infinity;
  let pauseMs: number | undefined;
  for (let count = 0; pauseMs === undefined; count++) {
    if (killedAtMs === Infinity && performance.now() >= killAtMs) {
      process.kill(assertDefined(system.processes[leader], 'leader').pid, 'SIGKILL');
      killedAtMs = performance.now();
    }
    const sentAtMs = performance.now();
    if (sentAtMs - killedAtMs > waitTimeoutMs) throw new Error(`${system.name} did not recover from the kill`);
    void put(agent, assertDefined(followers[count % followers.length], 'follower')).then((isDone) => {
      if (isDone && sentAtMs >= killedAtMs) pauseMs ??= performance.now() - killedAtMs;
    });
    await aWhile(putIntervalMs);
  }
  agent.destroy();
  await system.restart(leader);
  return pauseMs;
}

async function measureAt(roundTripMs: number): Promise<string[][]> {
  const systems = [await startDistantKvorum('kvorum', resolve(import.meta.dirname, '..'), roundTripMs)];
  if (values.before !== undefined) systems.push(await startDistantKvorum('before', values.before, roundTripMs));
  if (!values['no-etcd']) systems.push(await startDistantEtcd(roundTripMs));
  const results = await alternately(systems, Number(values.kills), measurePauseMs);
  recordFigure(`pause ms at a round trip of ${roundTripMs} ms`, results);
  return results.map((pausesMs, index) => {
    const statsMs = [median(pausesMs), Math.max(...pausesMs)];
    return [
      `${roundTripMs} ms`,
      systems[index]?.name ?? '',
      ...statsMs.map((ms) => ms.toFixed(0)),
      ...statsMs.map((ms) => (roundTripMs === 0 ? '' : (ms / roundTripMs).toFixed(1))),
      pausesMs.map((ms) => ms.toFixed(0)).join(' '),
    ];
  });
}

const head = ['round trip', '', 'median ms', 'worst ms', 'median in round trips', 'worst', 'each kill, ms'];
for (const roundTripMs of values['round-trips'].split(',').map(Number)) {
  try {
    console.log(`${alignColumns([head, ...(await measureAt(roundTripMs))]).join('\n')}\n`);
  } finally {
    await cleanUpAll();
  }
}
