// A child process of `npm run bench:run -- leases` that grants leases and keeps them alive. It sends `ready`
// once all are granted, and its stats on request.

import { connect, type Lease } from '../src/client/index.js';

/** The configuration that the parent passes as the only argument. */
export interface LeaseClients {
  readonly endpoints: readonly string[];
  readonly connections: number;
  /** Leases per connection. */
  readonly leases: number;
  readonly ttlMs: number;
}

export interface LeaseStats {
  readonly lost: number;
  /** This process's CPU time since the previous stats request. */
  readonly processorMicroseconds: number;
}

/** The number of concurrent grants per connection. */
const grantsAtOnce = 100;

const given = process.argv[2];
if (process.send !== undefined && given !== undefined) await keepAll(JSON.parse(given) as LeaseClients);

async function keepAll({ endpoints, connections, leases, ttlMs }: LeaseClients): Promise<void> {
  const all: Lease[] = [];
  for (let connection = 0; connection < connections; connection++) {
    const client = await connect({ endpoints });
    for (let granted = 0; granted < leases; granted += grantsAtOnce) {
      const some = Math.min(grantsAtOnce, leases - granted);
      all.push(...(await Promise.all(Array.from({ length: some }, () => client.lease({ ttlMs })))));
    }
  }
  let used = process.cpuUsage();
  process.on('message', () => {
    const { user, system } = process.cpuUsage(used);
    used = process.cpuUsage();
    const stats: LeaseStats = {
      lost: all.filter(({ signal }) => signal.aborted).length,
      processorMicroseconds: user + system,
    };
    process.send?.(stats);
  });
  process.once('disconnect', () => process.exit());
  process.send?.('ready');
}
