// npm run bench:run -- etcd-counts: the server CPU time of counts and listings through the etcd API, compared with
// etcd, on three nodes each. Needs Go, the client and etcd (bench/etcd/etcd.sh install, or ETCD_BIN). Takes a minute.
//
//   npm run bench:run -- etcd-counts [count] [page] [list] [deleted] [--seconds 1.5] [--rounds 3] [--keys 30000] [--no-etcd]
//
// count: a count of `--keys` keys with values of 1 KB.
// page: their first 500 with the count, as kube-apiserver requests them.
// list: all of them in such pages, at the revision of the first.
// deleted: kvorum alone, on one node: small ranges beside 200,000 deleted keys, compared with the same ranges elsewhere.
// Before each of the first three, one key in the range is created or deleted; the CPU time includes that write.
// Requests go to the nodes in turn, as those of etcd's Go client do, and every count is checked. The CPU time is the
// sum over the three nodes. The systems take turns, and each ratio is the median of the rounds. On a busy machine a
// round has few operations, and the time of idle nodes and of V8's compiler then dominates.

import { connect, type ClientHttp2Session } from 'node:http2';
import { parseArgs } from 'node:util';
import { assertDefined } from '../src/base/assert.js';
import { CpuMeter } from '../src/cli/bench/processes.js';
import { encodeFrame } from '../src/gateway/etcd/grpc/framing.js';
import { decodeMessage } from '../src/gateway/etcd/proto/binary.js';
import type { Message, MessageInit } from '../src/gateway/etcd/proto/schema.js';
import { cleanUpAll, onCleanup } from '../test/e2e/processes.js';
import {
  alternately,
  comparisonRow,
  open,
  printComparison,
  runWithoutFailures,
  startSystems,
  type System,
} from './etcd-systems.js';
import { measureRangesBesideDeletedKeys } from './ranges-beside-deleted.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '1.5' },
    rounds: { type: 'string', default: '3' },
    keys: { type: 'string', default: '30000' },
    'no-etcd': { type: 'boolean', default: false },
  },
});

const keys = Number(values.keys);
const seconds = Number(values.seconds);
/** The warm-up is as long as this many rounds. */
const warmUpRounds = 3;
const pageKeys = 500;
const allKeys = { key: 'bench/', range_end: 'bench0' };
const frameHeaderBytes = 5;

/** One sequential gRPC client of a system. */
class Lister {
  readonly system: System;
  private readonly sessions: readonly ClientHttp2Session[];
  private readCount = 0;
  private writeCount = 0;

  constructor(system: System) {
    this.system = system;
    // Like etcd's Go client once it has measured the link, allow a whole page in flight.
    const windowBytes = 4 * 1_048_576;
    this.sessions = system.addresses.map((address) => {
      const session = connect(`http://${address}`, { settings: { initialWindowSize: windowBytes } });
      onCleanup(() => session.destroy());
      return session.once('connect', () => session.setLocalWindowSize(windowBytes));
    });
  }

  /** Creates a key in the range, or deletes the one created last. Returns the number of keys. */
  async write(): Promise<number> {
    const number = this.writeCount++;
    const key = `bench/${String(((number >> 1) * 7_919) % keys).padStart(8, '0')}+`;
    const isCreation = number % 2 === 0;
    if (isCreation) await this.call(number, 'Put', encodeFrame('PutRequest', { key }));
    else await this.call(number, 'DeleteRange', encodeFrame('DeleteRangeRequest', { key }));
    return keys + Number(isCreation);
  }

  async range(request: MessageInit<'RangeRequest'>, expectedCount: number): Promise<Message<'RangeResponse'>> {
    const frame = await this.call(++this.readCount, 'Range', encodeFrame('RangeRequest', { ...allKeys, ...request }));
    const response = decodeMessage('RangeResponse', frame.subarray(frameHeaderBytes), Infinity);
    if (response.count === expectedCount) return response;
    throw new Error(`${this.system.name} counted ${response.count} keys, but the range has ${expectedCount}`);
  }

  async list(count: number): Promise<void> {
    let page = await this.range({ limit: pageKeys }, count);
    const revision = page.header?.revision;
    for (let left = count - pageKeys; page.more; left -= pageKeys) {
      page = await this.range({ key: `${page.kvs.at(-1)?.key}\0`, limit: pageKeys, revision }, left);
    }
  }

  private call(turn: number, method: string, frame: Uint8Array): Promise<Buffer> {
    const session = assertDefined(this.sessions[turn % this.sessions.length], 'session');
    const headers = { ':method': 'POST', ':path': `/etcdserverpb.KV/${method}`, 'content-type': 'application/grpc' };
    return new Promise((resolve, reject) => {
      const chunks: Buffer[] = [];
      session
        .request({ ...headers, te: 'trailers' })
        .on('data', (chunk: Buffer) => chunks.push(chunk))
        .on('trailers', (trailers: Record<string, unknown>) => {
          if (trailers['grpc-status'] !== '0') reject(new Error(`${method}: ${String(trailers['grpc-message'])}`));
        })
        .on('error', reject)
        .on('end', () => {
          if (chunks.length > 0) resolve(Buffer.concat(chunks));
          else reject(new Error(`${this.system.name} rejected a call of ${method}`));
        })
        .end(frame);
    });
  }
}

interface Workload {
  readonly label: string;
  readonly goal: string;
  read(lister: Lister, count: number): Promise<unknown>;
}

const workloads: Record<string, Workload> = {
  count: { label: 'count', goal: '<= 2', read: (lister, count) => lister.range({ count_only: true }, count) },
  page: { label: 'first page', goal: '<= 2', read: (lister, count) => lister.range({ limit: pageKeys }, count) },
  list: { label: 'full listing', goal: '<= 1.1', read: (lister, count) => lister.list(count) },
};

interface Round {
  readonly operations: number;
  /** Per operation, summed over the nodes. */
  readonly cpuMicroseconds: number;
}

/** Repeats a write and a read. */
async function measure(lister: Lister, workload: Workload, durationSeconds: number): Promise<Round> {
  const { processes } = lister.system;
  const meter = new CpuMeter(processes);
  let operations = 0;
  for (const endMs = performance.now() + durationSeconds * 1_000; performance.now() < endMs; operations++) {
    await workload.read(lister, await lister.write());
  }
  const { processorMicrosecondsOf } = meter.read(operations);
  const cpuMicroseconds = processes.reduce((sum, { id }) => sum + (processorMicrosecondsOf[id] ?? NaN), 0);
  return { operations, cpuMicroseconds };
}

const isSelected = (name: string): boolean => positionals.length === 0 || positionals.includes(name);

async function compareWithEtcd(): Promise<void> {
  const systems = await startSystems(!values['no-etcd']);
  for (const system of systems) {
    const load = open(system, 16, keys, '-op=fill', '-size=1024');
    await runWithoutFailures(load, { operationsMax: Math.ceil(keys / 100) });
    load.close();
  }
  const listers = systems.map((system) => new Lister(system));
  const rows: string[][] = [];
  for (const [name, workload] of Object.entries(workloads)) {
    if (!isSelected(name)) continue;
    for (const lister of listers) await measure(lister, workload, warmUpRounds * seconds);
    const results = await alternately(listers, Number(values.rounds), (lister) => measure(lister, workload, seconds));
    rows.push(
      comparisonRow(`CPU µs per write and ${workload.label}`, workload.goal, results, (round) => round.cpuMicroseconds),
      comparisonRow('  operations per round', '', results, (round) => round.operations),
    );
  }
  printComparison(systems, rows);
}

try {
  if (Object.keys(workloads).some(isSelected)) await compareWithEtcd().then(cleanUpAll);
  if (isSelected('deleted')) await measureRangesBesideDeletedKeys(seconds / 3, Number(values.rounds));
} finally {
  await cleanUpAll();
}
