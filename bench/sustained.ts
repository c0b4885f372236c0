// npm run bench:run -- sustained: writes at full speed for a long time, and fails unless every backlog levels off.
//
//   npm run bench:run -- sustained [--workloads puts,batches,...] [--minutes N] [--interval-seconds 60]
//                                  [--clients N] [--keys N] [--value-bytes N] [--backups] [--build DIRECTORY] [--etcd]
//
// Each workload keeps its live data constant, and gets three new nodes. `puts` runs for 30 minutes, `large` for 35,
// and the others for 10.
//
//   puts      256 writers overwrite 100,000 keys of 256 bytes
//   batches   8 writers overwrite 20,000 keys of 32 bytes, in batches of 100
//   large     8 writers overwrite 100 keys of 256 KiB
//   queue     8 writers each add 50 keys and delete the 50 oldest
//   purge     like batches, while one more writer keeps adding 200,000 keys and deleting them in one revision
//   events    512 callers publish events to one log
//   streams   64 callers each append three events to a new stream, and finish it
//   tasks     512 callers start tasks, and one worker runs them
//
// `puts` and `batches` use the default settings. The others keep their history and the kit's records for five seconds, so
// that minutes stand for hours. --clients, --keys and --value-bytes change the first three workloads.
//
// The sizes are in MiB, and those of the largest node. `debt` is compacted history that is not deleted yet, `held` the share
// of the time for which the leader held back writes, and `overdue` the age of the kit's oldest record beyond its retention.
// The exit code is 1 if one of these keeps growing (bench/sustained/levelling.ts), the store and the log exceed the
// sizing rule, a write fails, or there is an election. The rate of a workload is that after the first third of its run.
//
// --backups reads one backup after the other from the node n1, and fails if one breaks off or none completes.
//
// --build measures another built tree. --etcd runs `puts` and `batches` on etcd instead, with its Go client and an automatic
// compaction that keeps one minute; run `bench/etcd/etcd.sh install` first.

import { parseArgs } from 'node:util';
import { integerParser } from '../src/cli/terminal/options.js';
import { cleanUpAll } from '../test/e2e/processes.js';
import { machineName } from './machine.js';
import { parseChoices } from './options.js';
import { runOnEtcd } from './sustained/etcd-run.js';
import { runOnKvorum, type RunOptions, type RunResult } from './sustained/kvorum-run.js';
import { workloads, type Workload } from './sustained/workloads.js';

const { values } = parseArgs({
  options: {
    workloads: { type: 'string' },
    minutes: { type: 'string' },
    'interval-seconds': { type: 'string', default: '60' },
    clients: { type: 'string' },
    keys: { type: 'string' },
    'value-bytes': { type: 'string' },
    backups: { type: 'boolean', default: false },
    build: { type: 'string', default: '.' },
    etcd: { type: 'boolean', default: false },
  },
});
const offered = Object.keys(workloads).filter((name) => !values.etcd || workloads[name]?.overwrites !== undefined);
const names = parseChoices('--workloads', values.workloads, offered);
const minutes = values.minutes === undefined ? undefined : integerParser(1, 1_440)(values.minutes);
const rowSeconds = integerParser(5, 3_600)(values['interval-seconds']);
const shape: RunOptions['shape'] = {
  ...(values.clients !== undefined && { writers: integerParser(1, 10_000)(values.clients) }),
  ...(values.keys !== undefined && { keys: integerParser(100)(values.keys) }),
  ...(values['value-bytes'] !== undefined && { valueBytes: integerParser(1, 1_048_576)(values['value-bytes']) }),
};

async function run(workload: Workload): Promise<RunResult> {
  const options = {
    build: values.build,
    seconds: 60 * (minutes ?? workload.minutes),
    rowSeconds,
    shape,
    takesBackups: values.backups,
  };
  try {
    if (!values.etcd || workload.overwrites === undefined) return await runOnKvorum(workload, options);
    return { operationsPerSecond: await runOnEtcd(workload.overwrites, options), faults: [] };
  } finally {
    await cleanUpAll();
  }
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}

for (const name of names) {
  console.log(`\n${name} on ${values.etcd ? 'etcd' : 'kvorum'}, ${machineName()}`);
  const { operationsPerSecond, faults } = await run(workloads[name] as Workload);
  const verdict = faults.length > 0 ? `FAILED: ${faults.join('; ')}` : 'levels off';
  console.log(`${name}: ${Math.round(operationsPerSecond)} operations/s${values.etcd ? '' : `, ${verdict}`}`);
  if (faults.length > 0) process.exitCode = 1;
}
