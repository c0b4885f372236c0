// The benchmarks that the report runs, and the rows that the manual shows of them.

interface Run {
  /** The arguments of the benchmark runner. */
  readonly command: string;
  /** Options that override those of `command` in a trial. */
  readonly trial: string;
}

export const runs = {
  fleet: { command: 'fleet', trial: '--rounds 1' },
  quota: { command: 'fleet --cores 0.4', trial: '--rounds 1' },
  neighbour: { command: 'neighbour', trial: '' },
  failover: { command: 'failover --round-trips 0 --kills 5', trial: '--kills 1' },
  crowd: { command: 'crowd --parts fleet --rounds 1', trial: '--clients 100' },
  crowdMemory: { command: 'crowd --parts memory --crowds native-watch', trial: '--clients 100' },
  tasks: { command: 'kit --workers 1,16 --beside bullmq', trial: '--rounds 1 --seconds 1' },
  postgres: {
    command: 'kit --workers 1 --beside pg-boss,pg-boss-batches,dbos --seconds 3',
    trial: '--rounds 1 --seconds 1',
  },
  large: {
    command:
      'large --keys 500000 --rounds 3 --steps settle,put,get,page,list,backup,restart,replace,delete-part,restore',
    trial: '--keys 10000 --rounds 1',
  },
  pagesBeyondIndex: {
    command: 'large --keys 1500000 --members 1 --seconds 4 --steps page',
    trial: '--keys 10000',
  },
  watches: { command: 'etcd-watches create replay --seconds 0.5 --rounds 2', trial: '--rounds 1' },
  nats: {
    command: 'peers --beside nats --quick --ops put --clients 1 --keys 10000 --seconds 1',
    trial: '--rounds 1',
  },
  pod: { command: 'pod --keys 1000000 --memory-mib 512 --steps get', trial: '--keys 10000' },
} satisfies Record<string, Run>;

export type RunName = keyof typeof runs;

export interface Row {
  readonly run: RunName;
  /** The label under which the benchmark records the figure. */
  readonly figure: string;
  readonly label: string;
  readonly isLowerBetter: boolean;
}

export interface Table {
  /** The heading in the chart, and the other system. A table without it has no ratios, and is not in the chart. */
  readonly comparison?: { readonly title: string; readonly peer: string };
  readonly rows: readonly Row[];
}

const rate = (run: RunName, figure: string, label: string): Row => ({ run, figure, label, isLowerBetter: false });
const cost = (run: RunName, figure: string, label: string): Row => ({ run, figure, label, isLowerBetter: true });

/** Each name is that of a generated section. */
export const tables: Readonly<Record<string, Table>> = {
  fleet: {
    comparison: { title: '64 services with TLS', peer: 'etcd' },
    rows: [
      rate('fleet', 'put, separate: requests/s', 'puts/s'),
      rate('fleet', 'get, separate: requests/s', 'gets/s'),
      cost('fleet', 'put, separate: p99 ms', 'p99 of puts, ms'),
      cost('fleet', 'get, separate: p99 ms', 'p99 of gets, ms'),
      rate('fleet', 'put, shared: requests/s', 'puts/s, shared client'),
      rate('fleet', 'get, shared: requests/s', 'gets/s, shared client'),
      rate('quota', 'put, separate: requests/s', 'puts/s, CPU quota'),
      rate('quota', 'get, separate: requests/s', 'gets/s, CPU quota'),
      rate('quota', 'mixed, separate: requests/s', 'mixed requests/s, CPU quota'),
    ],
  },
  failover: {
    comparison: { title: 'A killed leader', peer: 'etcd' },
    rows: [cost('failover', 'pause ms at a round trip of 0 ms', 'write pause, ms')],
  },
  large: {
    comparison: { title: '500,000 keys, etcd API', peer: 'etcd' },
    rows: [
      rate('large', 'fill: requests/s', 'transactions/s, 100 puts each'),
      rate('large', 'put: requests/s', 'puts/s'),
      rate('large', 'get: requests/s', 'gets/s'),
      cost('large', 'list: seconds', 'listing a sixteenth, s'),
      cost('large', 'delete-part: seconds', 'deleting a sixteenth, s'),
      cost('large', 'fill: node peak MiB', 'memory while filling, MiB'),
    ],
  },
  pages: {
    comparison: { title: 'Pages of 20 keys, etcd API', peer: 'etcd' },
    rows: [
      rate('large', 'page: requests/s', 'pages/s of 500,000 keys, within the index'),
      rate('pagesBeyondIndex', 'page: requests/s', 'pages/s of 1,500,000 keys on one member, beyond the index'),
    ],
  },
  recovery: {
    comparison: { title: 'Recovery of that store', peer: 'etcd' },
    rows: [
      cost('large', 'restart: seconds', 'restarting a crashed member, s'),
      cost('large', 'replace: seconds', 'replacing a member, s'),
      cost('large', 'backup: seconds', 'saving a backup, s'),
      cost('large', 'restore: seconds', 'restoring it on one node, s'),
    ],
  },
  crowd: {
    comparison: { title: '1,000 clients of the etcd API', peer: 'etcd' },
    rows: [
      cost('crowd', 'idle for 10 s: nodesCpuMs', 'ten idle seconds, CPU ms'),
      cost('crowd', 'all list: nodesCpuMs', 'all list the keys, CPU ms'),
      cost('crowd', 'all queue for a mutex: nodesCpuMs', 'all request one mutex, CPU ms'),
      cost('crowd', '50 handovers: nodesCpuMs', '50 handovers, CPU ms'),
    ],
  },
  watches: {
    comparison: { title: 'Watches through the etcd API', peer: 'etcd' },
    rows: [
      cost('watches', 'CPU ms to create 5000 watches on 3 streams', 'creating 5,000 watches, CPU ms'),
      rate('watches', 'events replayed per second, idle', 'replayed events/s'),
    ],
  },
  tasks: {
    comparison: { title: 'A task queue', peer: 'BullMQ' },
    rows: [
      rate('tasks', 'bullmq, workers 1: flow per second', 'tasks/s, one worker'),
      rate('tasks', 'bullmq, workers 16: flow per second', 'tasks/s, 16 workers'),
      cost('tasks', 'bullmq, workers 16: pick-up ms', 'pick-up when idle, ms'),
    ],
  },
  postgres: {
    comparison: { title: 'A transactional task queue', peer: 'PostgreSQL' },
    rows: [
      rate('postgres', 'pg-boss, workers 1: flow per second', 'tasks/s, pg-boss'),
      rate('postgres', 'pg-boss-batches, workers 1: flow per second', 'tasks/s, pg-boss in batches'),
      rate('postgres', 'dbos, workers 1: flow per second', 'tasks/s, DBOS'),
      cost('postgres', 'pg-boss, workers 1: pick-up ms', 'pick-up when idle, pg-boss, ms'),
      cost('postgres', 'dbos, workers 1: pick-up ms', 'pick-up when idle, DBOS, ms'),
    ],
  },
  nats: {
    comparison: { title: 'A single writer', peer: 'NATS KV' },
    rows: [rate('nats', 'put, 1 client, 256 bytes, 10000 keys: requests/s', 'puts/s')],
  },
  neighbour: {
    rows: [
      cost('neighbour', 'idle: put p99 ms', 'none'),
      cost('neighbour', 'small-puts: put p99 ms', '20,000 concurrent small puts'),
      cost('neighbour', 'large-puts: put p99 ms', '100 concurrent large puts'),
      cost('neighbour', 'delete: put p99 ms', 'one bulk delete'),
    ],
  },
  sizing: {
    rows: [
      cost('quota', 'put, separate: CPU µs of the busiest main thread', 'a put, µs of the busiest main thread'),
      cost('quota', 'get, separate: CPU µs of the busiest main thread', 'a get, µs of the busiest main thread'),
      cost('crowdMemory', 'native-watch: MiB', 'a node with 10,000 native clients that have TLS and a watch, MiB'),
      rate('pod', 'get: requests/s', 'gets/s of one node with 1 GB of data, 512 MiB of memory and 3,000 disk reads/s'),
    ],
  },
};

/** The README's figures. All are compared with etcd. */
export const headlines: readonly Row[] = [
  rate('fleet', 'put, separate: requests/s', 'puts/s of 64 services, each with its own TLS connections'),
  rate('fleet', 'get, separate: requests/s', 'linearizable gets/s of those services'),
  rate('large', 'page: requests/s', 'pages/s of 20 keys from a store of 500,000, through the etcd API'),
  cost('failover', 'pause ms at a round trip of 0 ms', "write pause after the leader's process is killed, ms"),
];

/** The labels of the figures that the manual needs from a run. */
export function figuresOf(name: string): string[] {
  const rows = [...Object.values(tables).flatMap((table) => table.rows), ...headlines];
  return [...new Set(rows.filter(({ run }) => run === name).map(({ figure }) => figure))];
}
