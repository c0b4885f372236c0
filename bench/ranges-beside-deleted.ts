// The part `deleted` of the benchmark etcd-counts: the CPU time of a node for a small range beside or across many
// deleted keys, divided by that for the same range where no key was deleted.

import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { findLocalProcesses } from '../src/cli/bench/processes.js';
import { alignColumns } from '../src/cli/terminal/output.js';
import type { KvorumClient, RangeOptions } from '../src/client/index.js';
import { startSingleNode } from '../test/e2e/processes.js';
import { alternately } from './etcd-systems.js';
import { median } from './ratios.js';

const deletedKeyCount = 200_000;
const keysPerWrite = 5_000;
const smallRangeKeys = 10;
const queueKeys = 3_000;
/** Longer than the default interval between flushes. */
const flushWaitMs = 3_000;

/** The key space `far/` is a copy of `near/`, but without the keys under `b/`, which are deleted. */
type Area = 'near/' | 'far/';
const areas: readonly Area[] = ['near/', 'far/'];
type Read = (area: Area) => Promise<unknown>;

const numbered = (prefix: string, number: number): string => prefix + String(number).padStart(8, '0');

async function putKeys(client: KvorumClient, prefix: string, count: number): Promise<void> {
  for (let first = 0; first < count; first += keysPerWrite) {
    const length = Math.min(keysPerWrite, count - first);
    const success = Array.from({ length }, (_, at) => ({ put: numbered(prefix, first + at), value: 'value' }));
    await client.txn({ success });
  }
}

async function load(client: KvorumClient): Promise<void> {
  for (const area of areas) {
    for (const prefix of ['a/', 'c/', 'd/']) await putKeys(client, area + prefix, smallRangeKeys);
  }
  await putKeys(client, 'near/b/', deletedKeyCount);
  for (let first = 0; first < deletedKeyCount; first += keysPerWrite)
    await client.delete({ start: numbered('near/b/', first), end: numbered('near/b/', first + keysPerWrite) });
  await sleep(flushWaitMs);
}

/** Returns a revision that is older than the last flush, so that a range at it reads the tombstone records too. */
async function compactHistory(client: KvorumClient): Promise<number> {
  const { revision } = await client.put('compacted', '');
  await client.compact(revision);
  await client.put('later', '');
  await sleep(3 * flushWaitMs);
  return revision;
}

function createReads(client: KvorumClient, address: string): Record<string, Read> {
  const range = async (options: RangeOptions, expectedCount: number): Promise<void> => {
    const { length } = await client.range(options).all();
    if (length !== expectedCount) throw new Error(`${JSON.stringify(options)} returned ${length} keys`);
  };
  const etcdRange = async (start: string, end: string): Promise<void> => {
    const body = JSON.stringify({ key: btoa(start), range_end: btoa(end) });
    const response = await fetch(`http://${address}/v3/kv/range`, { method: 'POST', body });
    const { count } = (await response.json()) as { count?: string };
    if (Number(count) !== smallRangeKeys) throw new Error(`the etcd API counted ${count} keys from ${start} on`);
  };
  let emptyRangeCount = 0;
  const nextEmptyPrefix = (): string => numbered('b/', (7_919 * emptyRangeCount++) % deletedKeyCount);
  return {
    'before the deleted keys': (area) => range({ prefix: `${area}a/` }, smallRangeKeys),
    '  in reverse': (area) => range({ prefix: `${area}a/`, reverse: true }, smallRangeKeys),
    '  through the etcd API': (area) => etcdRange(`${area}a/`, `${area}a0`),
    'after them, in reverse': (area) => range({ prefix: `${area}c/`, reverse: true }, smallRangeKeys),
    'empty, each elsewhere among them': (area) => range({ prefix: area + nextEmptyPrefix() }, 0),
    'a count, each elsewhere among them': (area) => client.count({ prefix: area + nextEmptyPrefix() }),
    'the first key across them': (area) => range({ start: `${area}b/`, end: `${area}d/`, limit: 1 }, 1),
  };
}

/** Reads the first key of a queue and deletes it. In `far/`, the reader skips the deleted keys by itself. */
function createQueueConsumer(client: KvorumClient): Read {
  const heads = { 'near/': 0, 'far/': 0 };
  return async (area) => {
    const [prefix, head] = [`${area}e/`, heads[area]++];
    const after = area === 'far/' && head > 0 ? numbered(prefix, head - 1) : undefined;
    const [first] = await client.range({ prefix, after, limit: 1 }).all();
    if (first === undefined) throw new Error(`the queue ${prefix} is empty`);
    await client.txn({ success: [{ delete: first.key }, { put: numbered(prefix, head + queueKeys), value: 'value' }] });
  };
}

/** The CPU time of all threads. Unlike `CpuMeter`, it is precise enough for a short round. */
function readCpuTimeUs(pid: number): number {
  const nanosecondsOf = (task: string): number => parseInt(readFileSync(`/proc/${pid}/task/${task}/schedstat`, 'utf8'));
  return readdirSync(`/proc/${pid}/task`).reduce((sum, task) => sum + nanosecondsOf(task) / 1_000, 0);
}

export async function measureRangesBesideDeletedKeys(secondsPerRound: number, roundCount: number): Promise<void> {
  const { client, cluster } = await startSingleNode();
  const rows = [['CPU µs per range', 'with deleted keys', 'without', 'ratio', 'rounds']];
  const addRow = async (label: string, read: Read): Promise<void> => {
    const [node] = await findLocalProcesses(client);
    if (node === undefined) throw new Error('the node has no local process');
    const measure = async (area: Area): Promise<number> => {
      const startedUs = readCpuTimeUs(node.pid);
      let count = 0;
      for (const endMs = performance.now() + secondsPerRound * 1_000; performance.now() < endMs; count++)
        await read(area);
      return (readCpuTimeUs(node.pid) - startedUs) / count;
    };
    // The first round is a warm-up.
    const [near = [], far = []] = (await alternately(areas, roundCount + 1, measure)).map((rounds) => rounds.slice(1));
    const ratios = near.map((value, round) => value / (far[round] ?? NaN));
    const ratioCells = [median(ratios).toFixed(2), ratios.map((ratio) => ratio.toFixed(2)).join(' ')];
    rows.push([label, median(near).toFixed(0), median(far).toFixed(0), ...ratioCells]);
  };
  await load(client);
  for (const [label, read] of Object.entries(createReads(client, cluster.endpoints[0] ?? '')))
    await addRow(label, read);
  const readInReverse = (area: Area, revision?: number): Promise<unknown> =>
    client.range({ prefix: `${area}a/`, reverse: true, revision }).all();
  const revision = await compactHistory(client);
  await addRow('before them, compacted, at an old revision', (area) => readInReverse(area, revision));
  for (const { id } of cluster.nodes) await cluster.stop(id);
  cluster.startAll();
  await client.get('restarted', { timeoutMs: 60_000 });
  await addRow('before them, after a restart', readInReverse);
  for (const area of areas) await putKeys(client, `${area}e/`, queueKeys);
  await addRow('and delete, at the head of a queue', createQueueConsumer(client));
  console.log(`${alignColumns(rows).join('\n')}\n`);
}
