// npm run bench:run -- memory: measures the anonymous memory of one node with default settings. Linux only.
//
//   npm run bench:run -- memory [requests] [stalled] [fan-out] [catch-up] [--only <name>] [--node <executable>] [--tls]
//     [--request <name>] [--seconds 6] [--watchers 1000] [--writes 1] [--value-bytes 524288] [--stalled-watchers]
//
// requests: 8 callers repeat each kind of request for `--seconds`, on one node for each protocol. The peaks of the
// two halves of that time show whether memory levels off.
// stalled: 150 connections ask for large values or ranges again and again, or watch old history, and read nothing,
// until memory stops growing.
// fan-out: `--writes` values go to `--watchers` watchers of one key. It reports the memory that this adds, the longest
// event-loop delay, and the most CPU time of the main thread in one delay, which a busy machine does not distort.
// catch-up: the watchers start at different revisions of a history of 100 MiB, and each reads 4 MiB of it.
// `--only` selects the protocols or kinds of watchers whose name contains the text, and `--request` the kinds of
// requests. On a busy machine, raise `--seconds`, or stalled clients seem level before the node has responded to them.

import { parseArgs } from 'node:util';
import { cleanUpAll, onCleanup } from '../test/e2e/processes.js';
import { aWhile } from '../test/waiting.js';
import {
  EtcdJson,
  Grpc,
  GrpcCalls,
  Http,
  largeValue,
  LongPolls,
  Native,
  smallValue,
  type Protocol,
  type Reader,
  type Watching,
} from './memory-clients.js';
import { startMeasuredNode, type MeasuredNode } from './memory-node.js';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    only: { type: 'string', default: '' },
    request: { type: 'string', default: '' },
    node: { type: 'string', default: process.execPath },
    tls: { type: 'boolean', default: false },
    seconds: { type: 'string', default: '6' },
    watchers: { type: 'string', default: '1000' },
    writes: { type: 'string', default: '1' },
    'value-bytes': { type: 'string', default: String(largeValue.length) },
    'stalled-watchers': { type: 'boolean', default: false },
  },
});
const runMs = Number(values.seconds) * 1_000;
const watcherCount = Number(values.watchers);
const callerCount = 8;
const stalledCount = 150;
const historyLength = 200;
const catchUpLength = 8;
/** Growth below this counts as level. */
const levelMiB = 2;
const deliveryTimeoutMs = 120_000;

interface Kind {
  readonly name: string;
  readonly Clients: new (node: MeasuredNode) => Protocol;
  /** All watches use one connection. */
  readonly isMultiplexed?: true;
}

const protocols: readonly Kind[] = [
  { name: 'native', Clients: Native },
  { name: 'HTTP', Clients: Http },
  { name: 'gRPC', Clients: Grpc },
  { name: 'etcd JSON', Clients: EtcdJson },
];
const watcherKinds: readonly Kind[] = [
  ...protocols,
  { name: 'long polls', Clients: LongPolls },
  { name: 'native, one connection', Clients: Native, isMultiplexed: true },
  { name: 'gRPC, one call', Clients: Grpc, isMultiplexed: true },
  { name: 'gRPC, one connection', Clients: GrpcCalls, isMultiplexed: true },
];

interface Run {
  readonly node: MeasuredNode;
  readonly clients: Protocol;
  readonly kind: Kind;
}

type Row = readonly (string | number)[];

/** Returns the revision before each version of the key `large`. */
async function writeHistory({ client }: MeasuredNode): Promise<number[]> {
  const afters: number[] = [];
  while (afters.length < historyLength) {
    const written = await Promise.all(Array.from({ length: 10 }, () => client.put('large', largeValue)));
    afters.push(...written.map(({ revision }) => revision - 1));
  }
  return afters.sort((a, b) => a - b);
}

async function writeSmallKeys({ client }: MeasuredNode): Promise<void> {
  for (let first = 0; first < 10_000; first += 500)
    await client.batch(Array.from({ length: 500 }, (_, at) => ({ put: `small/${first + at}`, value: smallValue })));
}

/** Waits until each reader has received `bytes` or was dropped, and closes it. Returns how many lack bytes. */
async function untilReceived(readers: readonly Reader[], bytes: number): Promise<number> {
  let pending = readers;
  for (const endMs = performance.now() + deliveryTimeoutMs; pending.length > 0 && performance.now() < endMs;) {
    await aWhile(10);
    for (const reader of pending) if (reader.bytes >= bytes) reader.close();
    pending = pending.filter((reader) => reader.bytes < bytes && !reader.isDropped);
  }
  return readers.filter((reader) => reader.bytes < bytes).length;
}

/** The peak memory in each half of the run. */
async function samplePeaks(node: MeasuredNode): Promise<number[]> {
  await node.sample();
  const peaks: number[] = [];
  while (peaks.length < 2) peaks.push((await aWhile(runMs / 2).then(() => node.sample())).peakMiB);
  return peaks;
}

/** Like `samplePeaks`, but the second half goes on while memory grows, up to five times as long as the run. */
async function sampleUntilLevel(node: MeasuredNode): Promise<number[]> {
  const peaks = await samplePeaks(node);
  const [first = 0] = peaks;
  while (peaks.length < 10 && (peaks.at(-1) ?? 0) > Math.max(...peaks.slice(0, -1)) + levelMiB)
    peaks.push((await aWhile(runMs / 2).then(() => node.sample())).peakMiB);
  return [first, Math.max(...peaks.slice(1))];
}

async function repeatRequests({ node, clients }: Run): Promise<Row[]> {
  await writeSmallKeys(node);
  const afters = await writeHistory(node);
  let watches = 0;
  const watch = async (): Promise<void> => {
    const at = (watches += catchUpLength) % (historyLength - catchUpLength);
    const reader = await clients.watch({ key: 'large', afters: afters.slice(at, at + 1), isStalled: false });
    if ((await untilReceived([reader], catchUpLength * largeValue.length)) > 0) throw new Error('a watch was dropped');
  };
  const rows: Row[] = [];
  for (const [name, request] of Object.entries({ ...clients.requests(), watch })) {
    if (!name.includes(values.request)) continue;
    const state = { isOver: false, count: 0 };
    const callers = Array.from({ length: callerCount }, async () => {
      for (; !state.isOver; state.count++) await request();
    });
    const [peaks] = await Promise.all([samplePeaks(node).finally(() => (state.isOver = true)), ...callers]);
    rows.push([name, state.count, ...peaks]);
  }
  return rows;
}

async function stallReaders({ node, clients }: Run): Promise<Row[]> {
  await writeSmallKeys(node);
  const afters = await writeHistory(node);
  const stalls = {
    'large get': () => clients.stall('get'),
    range: () => clients.stall('range'),
    watch: (at: number) => clients.watch({ key: 'large', afters: afters.slice(at, at + 1), isStalled: true }),
  };
  const rows: Row[] = [];
  for (const [name, stall] of Object.entries(stalls)) {
    if (!name.includes(values.request)) continue;
    const peaks = sampleUntilLevel(node);
    // The node may close a stalled connection at any time.
    await Promise.allSettled(Array.from({ length: stalledCount }, async (_, at) => stall(at)));
    rows.push([name, stalledCount, ...(await peaks)]);
    clients.closeAll();
  }
  return rows;
}

async function openWatches({ clients, kind }: Run, watching: Watching): Promise<Reader[]> {
  if (kind.isMultiplexed) return [await clients.watch(watching)];
  const readers: Reader[] = [];
  for (let at = 0; at < watching.afters.length; at += 50) {
    const some = watching.afters.slice(at, at + 50).map((after) => clients.watch({ ...watching, afters: [after] }));
    readers.push(...(await Promise.all(some)));
  }
  return readers;
}

async function fanOut(run: Run): Promise<Row[]> {
  const { node } = run;
  const value = Buffer.alloc(Number(values['value-bytes']), 'f');
  const isStalled = values['stalled-watchers'];
  const { revision } = await node.client.put('warm-up', value);
  const afters = Array.from({ length: watcherCount }, () => revision);
  const readers = await openWatches(run, { key: 'watched', afters, isStalled });
  await aWhile(1_000);
  const before = await node.sample();
  const startedMs = performance.now();
  for (const reader of readers) reader.bytes = 0;
  for (let left = Number(values.writes); left > 0; left--) await node.client.put('watched', value);
  const bytes = (Number(values.writes) * value.length * watcherCount) / readers.length;
  const dropped = isStalled ? await aWhile(runMs).then(() => '') : await untilReceived(readers, bytes);
  const { peakMiB, delayMs, busyMs } = await node.sample();
  return [[peakMiB - before.nowMiB, delayMs, busyMs, performance.now() - startedMs, dropped]];
}

async function catchUp(run: Run): Promise<Row[]> {
  const history = await writeHistory(run.node);
  const starts = historyLength - catchUpLength;
  const afters = Array.from({ length: watcherCount }, (_, at) => history[(at * 37) % starts] ?? 0);
  const watchBytes = catchUpLength * largeValue.length;
  await run.node.sample();
  const startedMs = performance.now();
  const { clients, kind } = run;
  const read = async (some: number[]): Promise<number> =>
    untilReceived([await clients.watch({ key: 'large', afters: some, isStalled: false })], some.length * watchBytes);
  const reading: Promise<number>[] = [];
  for (const some of kind.isMultiplexed ? [afters] : afters.map((after) => [after])) {
    // The node closes new connections that arrive faster than it admits them.
    if (reading.push(read(some)) % 50 === 0) await aWhile(50);
  }
  const dropped = (await Promise.all(reading)).reduce((sum, one) => sum + one, 0);
  const { peakMiB, delayMs, busyMs } = await run.node.sample();
  return [[peakMiB, delayMs, busyMs, performance.now() - startedMs, dropped]];
}

const peakColumns = ['count', 'first peak MiB', 'second peak MiB'];
const deliveryColumns = ['delay ms', 'busy ms', 'total ms', 'dropped'];
const parts = [
  { name: 'requests', kinds: protocols, measure: repeatRequests, columns: ['', ...peakColumns] },
  { name: 'stalled', kinds: protocols, measure: stallReaders, columns: ['', ...peakColumns] },
  { name: 'fan-out', kinds: watcherKinds, measure: fanOut, columns: ['added MiB', ...deliveryColumns] },
  { name: 'catch-up', kinds: watcherKinds, measure: catchUp, columns: ['peak MiB', ...deliveryColumns] },
];

function printRow([first, ...cells]: Row): void {
  const texts = cells.map((cell) => (typeof cell === 'number' ? cell.toFixed(0) : cell).padStart(17));
  console.log(String(first).padEnd(24) + texts.join(''));
}

for (const { name, kinds, measure, columns } of parts) {
  if (positionals.length > 0 && !positionals.includes(name)) continue;
  printRow([name, ...columns]);
  for (const kind of kinds.filter((one) => one.name.includes(values.only))) {
    try {
      const node = await startMeasuredNode(values.node, values.tls);
      const clients = new kind.Clients(node);
      onCleanup(() => clients.closeAll());
      for (const row of await measure({ node, clients, kind })) printRow([kind.name, ...row]);
    } catch (error) {
      console.error(`${kind.name} failed: ${String(error)}`);
      process.exitCode = 1;
    }
    await cleanUpAll();
  }
  console.log();
}
