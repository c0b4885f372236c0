// An export carries the deadlines of its keys, and an import overwrites no later write.

import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeEach, expect, test, vi } from 'vitest';
import { exportEntries } from '../../src/cli/backups/export.js';
import { exportFromBackup } from '../../src/cli/backups/export-backup.js';
import { importEntries } from '../../src/cli/backups/import.js';
import type { WriteCondition } from '../../src/cli/backups/import-decision.js';
import type { KvorumClient } from '../../src/client/index.js';
import { testCluster } from '../../src/testing/index.js';
import { grantEtcdLease } from '../etcd-lease.js';

const dayMs = 86_400_000;
const directory = mkdtempSync(join(tmpdir(), 'kvorum-export-'));
const file = join(directory, 'keys.ndjson');
const options = { file, json: true, timeoutMs: 5_000, signal: new AbortController().signal };

afterAll(() => rmSync(directory, { recursive: true }));
afterEach(() => void vi.restoreAllMocks());
beforeEach(() => {
  vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  vi.spyOn(process.stdout, 'write').mockImplementation((_text, done) => {
    (done as unknown as (() => void) | undefined)?.();
    return true;
  });
});

const exportAll = (kv: KvorumClient): Promise<void> =>
  exportEntries(kv, { ...options, range: {}, revision: undefined });
const importAll = (kv: KvorumClient, writeCondition: WriteCondition = 'unchanged'): Promise<void> =>
  importEntries(kv, { ...options, writeCondition });
const edit = (from: string | RegExp, to: string): void =>
  writeFileSync(file, readFileSync(file, 'utf8').replace(from, to));

/** Each key with its value and, if it expires, the whole days that it has left. */
async function keysOf(kv: KvorumClient): Promise<string[]> {
  const found: string[] = [];
  for (const entry of await kv.range({}).all()) {
    const remainingMs = (await kv.getTtl(entry.key))?.remainingMs ?? undefined;
    found.push(
      `${entry.keyText}=${entry.text()}${remainingMs === undefined ? '' : ` ${Math.floor(remainingMs / dayMs + 0.01)}`}`,
    );
  }
  return found;
}

test.each(['cluster', 'backup'])('keys from a %s keep their deadlines, and locks are left out', async (origin) => {
  await using from = await testCluster({ nodes: 1, seed: 1 });
  await using to = await testCluster({ nodes: 1, seed: 2 });
  const [source, target] = [from.client(), to.client()];
  const grant = (ttlMs: number): Promise<number> => grantEtcdLease(source, ttlMs);
  await source.put('cart', '1', { ttlMs: 8 * dayMs });
  await source.put('code', '1', { ttlMs: 60_000 });
  await source.put('etcd', '1', { lease: await grant(5 * dayMs) });
  await source.put('registration', '1', { lease: await grant(599_000) });
  await source.put('user', '1');
  await source.put('year', '1', { lease: await grant(365 * dayMs) });
  await source.lock('job', { ttlMs: dayMs });
  const now = vi.spyOn(Date, 'now').mockReturnValue(Math.round(source.clock.wallMs()));
  const backup = join(directory, 'keys.backup');
  await writeFile(backup, await source.backup());
  await (origin === 'cluster' ? exportAll(source) : exportFromBackup(backup, {}, {}, options, options.signal));
  await expect(exportEntries(source, { ...options, file: backup, range: {}, revision: undefined })).rejects.toThrow(
    'would replace the backup',
  );
  now.mockReturnValue(Date.now() + 2 * dayMs);
  await importAll(target);
  expect(await keysOf(target)).toEqual([
    'cart=1 6',
    'etcd=1 3',
    'user=1',
    expect.stringMatching(/^year=1 3(6[3-9]|7\d)$/),
  ]);
  const { revision } = await target.getWithRevision('any');
  await importAll(target);
  expect((await target.getWithRevision('any')).revision).toBe(revision);
});

test.each(['cluster', 'backup'])('an import from a %s does not shorten the longest deadlines', async (origin) => {
  await using from = await testCluster({ nodes: 1, seed: 1 });
  await using to = await testCluster({ nodes: 1, seed: 2 });
  const [source, target] = [from.client(), to.client()];
  await source.put('cookie', '1', { ttlMs: 400 * dayMs });
  await source.put('decade', '1', { lease: await grantEtcdLease(source, 3_650 * dayMs) });
  vi.spyOn(Date, 'now').mockReturnValue(Math.round(source.clock.wallMs()));
  const backup = join(directory, 'long.backup');
  await writeFile(backup, await source.backup());
  await (origin === 'cluster' ? exportAll(source) : exportFromBackup(backup, {}, {}, options, options.signal));
  await importAll(target);
  for (const key of ['cookie', 'decade']) {
    const ratio = ((await target.getTtl(key))?.remainingMs ?? 0) / ((await source.getTtl(key))?.remainingMs ?? 0);
    expect(ratio).toBeGreaterThanOrEqual(1);
    expect(ratio).toBeLessThan(1.05);
  }
});

test('an import writes edited and missing keys, and a changed key only on request', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await kv.batch(['changed', 'deleted', 'edited'].map((put) => ({ put, value: 'old' })));
  await exportAll(kv);
  edit('"edited","value":"old"', '"edited","value":"new"');
  await kv.batch([{ put: 'changed', value: 'later' }, { delete: 'deleted' }]);
  await expect(importAll(kv)).rejects.toMatchObject({
    code: 'CONFLICT',
    message: expect.stringContaining('--overwrite') as string,
  });
  expect(await keysOf(kv)).toEqual(['changed=later', 'deleted=old', 'edited=new']);
  await importAll(kv, 'absent');
  await importAll(kv, 'all');
  expect(await keysOf(kv)).toEqual(['changed=old', 'deleted=old', 'edited=new']);
});

test('an equal revision in another cluster does not make a key unchanged', async () => {
  await using from = await testCluster({ nodes: 1, seed: 1 });
  await using to = await testCluster({ nodes: 1, seed: 2 });
  const [source, target] = [from.client(), to.client()];
  expect((await source.put('a', 'staging')).revision).toBe((await target.put('a', 'production')).revision);
  await exportAll(source);
  await expect(importAll(target)).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await keysOf(target)).toEqual(['a=production']);
});

test('an edited key keeps its etcd lease, and only --overwrite shortens a deadline', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  const lease = await grantEtcdLease(kv, 9 * dayMs);
  await kv.put('a', 'old', { lease });
  await exportAll(kv);
  edit(/"old","expiresAt":"[^"]+"/, `"new","expiresAt":"${new Date(Date.now() + 2 * dayMs).toISOString()}"`);
  await importAll(kv);
  expect([await keysOf(kv), (await kv.get('a'))?.leaseId]).toEqual([['a=new 9'], lease]);
  await importAll(kv, 'all');
  expect(await keysOf(kv)).toEqual(['a=new 2']);
});

test('a key with the same value that would expire before its line is not counted as imported', async () => {
  await using from = await testCluster({ nodes: 1, seed: 1 });
  await using to = await testCluster({ nodes: 1, seed: 2 });
  const [source, target] = [from.client(), to.client()];
  await source.put('a', '1', { ttlMs: 9 * dayMs });
  await target.put('a', '1', { ttlMs: 2 * dayMs });
  await exportAll(source);
  await expect(importAll(target)).rejects.toMatchObject({ code: 'CONFLICT' });
  expect(await keysOf(target)).toEqual(['a=1 2']);
  await importAll(target, 'all');
  await importAll(target);
  expect(await keysOf(target)).toEqual(['a=1 9']);
});
