// A mirror process between two clusters: the commands of docs/operations/mirror.md up to the switch-over, and a
// mirror that is repeatedly killed with SIGKILL under write load.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import type { Received } from '../gateway/etcd/harness.js';
import { until } from '../waiting.js';
import { blocksOf, root } from './doc-examples.js';
import { GrpcClient } from './grpc-client.js';
import {
  cleanUpAll,
  runCommand,
  startSingleNode,
  startCommand,
  temporaryDirectory,
  untilPrints,
  type TestCluster,
} from './processes.js';

const page = readFileSync(join(root, 'docs/operations/mirror.md'), 'utf8');
const section = /^## Mirror to another cluster, and switch over$([^]*?)^## /m.exec(page)?.[1] ?? '';
let source: TestCluster;
let target: TestCluster;

beforeAll(async () => {
  [source, target] = [await startSingleNode(), await startSingleNode()];
});

afterAll(cleanUpAll);

async function stateOf(client: Kvorum, prefix: string): Promise<string[]> {
  return (await client.range({ prefix }).all()).map((entry) => `${entry.keyText} ${entry.text()}`);
}

/** Checks that the HTTP and etcd APIs of the target do not resume at a position of the source. */
async function expectCompacted(position: number): Promise<void> {
  const origin = `http://${target.cluster.endpoints[0]}`;
  const readUntil = async (expected: RegExp, path: string, init?: RequestInit): Promise<void> => {
    let text = '';
    for await (const part of (await fetch(origin + path, init)).body ?? []) {
      text += Buffer.from(part as Uint8Array).toString();
      if (expected.test(text)) break;
    }
    expect(text).toMatch(expected);
  };
  await readUntil(/COMPACTED/, `/v1/changes?prefix=users/&after=${position}`);
  await readUntil(/event: resync/, '/v1/watch?prefix=users/', { headers: { 'last-event-id': `${position}` } });
  const body = JSON.stringify({ create_request: { key: btoa('users/last'), start_revision: position + 1 } });
  await readUntil(/"compact_revision":"\d{16}"/, '/v3/watch', { method: 'POST', body });
}

/** Checks that the target cancels a gRPC watch at a position of the source, and serves one that follows a new read. */
async function expectGrpcResync(position: number): Promise<void> {
  const grpc = new GrpcClient(...target.cluster.endpoints);
  const key = Buffer.from('users/moved');
  const watchAfter = async (revision: number): Promise<Received<'Watch.Watch'> | undefined> => {
    const { stream } = grpc.open('Watch.Watch', { create_request: { key, start_revision: revision + 1 } });
    for await (const response of stream as AsyncIterable<Received<'Watch.Watch'>>)
      if (response.canceled || response.events.length > 0) return response;
    return undefined;
  };
  const { header } = await grpc.call('KV.Range', { key });
  const { revision } = await target.client.put(key, '1');
  const resumed = await watchAfter(position);
  expect(resumed).toMatchObject({ canceled: true, events: [] });
  expect(resumed?.compact_revision).toBeGreaterThan(position + 1);
  expect(await watchAfter(header?.revision ?? 0)).toMatchObject({ events: [{ kv: { mod_revision: revision } }] });
}

test('the commands of docs/operations/mirror.md mirror a cluster and switch over', async () => {
  const { environment, client } = source;
  const place = (part: string): string => (part === 'new1.example:7401' ? target.cluster.endpoints.join(',') : part);
  const lines = blocksOf(section, 'sh').map((line) => line.trim().split(' ').slice(1).map(place));
  const [mirror = [], poll = [], switchOver = []] = lines;
  expect(lines).toHaveLength(3);
  for (let i = 0; i < 20; i++) await client.put(`users/${i}`, String(i));

  const running = startCommand([...mirror, '--json'], { environment });
  await untilPrints(running, /"phase":"following".*"state":"live"/);
  const { revision } = await client.batch([{ put: 'users/new', value: '1' }, { delete: 'users/1' }]);
  const record = await until(async () => {
    const { stdout } = await runCommand(poll, { environment });
    return stdout.includes(`"revision":${revision}`) && stdout;
  }, 'the record to follow');
  expect(JSON.parse(record)).toMatchObject({ phase: 'following', revision });
  expect(await stateOf(target.client, 'users/')).toEqual(await stateOf(client, 'users/'));
  running.child.kill('SIGINT');
  expect((await running.result).code).toBe(130);

  await client.put('users/last', '1');
  const { code, stderr } = await runCommand(switchOver, { environment });
  expect([code, stderr]).toEqual([0, expect.stringContaining('is now an independent cluster') as string]);
  expect(await stateOf(target.client, 'users/')).toEqual(await stateOf(client, 'users/'));
  await expectCompacted(revision);
  await expectGrpcResync(revision);
  const mistaken = await runCommand(mirror, { environment });
  expect([mistaken.code, mistaken.stderr]).toEqual([4, expect.stringContaining('--overwrite') as string]);
});

test('a mirror killed under write load resumes from its position, with clusters given by name', async () => {
  const directory = temporaryDirectory();
  mkdirSync(join(directory, 'kvorum'));
  const clusters = {
    old: { endpoints: source.cluster.endpoints },
    new: { endpoints: target.cluster.endpoints },
  };
  writeFileSync(join(directory, 'kvorum/clusters.json'), JSON.stringify(clusters), { mode: 0o600 });
  const environment = { XDG_CONFIG_HOME: directory };
  const command = ['mirror', '--cluster-name', 'old', '--to', 'new', '--prefix', 'k/'];
  const { revision } = await target.client.put('own', '1');

  let isOver = false;
  let count = 0;
  const writing = (async () => {
    for (; !isOver; count++) {
      const value = String(count);
      await source.client.batch([
        { put: `k/${count % 50}`, value },
        { put: `k/${(count * 7) % 50}x`, value },
      ]);
    }
  })();
  for (let round = 0; round < 4; round++) {
    const running = startCommand([...command, '--json'], { environment });
    await untilPrints(running, /"phase":"following"/);
    running.child.kill('SIGKILL');
    await running.result;
  }
  isOver = true;
  await writing;
  expect(count).toBeGreaterThan(0);
  const { code, stderr } = await runCommand([...command, '--switch-over', '--quiet-period', '1ms'], { environment });
  expect([code, stderr]).toEqual([2, expect.stringContaining('holds more than the copy')]);
  const rerun = (flag: string) =>
    runCommand([...command, '--switch-over', '--quiet-period', '1ms', flag], { environment });
  expect((await rerun('--keep-history')).stderr).not.toContain('warning');
  await target.client.get('own', { revision });
  expect((await rerun('--compact')).code).toBe(0);
  await expect(target.client.get('own', { revision })).rejects.toMatchObject({ code: 'COMPACTED' });
  expect(await stateOf(target.client, 'k/')).toEqual(await stateOf(source.client, 'k/'));
});
