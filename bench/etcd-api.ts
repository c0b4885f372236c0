// npm run bench:run -- etcd-api: compares kvorum's etcd API with etcd, both through etcd's Go client on three nodes.
// Needs Go, the client and etcd (bench/etcd/etcd.sh install, or ETCD_BIN). Takes about 2 minutes.
//
//   npm run bench:run -- etcd-api [rates] [list] [failover] [--seconds 1] [--rounds 3] [--keys 100000] [--no-etcd]
//     [--operations put,get] [--clients 1000,64]
//
// rates: puts and linearizable gets of 256-byte values of 1,000 keys, by 64 and by 1,000 clients.
// list: the time to read `--keys` keys at a new revision in pages of 500, with the count of every page checked.
// failover: the longest time without a successful put by 8 clients, when the leader gets SIGKILL. A put times
// out after 100 ms, because etcd never responds to one that a follower has forwarded to the dead leader.
// The systems take turns, and each ratio is the median of the rounds.

import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import {
  alternately,
  comparisonRow,
  fill,
  open,
  printComparison,
  runWithoutFailures,
  startSystems,
  untilServing,
  type System,
} from './etcd-systems.js';
import type { Limits, Measured } from './systems.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '3' },
    keys: { type: 'string', default: '100000' },
    operations: { type: 'string', default: 'put,get' },
    // The higher rate of 1,000 clients warms the nodes up sooner, so it comes first.
    clients: { type: 'string', default: '1000,64' },
    'no-etcd': { type: 'boolean', default: false },
  },
});

const roundCount = Number(values.rounds);
const rateKeys = 1_000;
const rateGoals: Readonly<Record<string, string>> = { put: '>= 1.1', get: '>= 1.1' };
/** V8 optimizes by the number of calls, not by time. */
const warmUp: Limits = { operationsMax: 40_000, seconds: 12 };
const failoverSeconds = 3;
const killAfterMs = 300;

async function compareRates(systems: readonly System[]): Promise<string[][]> {
  const rows: string[][] = [];
  for (const system of systems) await fill(system, rateKeys);
  for (const clients of values.clients.split(',').map(Number)) {
    for (const operation of values.operations.split(',')) {
      const loads = systems.map((system) => open(system, clients, rateKeys, `-op=${operation}`));
      for (const load of loads) await runWithoutFailures(load, warmUp);
      const results = await alternately(loads, roundCount, (load) =>
        runWithoutFailures(load, { seconds: Number(values.seconds) }),
      );
      for (const load of loads) load.close();
      rows.push(
        comparisonRow(
          `${operation}s per second, ${clients} clients`,
          rateGoals[operation] ?? '',
          results,
          (run) => run.operationsPerSecond,
        ),
        comparisonRow('  CPU µs per call, servers', '', results, (run) => run.processorMicroseconds - clientCpuOf(run)),
        comparisonRow('  CPU µs per call, client', '', results, clientCpuOf),
      );
    }
  }
  return rows;
}

function clientCpuOf({ processorMicrosecondsOf }: Measured): number {
  return processorMicrosecondsOf['load'] ?? NaN;
}

async function compareListing(systems: readonly System[]): Promise<string[][]> {
  const keys = Number(values.keys);
  for (const system of systems) await fill(system, keys);
  const loads = systems.map((system) => open(system, 1, keys, '-op=list', '-timeout=10m'));
  const results = await alternately(loads, roundCount, (load) => runWithoutFailures(load, { operationsMax: 1 }));
  for (const load of loads) load.close();
  return [comparisonRow(`ms to list ${keys} keys`, '<= 2', results, (run) => run.p50Ms)];
}

async function compareFailover(systems: readonly System[]): Promise<string[][]> {
  const results = await alternately(systems, roundCount, async (system) => {
    const leader = await untilServing(system);
    const load = open(system, 8, rateKeys, '-timeout=100ms');
    await load.run({ seconds: 0.3 });
    const running = load.run({ seconds: failoverSeconds });
    await aWhile(killAfterMs);
    process.kill(assertDefined(system.processes[leader], 'leader').pid, 'SIGKILL');
    const { longestPauseMs = NaN } = await running;
    load.close();
    await system.restart(leader);
    await untilServing(system);
    return longestPauseMs;
  });
  return [comparisonRow('ms of pause after a leader kill', '<= 0.2', results, (pauseMs) => pauseMs)];
}

try {
  const systems = await startSystems(!values['no-etcd']);
  for (const [name, part] of Object.entries({
    rates: compareRates,
    list: compareListing,
    failover: compareFailover,
  })) {
    if (positionals.length > 0 && !positionals.includes(name)) continue;
    printComparison(systems, await part(systems));
  }
} finally {
  await cleanUpAll();
}
