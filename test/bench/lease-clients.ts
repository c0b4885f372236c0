// Leases of `npm run bench:run -- leases`, in a process of their own: grants them and keeps them alive. Talks with
// its parent: `ready` when it has all of them, the figures when it is asked for them.

import { connect, type Lease } from '../../src/client/index.js';

/** What the parent asks for, as the only argument. */
export interface LeaseClients {
  readonly endpoints: readonly string[];
  readonly connections: number;
  /** Of each connection. */
  readonly leases: number;
  readonly ttlMs: number;
}

export interface LeaseFigures {
  readonly lost: number;
  /** Of this process since it was asked last. */
  readonly processorMicroseconds: number;
}

/** So many grants are under way on a connection. */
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
    const figures: LeaseFigures = {
      lost: all.filter(({ signal }) => signal.aborted).length,
      processorMicroseconds: user + system,
    };
    process.send?.(figures);
  });
  process.once('disconnect', () => process.exit());
  process.send?.('ready');
}
