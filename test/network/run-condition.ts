// Runs one condition on a cluster of its own, inside the namespaces that `run.ts` has created for it.

import assert from 'node:assert/strict';
import { Cluster } from './cluster.js';
import { conditions } from './conditions.js';
import { Hosts } from './hosts.js';
import { Workload } from './workload.js';

const [name = '', directory = '', build = ''] = process.argv.slice(2);
const condition = conditions[name] ?? assert.fail(`there is no condition ${name}`);
const hosts = new Hosts(directory);
const cluster = new Cluster(hosts, build);
const workload = new Workload(cluster);
process.on('disconnect', () => process.exit(1));
process.on('uncaughtExceptionMonitor', () => {
  for (const [node, log] of cluster.logs) console.error(`The log of ${node} ends with:\n${log}`);
});

await hosts.create();
await condition.prepare?.(hosts);
await cluster.start();
await workload.start();
const leader = await cluster.findLeader();
const bed = { hosts, cluster, workload, leader, follower: leader === 'n1' ? 'n2' : 'n1' } as const;
process.send?.('started');
await condition.run(bed);

const client = await cluster.connect();
if (condition.expiresLeases !== true) await workload.checkLeases(client);
await workload.checkWriters();
await workload.checkWatchers(client);
const resumed = workload.watchers.filter(({ errors }) => errors.length > 0);
for (const watcher of resumed)
  assert(condition.mayEndWatch?.(watcher, bed), `the watch (${watcher.name}) ended: ${watcher.errors.join('; ')}`);
const renewals = condition.expiresLeases
  ? ''
  : `; the slowest renewal took ${Math.round(workload.slowestRenewalMs)} ms`;
console.log(`${resumed.length} of ${workload.watchers.length} watchers resumed after an error${renewals}`);
process.exit(0);
