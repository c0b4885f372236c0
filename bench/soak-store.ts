// npm run bench:run -- soak-store: looks for stale reads from LevelDB (google/leveldb#320) on three real processes.
//
//   npm run bench:run -- soak-store [--seconds 600] [--keys 4000] [--key-bytes 3000] [--writers 32]
//
// The cache is tiny, so reads reach LevelDB, and keys are long, so it compacts often. Backups and compactions
// of history run all the time. In each round, writers overwrite and delete keys while a follower is killed and
// catches up by a snapshot; then every key is read back on every node. Exits with 1 at the first wrong value,
// wrong backup or unexpected exit of a node.

import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { BackupDecoder } from '../src/backup/decoder.js';
import { integerParser } from '../src/cli/terminal/options.js';
import { connect, KvorumError, type KvorumClient } from '../src/client/index.js';
import { ContentHash, formatHashHex, hashRecord } from '../src/kv/state-hash.js';
import { findFreePorts, LocalCluster } from '../src/local/local-cluster.js';
import {
  connectTo,
  currentLeader,
  cleanUpAll,
  onCleanup,
  temporaryDirectory,
  untilAllCaughtUp,
} from '../test/e2e/processes.js';
import { aWhile, waitTimeoutMs, until } from '../test/waiting.js';

const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '600' },
    keys: { type: 'string', default: '4000' },
    'key-bytes': { type: 'string', default: '3000' },
    writers: { type: 'string', default: '32' },
  },
});
const seconds = integerParser(1, 86_400)(values.seconds);
const writerCount = integerParser(1, 1_000)(values.writers);
const keyCount = integerParser(writerCount, 1_000_000)(values.keys);
const keyBytes = integerParser(16, 4_096)(values['key-bytes']);
const logEntriesMax = 50;
const config = {
  store: { cacheBytesMax: 1_024, groupBytesMax: 524_288, groupIntervalMs: 50 },
  wal: { segmentBytes: 1_048_576 },
  snapshot: { logEntriesMax },
};

const localRead = { consistency: 'serializable', readFrom: 'nearest' } as const;
const keyOf = (number: number): string => `soak/${number}/`.padEnd(keyBytes, 'x');
/** The last acknowledged value and revision of each key that exists, by its number. */
const model = new Map<number, string>();
const counts = {
  rounds: 0,
  puts: 0,
  deletes: 0,
  reads: 0,
  backups: 0,
  interruptedBackups: 0,
  snapshots: 0,
  compactions: 0,
};
let revision = 0;
let isRunning = true;

async function expectKey(client: KvorumClient, number: number, where: string, isLocal: boolean): Promise<void> {
  const entry = await client.get(keyOf(number), isLocal ? { ...localRead, minRevision: revision } : {});
  const found = entry && `${entry.text()}@${entry.modRevision}`;
  assert.equal(found, model.get(number), `key ${number} on ${where}: got ${found}, expected ${model.get(number)}`);
  counts.reads++;
}

/** Each writer owns its keys. It writes a few of them repeatedly, so their versions land in nearby groups. */
async function writeKeys(client: KvorumClient, writer: number, continues: () => boolean): Promise<void> {
  const ownKeys = Math.ceil((keyCount - writer) / writerCount);
  while (continues()) {
    const numbers = Array.from({ length: 4 }, () => writer + writerCount * randomInt(ownKeys));
    for (const number of numbers) await expectKey(client, number, 'the cluster', false);
    for (const number of [...numbers, ...numbers, ...numbers]) {
      if (randomInt(6) === 0) {
        await client.delete(keyOf(number));
        model.delete(number);
        counts.deletes++;
      } else {
        const value = `v${counts.puts++}`;
        model.set(number, `${value}@${(await client.put(keyOf(number), value)).revision}`);
      }
    }
  }
}

/** Reads a backup slowly, and compares its current versions with the content hash in its header. */
async function verifyBackup(client: KvorumClient, currentOnly: boolean): Promise<void> {
  await using backup = await client.backup({ currentOnly });
  const decoder = new BackupDecoder();
  const hashes = new Map<string, readonly [number, number]>();
  for await (const bytes of backup) {
    for (const part of decoder.push(bytes)) {
      for (const it of part.kind === 'versions' ? part.versions : []) {
        assert.ok(!currentOnly || !hashes.has(it.key), 'a backup without history has two versions of a key');
        const [high, low] = hashRecord(it.key, it.value, it.createRevision, it.revision, it.version, it.leaseId);
        if (it.deleted) hashes.delete(it.key);
        else hashes.set(it.key, [high, low]);
      }
    }
    await aWhile(10);
  }
  decoder.end();
  const sum = new ContentHash();
  for (const [high, low] of hashes.values()) sum.add(high, low);
  assert.equal(
    formatHashHex(sum.high, sum.low),
    backup.header.contentHash,
    `wrong backup of revision ${backup.header.revision}`,
  );
}

async function backUpContinuously(client: KvorumClient, currentOnly: boolean): Promise<void> {
  while (isRunning) {
    try {
      await verifyBackup(client, currentOnly);
      counts.backups++;
    } catch (error) {
      // Its node was killed, or has installed a snapshot.
      if (!KvorumError.is(error, 'UNAVAILABLE') && !KvorumError.is(error, 'OVERLOADED')) throw error;
      counts.interruptedBackups++;
      await aWhile(200);
    }
  }
}

async function compactContinuously(client: KvorumClient): Promise<void> {
  while (isRunning) {
    const { revision: written } = await client.put('clock', '');
    await aWhile(2_000);
    await client.compact(written);
    counts.compactions++;
  }
}

/** Keeps a follower down until the log has moved on, then waits until it has caught up. */
async function forceSnapshot(cluster: LocalCluster, client: KvorumClient): Promise<void> {
  const leader = await currentLeader(client);
  const follower = cluster.nodes.filter(({ id }) => id !== leader)[randomInt(2)];
  assert.ok(follower !== undefined);
  await cluster.kill(follower.id);
  for (let entry = 0; entry < 4 * logEntriesMax; entry++) await client.put('clock', '');
  const appliedBy = async (nodeId: string): Promise<number> =>
    (await client.status()).nodes.find(({ id }) => id === nodeId)?.appliedIndex ?? 0;
  const target = await appliedBy(leader);
  cluster.start(follower.id);
  await until(async () => (await appliedBy(follower.id)) >= Math.max(1, target), `${follower.id} to catch up`);
  const metrics = await until(() => fetch(`http://${follower.address}/metrics`).catch(() => undefined), 'metrics');
  if (/^kvorum_snapshots_bytes_total\{direction="received"\} [1-9]/m.test(await metrics.text())) counts.snapshots++;
}

async function readBack(nodeId: string, address: string): Promise<void> {
  const client = await connect({
    endpoints: [address],
    endpointsOnly: true,
    lazy: true,
    timeoutMs: waitTimeoutMs,
  });
  try {
    for (let first = 0; first < keyCount; first += 100) {
      const length = Math.min(100, keyCount - first);
      await Promise.all(Array.from({ length }, (_, at) => expectKey(client, first + at, nodeId, true)));
    }
    const count = await client.count({ prefix: 'soak/', ...localRead, minRevision: revision });
    assert.equal(count, model.size, `${nodeId} counts ${count} keys, expected ${model.size}`);
  } finally {
    await client.close();
  }
}

async function runRounds(cluster: LocalCluster, client: KvorumClient): Promise<void> {
  const startedMs = performance.now();
  while (performance.now() - startedMs < 1_000 * seconds) {
    let isWriting = true;
    await Promise.all([
      forceSnapshot(cluster, client).then(() => (isWriting = false)),
      ...Array.from({ length: writerCount }, (_, writer) => writeKeys(client, writer, () => isWriting)),
    ]);
    ({ revision } = await client.put('clock', ''));
    await Promise.all(cluster.nodes.map(({ id, address }) => readBack(id, address)));
    counts.rounds++;
    console.log(`${Math.round((performance.now() - startedMs) / 1_000)} s: ${JSON.stringify(counts)}`);
  }
  isRunning = false;
}

for (const signal of ['SIGINT', 'SIGTERM'] as const) {
  process.once(signal, () => void cleanUpAll().finally(() => process.exit(130)));
}
try {
  let crashed: (error: Error) => void = () => undefined;
  const crash = new Promise<never>((_resolve, reject) => (crashed = reject));
  const cluster = new LocalCluster({
    directory: temporaryDirectory(),
    ports: await findFreePorts(3),
    config,
    onExit: (nodeId, { wasExpected, lastLogLines }) => {
      if (!wasExpected) crashed(new Error(`${nodeId} exited:\n${lastLogLines.join('\n')}`));
    },
  });
  onCleanup(() => cluster.stopAll());
  cluster.startAll();
  const client = await connectTo(cluster.endpoints);
  await Promise.race([crash, untilAllCaughtUp(cluster, client)]);
  const background = [backUpContinuously(client, true), backUpContinuously(client, false), compactContinuously(client)];
  await Promise.race([crash, Promise.all([runRounds(cluster, client), ...background])]);
  assert.ok(counts.backups > 0 && counts.snapshots > 0, 'no backup or no snapshot completed: run for longer');
  console.log(`every key was right on every node: ${JSON.stringify(counts)}`);
} finally {
  isRunning = false;
  await cleanUpAll();
}
