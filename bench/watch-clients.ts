// A child process of `npm run bench:run -- watches` that opens watches, counts their events and measures
// delivery latency. Each value starts with its write time on this machine's monotonic clock. The process
// sends `loaded` and waits for the parent's signal to start, sends `ready` once all watches are open, and
// sends its stats on request.

import { once } from 'node:events';
import { createHistogram } from 'node:perf_hooks';
import { connect, type Watch, type WatchOptions } from '../src/client/index.js';

/** The configuration that the parent passes as the only argument. */
export interface WatchClients {
  readonly endpoints: readonly string[];
  readonly connections: number;
  /** The watches of each connection. */
  readonly watches: readonly WatchOptions[];
}

export interface WatchStats {
  /** The total number of events over all watches. */
  readonly events: number;
  /** The lowest event count of any watch. */
  readonly fewest: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly maxMs: number;
  /** This process's CPU time since the previous stats request. */
  readonly processorMicroseconds: number;
}

export function nowMicroseconds(): number {
  return Number(process.hrtime.bigint() / 1_000n);
}

const given = process.argv[2];
if (process.send !== undefined && given !== undefined) await watchAll(JSON.parse(given) as WatchClients);

async function watchAll({ endpoints, connections, watches }: WatchClients): Promise<void> {
  const delays = createHistogram({ lowest: 1, highest: 600_000_000, figures: 3 });
  const counts: number[] = [];
  const opened: Watch[] = [];
  const count = async (watch: Watch, at: number): Promise<void> => {
    for await (const { events } of watch) {
      const now = nowMicroseconds();
      for (const { entry } of events) {
        const writtenAt = Number(entry?.text().slice(0, 16));
        if (writtenAt > 0) delays.record(Math.max(1, now - writtenAt));
        counts[at] = (counts[at] ?? 0) + 1;
      }
    }
  };
  process.send?.('loaded');
  await once(process, 'message');
  for (let connection = 0; connection < connections; connection++) {
    const client = await connect({ endpoints });
    for (const options of watches) {
      const watch = client.watch(options);
      counts.push(0);
      void count(watch, counts.length - 1);
      opened.push(watch);
    }
  }
  await Promise.all(opened.map(({ started }) => started));
  let used = process.cpuUsage();
  process.on('message', () => {
    const { user, system } = process.cpuUsage(used);
    used = process.cpuUsage();
    const stats: WatchStats = {
      events: counts.reduce((sum, one) => sum + one, 0),
      fewest: Math.min(...counts),
      p50Ms: delays.percentile(50) / 1_000,
      p99Ms: delays.percentile(99) / 1_000,
      maxMs: delays.max / 1_000,
      processorMicroseconds: user + system,
    };
    process.send?.(stats);
    delays.reset();
    counts.fill(0);
  });
  process.once('disconnect', () => process.exit());
  process.send?.('ready');
}
