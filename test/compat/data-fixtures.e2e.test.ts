// Data that earlier releases wrote, opened or migrated by real nodes and compared in full.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum, KvorumClient, RangeOptions } from '../../src/client/index.js';
import { formatLevels } from '../../src/kv/format-level.js';
import { describeEntry, fingerprint, unpackFixture, type Expected, type ExpectedEntry } from './fixtures.js';
import { freePorts } from '../ports.js';
import { probes } from '../upgrade/probes.js';
import { until } from '../waiting.js';
import { connectTo, cleanUpAll, runCommand, startCommand, temporaryDirectory } from '../e2e/processes.js';

afterEach(cleanUpAll);

const three = ['n1', 'n2', 'n3'];

/** Starts nodes on the directories `<prefix><id>`. The first one gets `flags`. */
async function startNodes(
  cwd: string,
  ids: readonly string[],
  prefix: string,
  flags: readonly string[] = [],
): Promise<{ kv: KvorumClient; endpoints: string[] }> {
  const endpoints = (await freePorts(ids.length)).map((port) => `127.0.0.1:${port}`);
  const members = ids.map((id, at) => ({ id, address: endpoints[at] }));
  const file = `${prefix}nodes.json`;
  writeFileSync(join(cwd, file), JSON.stringify({ members, wal: { segmentBytes: 65_536 } }));
  for (const [at, id] of ids.entries()) {
    const place = ['--cluster', file, '--node', id, '--data-dir', prefix + id];
    startCommand(['start', ...place, ...(at === 0 ? flags : [])], { cwd });
  }
  return { kv: await connectTo(endpoints), endpoints };
}

async function entriesOf(kv: Kvorum, options: RangeOptions = {}): Promise<ExpectedEntry[]> {
  return (await kv.range(options).all()).map(describeEntry);
}

async function expectWhole(kv: Kvorum, { entries, past, revision }: Expected): Promise<void> {
  expect(await entriesOf(kv)).toEqual(entries);
  expect(await entriesOf(kv, { revision: past.revision })).toEqual(past.entries);
  expect((await kv.put('after', 'the upgrade')).revision).toBe(revision + 1);
}

async function kvorum(cwd: string, ...parts: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(parts, { cwd });
  expect(code, stderr).toBe(0);
  return stdout;
}

async function limitHistory(kv: Kvorum): Promise<unknown[]> {
  return (await kv.history('config/limit')).map(({ revision, entry }) => [revision, entry?.text()]);
}

const limits = [
  [23, '30'],
  [22, '20'],
  [21, '10'],
];

const versions = ['0.1.0', '0.2.0', '0.3.0', '0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.8.0', '0.9.0'];

test.each(versions)('the data directories of %s open whole', async (version) => {
  const cwd = temporaryDirectory();
  const expected = unpackFixture(`data-${version}`, cwd);
  const { kv } = await startNodes(cwd, three, '');
  await expectWhole(kv, expected);
  expect((await kv.status()).clusterId).toBe(expected.clusterId);
  expect(await limitHistory(kv)).toEqual(limits);
  const leaseId = expected.entries.find((entry) => entry.leaseId !== 0)?.leaseId ?? 0;
  expect(await kv.leaseKeys(leaseId)).toEqual(['services/mail/1']);
  const users = kv.collection('typed/', z.unknown(), { codec: 'msgpack', version: 2, upgrade: (old) => old });
  expect((await users.get('1'))?.value).toEqual({ name: 'Ada', age: 36 });
  expect((await kv.queue('mail').take()).entry.text()).toBe('to Ada');
});

test.each([
  ['0.1.0', 6],
  ['0.4.0', 10],
])(
  'the data of %s has the features of format level %i, and the others after kvorum upgrade',
  async (version, level) => {
    const cwd = temporaryDirectory();
    unpackFixture(`data-${version}`, cwd);
    const { kv, endpoints } = await startNodes(cwd, three, '');
    const advice = expect.stringContaining('run kvorum upgrade') as unknown;
    const post = async (path: string, method: string, body: string): Promise<unknown> =>
      (await fetch(`http://${endpoints[0]}${path}`, { method, body })).json();
    const expectLevel = async (current: number): Promise<void> => {
      const isAtLevel = async () => (await kv.status()).nodes.every(({ formatLevel }) => formatLevel === current);
      await until(isAtLevel, `format level ${current}`);
      for (const { name, level: needed, request, code } of probes) {
        if (needed > current)
          await expect(request(kv), name).rejects.toMatchObject({ code: 'UNSUPPORTED', message: advice });
        else await (code === undefined ? request(kv) : expect(request(kv), name).rejects.toMatchObject({ code }));
      }
      const written = { revision: expect.anything() as unknown };
      expect(await post('/v1/kv/a', 'PUT', '1')).toMatchObject(written);
      expect(await post('/v1/kv/a?ttlMs=60000', 'PUT', '1')).toMatchObject(
        current >= 11 ? written : { code: 'UNSUPPORTED', detail: advice },
      );
      expect(await post('/v3/kv/put', 'POST', '{"key":"YQ=="}')).toMatchObject(
        current >= 9 ? { header: written } : { code: 9, message: advice },
      );
      const { code, stderr } = await runCommand(['put', 'a', '1', '--ttl', '1m', '--endpoints', endpoints.join()]);
      expect([code, stderr]).toEqual(current >= 11 ? [0, ''] : [1, advice]);
    };
    await kv.put('a', '1');
    await expectLevel(level);
    await kvorum(cwd, 'upgrade', '--yes', '--endpoints', endpoints.join());
    await expectLevel(formatLevels.max);
  },
);

test.each(versions)('the backup of %s restores, and its export imports', async (version) => {
  const cwd = temporaryDirectory();
  const { entries } = unpackFixture(`data-${version}`, cwd);
  const saved = entries.filter(({ modRevision, leaseId }) => modRevision <= 1_037 && leaseId === 0);
  const { kv: restoredKv } = await startNodes(cwd, ['n1'], 'restored-', ['--restore', 'fixture.backup']);
  const restored = await entriesOf(restoredKv);
  expect((await restoredKv.status()).nodes).toMatchObject([{ formatLevel: 13 }]);
  const by = (restored[0]?.modRevision ?? 0) - (saved[0]?.modRevision ?? 0);
  expect(by).toBeGreaterThanOrEqual(2 ** 32);
  expect(restored).toEqual(
    saved.map((one) => ({
      ...one,
      createRevision: one.createRevision + by,
      modRevision: one.modRevision + by,
    })),
  );

  const { kv, endpoints } = await startNodes(cwd, ['n1'], 'imported-');
  const content = ({ keyHex, valueSha256 }: ExpectedEntry): string[] => [keyHex, valueSha256];
  await kvorum(cwd, 'import', 'fixture.ndjson', '--keep-revision', '--endpoints', endpoints.join());
  expect((await kv.delete({ start: '' })).revision).toBeLessThan(10);
  await kvorum(cwd, 'import', 'fixture.ndjson', '--endpoints', endpoints.join());
  const imported = await entriesOf(kv);
  expect(imported.map(content)).toEqual(saved.map(content));
  expect(Math.min(...imported.map(({ modRevision }) => modRevision))).toBeGreaterThan(1_037);
});

test('a format 1 cluster is migrated with its revisions, and later backups are renumbered', async () => {
  const cwd = temporaryDirectory();
  const expected = unpackFixture('data-format-1', cwd);
  const before = three.map((id) => fingerprint(join(cwd, id)));
  const refused = await runCommand(['start', '--cluster', 'cluster.json', '--node', 'n2', '--data-dir', 'n2'], { cwd });
  expect(refused.code).not.toBe(0);
  expect(refused.stderr).toMatch(/Stop all nodes.*majority.*--data-dir n2.*highest term and index.*--restore/);
  const headers: unknown[] = [];
  for (const id of three) {
    headers.push(JSON.parse(await kvorum(cwd, 'backup', 'save', `${id}.backup`, '--data-dir', id, '--json')));
  }
  const { clusterId, revision } = expected;
  expect(headers).toMatchObject(three.map((nodeId) => ({ nodeId, clusterId, revision, keepsRevisions: true })));
  expect(three.map((id) => fingerprint(join(cwd, id)))).toEqual(before);

  const { kv, endpoints } = await startNodes(cwd, three, 'new-', ['--restore', 'n3.backup']);
  await expectWhole(kv, expected);
  expect(await limitHistory(kv)).toEqual(limits);
  await until(async () => {
    const { nodes } = await kv.status();
    return nodes.length === 3 && nodes.every((node) => node.reachable && node.revision === revision + 1);
  }, 'the other nodes to have the data');
  expect((await kv.lock('needs a format level')).token).toBe(revision + 2);

  const later = await kvorum(cwd, 'backup', 'save', 'later.backup', '--json', '--endpoints', endpoints.join());
  expect(JSON.parse(later)).not.toHaveProperty('keepsRevisions');
  const again = await startNodes(cwd, ['n1'], 'again-', ['--restore', 'later.backup']);
  expect((await again.kv.get('after'))?.modRevision).toBeGreaterThan(2 ** 32);
});

test('writes that a format 1 node had only in its log are migrated, with or without history', async () => {
  const cwd = temporaryDirectory();
  const expected = unpackFixture('data-format-1-log', cwd);
  await kvorum(cwd, 'backup', 'save', 'whole.backup', '--data-dir', 'n1');
  await expectWhole((await startNodes(cwd, ['n1'], 'whole-', ['--restore', 'whole.backup'])).kv, expected);
  await kvorum(cwd, 'backup', 'save', 'current.backup', '--data-dir', 'n1', '--current-only');
  const { kv } = await startNodes(cwd, ['n1'], 'current-', ['--restore', 'current.backup']);
  expect(await entriesOf(kv)).toEqual(expected.entries);
  await expect(entriesOf(kv, { revision: expected.past.revision })).rejects.toMatchObject({
    code: 'COMPACTED',
  });
});
