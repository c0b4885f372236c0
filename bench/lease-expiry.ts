// npm run bench:run -- lease-expiry: how late a dead holder's lease expires after a failover, compared with etcd.
// Needs etcd (bench/etcd/etcd.sh install, or ETCD_BIN). Mostly waits, for about 40 s per round and fault.
//
//   npm run bench:run -- lease-expiry [--ttl 15] [--rounds 3] [--faults kill,hang] [--no-etcd]
//
// Each system has three members with default settings, and is used through the JSON API of etcd. A holder puts a key on
// a lease of `--ttl` seconds, renews it once, and then stays silent. Half a TTL after that renewal, the leader gets
// SIGKILL (kill) or SIGSTOP (hang, like a failed machine). A follower is asked for the key every 20 ms. The figure is
// the time from the renewal's request until the key is gone, minus the TTL. The systems take turns.

import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import { startDistantEtcd, startDistantKvorum } from './distant-systems.js';
import { alternately, post, untilServing, type System } from './etcd-systems.js';
import { machineName } from './machine.js';
import { median } from './ratios.js';

const { values } = parseArgs({
  options: {
    ttl: { type: 'string', default: '15' },
    rounds: { type: 'string', default: '3' },
    faults: { type: 'string', default: 'kill,hang' },
    'no-etcd': { type: 'boolean', default: false },
  },
});
const ttlSeconds = integerParser(5, 600)(values.ttl);
const roundCount = integerParser(1, 100)(values.rounds);
const faults = values.faults.split(',');
if (faults.some((fault) => fault !== 'kill' && fault !== 'hang'))
  throw new Error(`--faults must list kill or hang, not ${values.faults}`);

const ttlMs = 1_000 * ttlSeconds;
const pollIntervalMs = 20;
/** A lease that was counted from its grant instead of its renewal would expire this much too early. */
const renewalDelayMs = 1_000;
const key = btoa('holder');

/** A serializable read also succeeds during the election. */
async function hasKey(address: string): Promise<boolean> {
  const { kvs = [] } = (await post(address, 'kv/range', { key, serializable: true })) as { kvs?: unknown[] };
  return kvs.length > 0;
}

async function measureLatenessMs(system: System, fault: string): Promise<number> {
  const leader = await untilServing(system);
  const { pid } = assertDefined(system.processes[leader], 'leader');
  const follower = assertDefined(system.addresses.toSpliced(leader, 1)[0], 'follower');
  const { ID } = (await post(follower, 'lease/grant', { TTL: ttlSeconds })) as { ID: string };
  await post(follower, 'kv/put', { key, value: key, lease: ID });
  await aWhile(renewalDelayMs);
  const renewedAtMs = performance.now();
  const { result } = (await post(follower, 'lease/keepalive', { ID })) as { result?: { TTL?: string } };
  if (Number(result?.TTL) !== ttlSeconds) throw new Error(`${system.name} did not renew the lease`);
  await aWhile(renewedAtMs + ttlMs / 2 - performance.now());
  process.kill(pid, fault === 'kill' ? 'SIGKILL' : 'SIGSTOP');
  while (await hasKey(follower)) {
    if (performance.now() - renewedAtMs > 4 * ttlMs) throw new Error(`${system.name} did not expire the lease`);
    await aWhile(pollIntervalMs);
  }
  const latenessMs = performance.now() - renewedAtMs - ttlMs;
  if (fault === 'hang') process.kill(pid, 'SIGCONT');
  else await system.restart(leader);
  return latenessMs;
}

try {
  const systems = [await startDistantKvorum('kvorum', resolve(import.meta.dirname, '..'), 0)];
  if (!values['no-etcd']) systems.push(await startDistantEtcd(0));
  const rows = [['fault', '', 'median ms late', 'each round, ms']];
  for (const fault of faults) {
    const results = await alternately(systems, roundCount, (system) => measureLatenessMs(system, fault));
    for (const [index, roundsMs] of results.entries()) {
      const each = roundsMs.map((ms) => ms.toFixed(0)).join(' ');
      rows.push([fault, systems[index]?.name ?? '', median(roundsMs).toFixed(0), each]);
    }
  }
  console.log([`${machineName()}, Node ${process.version}, TTL ${ttlSeconds} s`, ...alignColumns(rows)].join('\n'));
} finally {
  await cleanUpAll();
}
