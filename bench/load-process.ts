// kvorum's load generator as a process of its own, so that a benchmark can start with a cold client. It uses
// the protocol of etcd/load.go: each line of stdin has the request and time limits of a run, and each run
// prints one line of JSON. Its only argument is a `LoadProcessOptions` as JSON.

import { createInterface } from 'node:readline';
import { runLoad, type Workload } from '../src/cli/bench/load.js';
import { connect } from '../src/client/index.js';

export interface LoadProcessOptions {
  readonly endpoints: string[];
  readonly connections: number;
  readonly workload: Workload;
  readonly keys: number;
}

const { endpoints, connections, workload, keys } = JSON.parse(process.argv[2] ?? '') as LoadProcessOptions;
const clients = await Promise.all(Array.from({ length: connections }, () => connect({ endpoints })));
for await (const line of createInterface({ input: process.stdin })) {
  const [operationsMax = 0, seconds = 0] = line.split(' ').map(Number);
  const before = process.cpuUsage();
  const limits = { keys, operationsMax, durationMs: seconds * 1_000, timeoutMs: 30_000 };
  const result = await runLoad(clients, workload, limits);
  const { user, system } = process.cpuUsage(before);
  console.log(JSON.stringify({ ...result, loadCpuMicroseconds: user + system }));
}
await Promise.all(clients.map((client) => client.close()));
