// Corrupt and full disks under real processes. A fault that peers cannot repair stops the node with an error
// that locates it. The other nodes keep serving, and no acknowledged write is lost. Repairable faults are
// tested in snapshots/snapshots.e2e.test.ts.

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, test } from 'vitest';
import { KvorumError } from '../../src/client/index.js';
import { LocalCluster } from '../../src/local/local-cluster.js';
import { NodeDisk } from '../../src/storage/disk/node-disk.js';
import { readJsonFile, writeJsonFile } from '../../src/storage/data-dir/json-file.js';
import { freePorts } from '../ports.js';
import {
  connectTo,
  cleanUpAll,
  onCleanup,
  runCommand,
  startCluster,
  temporaryDirectory,
  type CommandResult,
  type TestCluster,
} from '../e2e/processes.js';

afterEach(cleanUpAll);

/** Starts n1 outside the cluster's supervision, to observe how it exits. */
function startFirst({ cluster }: Pick<TestCluster, 'cluster'>): Promise<CommandResult> {
  const directory = cluster.nodes[0]?.dataDirectory ?? '';
  return runCommand(['start', '--cluster', cluster.clusterFile, '--node', 'n1', '--data-dir', directory]);
}

function fileOfFirst({ cluster }: Pick<TestCluster, 'cluster'>, ...path: string[]): string {
  return join(cluster.nodes[0]?.dataDirectory ?? '', ...path);
}

async function writeSome({ client }: Pick<TestCluster, 'client'>): Promise<void> {
  for (let round = 0; round < 5; round++) {
    const writes = Array.from({ length: 20 }, (_, index) => client.put(`k/${round}/${index}`, 'v'.repeat(1_000)));
    await Promise.all(writes);
  }
}

async function expectOthersContinue({ client }: Pick<TestCluster, 'client'>): Promise<void> {
  expect(await client.count({ prefix: 'k/' })).toBe(100);
  await client.put('more', 'x');
}

describe('a node', () => {
  test('without peers refuses to start on a flipped bit in its log, and reports the location', async () => {
    const [port] = await freePorts(1);
    const cluster = new LocalCluster({
      directory: temporaryDirectory(),
      ports: [port ?? 0],
      logLevel: 'error',
    });
    onCleanup(() => cluster.stopAll());
    cluster.startAll();
    const shared = { cluster, client: await connectTo(cluster.endpoints) };
    await writeSome(shared);
    await cluster.stop('n1');
    const path = fileOfFirst(shared, 'wal', '0000000001.wal');
    const bytes = readFileSync(path);
    const offset = 50_000;
    expect(bytes[offset]).not.toBe(0);
    bytes[offset] = (bytes[offset] ?? 0) ^ 1;
    writeFileSync(path, bytes);
    const { code, stderr } = await startFirst(shared);
    expect(code, stderr).toBe(1);
    expect(stderr).toContain('CORRUPT');
    expect(stderr).toContain('0000000001.wal');
    expect(stderr).toMatch(/\b\d{5}\b/);
    expect(readFileSync(path).equals(bytes), 'a damaged log is left as it is').toBe(true);
  });

  test('refuses to start on data of a newer format, and explains why', async () => {
    const shared = await startCluster();
    await writeSome(shared);
    await shared.cluster.stop('n1');
    const disk = new NodeDisk(fileOfFirst(shared));
    writeJsonFile(disk, 'identity.json', 99, readJsonFile(disk, 'identity.json', 2) ?? {});
    const { code, stderr } = await startFirst(shared);
    expect(code, stderr).toBe(1);
    expect(stderr).toMatch(/identity\.json has format 99, but this version supports only \d+: use a newer kvorum/);
    await expectOthersContinue(shared);
  });
});

describe('a cluster', () => {
  test('whose log is at its quota rejects writes with NO_SPACE and still serves reads', async () => {
    const { client, cluster } = await startCluster({
      wal: { segmentBytes: 65_536, quotaBytes: 262_144 },
      // Disable truncation, which would keep the log below half of its quota.
      snapshot: { logBytesMax: 268_435_456 },
    });
    let written = 0;
    let rejection: unknown;
    while (rejection === undefined && written < 2_000) {
      try {
        await client.put(`k/${written}`, 'v'.repeat(1_000));
        written += 1;
      } catch (error) {
        rejection = error;
      }
    }
    expect(KvorumError.is(rejection, 'NO_SPACE'), String(rejection)).toBe(true);
    expect((rejection as KvorumError).outcome).toBe('none');
    expect(await client.count({ prefix: 'k/' })).toBe(written);
    expect(cluster.nodes.every((node) => cluster.isRunning(node.id))).toBe(true);
  });
});
