// Snapshots between real processes. A member that fell behind the truncated log receives a snapshot, even if
// either side interrupts the transfer. A member with a corrupt disk repairs itself from its peers.

import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { until } from '../../waiting.js';
import {
  agreedStatus,
  currentLeader,
  cleanUpAll,
  startCluster,
  untilAllCaughtUp,
  type TestCluster,
} from '../../e2e/processes.js';

afterEach(cleanUpAll);

/** Truncate the log constantly, and use small chunks so that a snapshot needs many. */
const shortLog = {
  wal: { segmentBytes: 65_536, quotaBytes: 64 * 1_048_576 },
  snapshot: { logEntriesMax: 40, logBytesMax: 1_048_576, chunkBytes: 8_192 },
};

/** Writes from a few sequential writers, to produce many log entries. Counts the acknowledged writes. */
async function write({ client }: TestCluster, prefix: string, count: number, bytes = 400): Promise<void> {
  const rows = 4;
  await Promise.all(
    Array.from({ length: rows }, async (_, row) => {
      for (let index = row; index < count; index += rows) {
        await client.put(`${prefix}/${index}`, `${index} ${'x'.repeat(bytes)}`);
      }
    }),
  );
}

async function expectConsistent(shared: TestCluster, prefix: string, count: number): Promise<void> {
  const { cluster, client } = shared;
  await untilAllCaughtUp(cluster, client);
  const { nodes } = await agreedStatus(client);
  expect(new Set(nodes.map((node) => node.stateHash)).size).toBe(1);
  expect(await client.count({ prefix: `${prefix}/` })).toBe(count);
  for (const entry of await client.range({ prefix: `${prefix}/` }).all()) expect(entry.version).toBe(1);
}

function directoryOf({ cluster }: TestCluster, nodeId: string): string {
  return cluster.nodes.find((node) => node.id === nodeId)?.dataDirectory ?? '';
}

/** Names of the files in the node's newest store or log. */
function filesIn(directory: string, pattern: RegExp): string[] {
  return readdirSync(directory)
    .filter((name) => pattern.test(name))
    .map((name) => join(directory, name));
}

async function followerOf({ client }: TestCluster): Promise<string> {
  const leader = await currentLeader(client);
  return leader === 'n3' ? 'n2' : 'n3';
}

/** Waits until the node has persisted part of a snapshot since its process started. */
async function untilReceiving({ cluster }: TestCluster, nodeId: string): Promise<void> {
  const address = cluster.nodes.find((node) => node.id === nodeId)?.address;
  await until(async () => {
    const metrics = await (await fetch(`http://${address}/metrics`)).text();
    return Number(/^kvorum_snapshots_bytes_total\{direction="received"\} (\d+)/m.exec(metrics)?.[1]) > 0;
  }, `a part of a snapshot at ${nodeId}`);
}

function flip(path: string, offset: number): void {
  const bytes = readFileSync(path);
  bytes[offset] = (bytes[offset] ?? 0) ^ 0x10;
  writeFileSync(path, bytes);
}

describe('a member that was down while the log was truncated', () => {
  test('receives a snapshot and matches its peers', async () => {
    const shared = await startCluster(shortLog);
    const away = await followerOf(shared);
    await shared.cluster.kill(away);
    await write(shared, 'k', 1_500);
    shared.cluster.start(away);
    await expectConsistent(shared, 'k', 1_500);
  });

  test('receives a snapshot under write load, even if either side is killed during the transfer', async () => {
    const shared = await startCluster(shortLog);
    const { cluster, client } = shared;
    const away = await followerOf(shared);
    await cluster.kill(away);
    await write(shared, 'k', 1_500, 2_000);
    let stop = false;
    let written = 0;
    const writer = (async () => {
      for (; !stop; written++) await client.put(`w/${written}`, 'x'.repeat(300));
    })();
    cluster.start(away);
    await untilReceiving(shared, away);
    await cluster.kill(away);
    // The transfer may have finished before the kill, so the log moves on until the node needs another one.
    await write(shared, 'later', 800);
    cluster.start(away);
    await untilReceiving(shared, away);
    const leader = await currentLeader(client);
    await cluster.kill(leader);
    // The other nodes keep serving without it.
    const before = written;
    await until(() => written > before, 'a write');
    cluster.start(leader);
    await untilAllCaughtUp(cluster, client);
    stop = true;
    await writer;
    await expectConsistent(shared, 'k', 1_500);
    expect(await client.count({ prefix: 'w/' })).toBe(written);
  });
});

describe('a member with a corrupt disk', () => {
  test('recovers from its peers after a bit flip in its log', async () => {
    const shared = await startCluster();
    const { cluster } = shared;
    await write(shared, 'k', 300);
    // A follower that lags would not have written the bytes to corrupt.
    await untilAllCaughtUp(cluster, shared.client);
    const damaged = await followerOf(shared);
    await cluster.stop(damaged);
    const path = join(directoryOf(shared, damaged), 'wal', '0000000001.wal');
    flip(path, 50_000);
    cluster.start(damaged);
    await expectConsistent(shared, 'k', 300);
    await write(shared, 'm', 20);
    await expectConsistent(shared, 'm', 20);
  });

  test('recovers from its peers after corruption of its store files', async () => {
    const shared = await startCluster(shortLog);
    const { cluster } = shared;
    await write(shared, 'k', 1_500);
    // A follower that lags would not have written the bytes to corrupt.
    await untilAllCaughtUp(cluster, shared.client);
    const damaged = await followerOf(shared);
    await cluster.kill(damaged);
    const store = join(
      directoryOf(shared, damaged),
      readdirSync(directoryOf(shared, damaged)).find((name) => /^db/.test(name)) ?? 'db',
    );
    for (const path of filesIn(store, /^MANIFEST|\.ldb$/)) flip(path, Math.floor(statSync(path).size / 2));
    cluster.start(damaged);
    await expectConsistent(shared, 'k', 1_500);
  });

  test('rejoins after the others have replaced it as leader', async () => {
    const shared = await startCluster();
    const { cluster, client } = shared;
    await write(shared, 'k', 300);
    const leader = await currentLeader(client);
    await cluster.kill(leader);
    flip(join(directoryOf(shared, leader), 'wal', '0000000001.wal'), 20_000);
    await write(shared, 'm', 50);
    cluster.start(leader);
    await expectConsistent(shared, 'm', 50);
    const areRunning = async (): Promise<boolean> =>
      (await client.status()).nodes.every((node) => node.reachable && node.state === 'running');
    await until(areRunning, 'the member to vote again');
  });
});
