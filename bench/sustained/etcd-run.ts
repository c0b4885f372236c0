// Runs a workload of overwrites on three etcd members that compact their history automatically.

import { mebibyte } from '../../src/base/settings.js';
import { MetricSamples } from '../../src/cli/doctor/samples.js';
import { openEtcdLoad, startEtcdMembers } from '../systems.js';
import { printRow, type RunOptions } from './kvorum-run.js';
import type { Overwrites } from './workloads.js';

const metricsUrl = 'http://127.0.0.1:12379/metrics';

/** Returns the puts per second after the first third of the run. */
export async function runOnEtcd(overwrites: Overwrites, { seconds, rowSeconds, shape }: RunOptions): Promise<number> {
  const { writers: clients, keys, valueBytes, putsPerWrite } = { ...overwrites, ...shape };
  // kvorum keeps a minute of history under such a load. etcd's script passes the environment on to its members.
  process.env['ETCD_AUTO_COMPACTION_MODE'] = 'periodic';
  process.env['ETCD_AUTO_COMPACTION_RETENTION'] = '1m';
  const { processes } = await startEtcdMembers();
  const workload = { operation: 'put', clients, valueBytes, distribution: 'sequential' } as const;
  const load = openEtcdLoad(processes, workload, keys, putsPerWrite === 1 ? [] : ['-op=batch']);
  printRow(['second', 'ops/s', 'p99 ms', 'failed', 'store', 'in use']);
  const rates: number[] = [];
  for (let second = rowSeconds; second <= seconds; second += rowSeconds) {
    const { operationsPerSecond, p99Ms, failed } = await load.run({ seconds: rowSeconds });
    const metrics = new MetricSamples(await (await fetch(metricsUrl)).text());
    const sizes = ['etcd_mvcc_db_total_size_in_bytes', 'etcd_mvcc_db_total_size_in_use_in_bytes'].map(
      (name) => (metrics.value(name) ?? NaN) / mebibyte,
    );
    rates.push(putsPerWrite * operationsPerSecond);
    printRow([second, putsPerWrite * operationsPerSecond, p99Ms, failed, ...sizes]);
  }
  load.close();
  const counted = rates.slice(Math.floor(rates.length / 3));
  return counted.reduce((sum, rate) => sum + rate, 0) / counted.length;
}
