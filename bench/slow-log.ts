// npm run bench:run -- slow-log: the cost of the slow-request log, as a share of a node's CPU time per request.
// The share is below the noise between two clusters, so the two are measured apart: the leader's CPU time and
// batch size under load, then the log's bookkeeping alone for batches of that size.
//
//   npm run bench:run -- slow-log [--seconds 5] [--clients 1,64,1000]

import { parseArgs } from 'node:util';
import { MetricSamples } from '../src/cli/doctor/samples.js';
import { integerListParser, integerParser } from '../src/cli/terminal/options.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import type { ProposalBatch } from '../src/server/api/proposals.js';
import { SlowRequests, type TimedRead } from '../src/server/api/slow-requests.js';
import { systemClock } from '../src/server/platform.js';
import { cleanUpAll, currentLeader, startCluster, steadyLeader } from '../test/e2e/processes.js';
import { aWhile, cpuTimeMs } from '../test/waiting.js';

const { values } = parseArgs({
  options: { seconds: { type: 'string', default: '5' }, clients: { type: 'string', default: '1,64,1000' } },
});
const durationMs = 1_000 * integerParser(1, 600)(values.seconds);
const value = new Uint8Array(256);

/** The calls that a leader makes for one log entry, or for one ReadIndex round. */
function batchWork(operation: 'put' | 'get', size: number): () => void {
  const log = new SlowRequests({ clock: systemClock, thresholdMs: Infinity, report: () => undefined });
  const batches = [{ writes: new Array(size).fill({}) } as unknown as ProposalBatch];
  const read = { frame: { kind: 'get', timeoutMs: 0 }, deadlineMs: 0 } as { readIndexTimes: unknown } & TimedRead;
  if (operation === 'get') {
    return () => {
      Object.assign(read, { readIndexTimes: { startedMs: 0, confirmedMs: log.nowMs(), appliedMs: log.nowMs() } });
      for (let count = 0; count < size; count++) log.onReadFinished(read, true);
    };
  }
  return () => {
    for (let count = 0; count < size; count++) log.onWriteQueued(value.length);
    log.onProposed(batches, 1);
    log.onLogSynced();
    log.onCommitted(1);
    log.onEntryApplied(1);
  };
}

function bookkeepingNs(operation: 'put' | 'get', size: number): number {
  const work = batchWork(operation, size);
  const batches = Math.ceil(500_000 / size);
  const run = (): void => {
    for (let count = 0; count < batches; count++) work();
  };
  run();
  return (1e6 * cpuTimeMs(run)) / (batches * size);
}

try {
  const { cluster, client } = await startCluster(steadyLeader);
  const leader = await currentLeader(client);
  const address = cluster.nodes.find(({ id }) => id === leader)?.address ?? '';
  const scrape = async (): Promise<MetricSamples> => {
    // A node caches its metrics for a second.
    await aWhile(1_050);
    return new MetricSamples(await (await fetch(`http://${address}/metrics`)).text());
  };
  const rows = [['request', 'clients', 'batch', 'leader CPU µs', 'log ns', 'share']];
  let before = await scrape();
  for (const operation of ['put', 'get'] as const) {
    for (const clients of integerListParser(1, 10_000)(values.clients)) {
      const endMs = performance.now() + durationMs;
      let total = 0;
      const callers = Array.from({ length: clients }, async (_, index) => {
        for (; performance.now() < endMs; total++)
          await (operation === 'put' ? client.put(`key/${index}`, value) : client.get(`key/${index}`));
      });
      await Promise.all(callers);
      const after = await scrape();
      const increase = (name: string): number => (after.value(name) ?? 0) - (before.value(name) ?? 0);
      const requestNs = (1e9 * increase('process_cpu_seconds_total')) / total;
      // No metric counts ReadIndex rounds, so gets are assumed to batch a quarter of the callers.
      const size = Math.ceil(operation === 'put' ? total / increase('kvorum_raft_commit_index') : clients / 4);
      const logNs = bookkeepingNs(operation, size);
      const stats = [(requestNs / 1_000).toFixed(1), logNs.toFixed(0), `${((100 * logNs) / requestNs).toFixed(2)}%`];
      rows.push([operation, String(clients), String(size), ...stats]);
      before = after;
    }
  }
  console.log(alignColumns(rows, [1, 2, 3, 4, 5]).join('\n'));
} finally {
  await cleanUpAll();
}
