// The store quota, scheduled backups and salvage, on nodes in this process with real files.

import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { openSalvagedBackup } from '../../../src/server/backup/salvage.js';
import { parseClusterConfig, startServer, type ServerOptions } from '../../../src/embedded/index.js';
import { freePorts } from '../../ports.js';
import { until, waitTimeoutMs } from '../../waiting.js';
import { cleanUpAll, onCleanup, runCommand, temporaryDirectory } from '../../e2e/processes.js';

afterAll(cleanUpAll);

async function startOne(settings: object, options: Partial<ServerOptions> = {}, token?: string) {
  const [port] = await freePorts(1);
  const members = [{ id: 'n1', address: `127.0.0.1:${port}` }];
  const cluster = parseClusterConfig({ wal: { segmentBytes: 1_048_576 }, ...settings, members }, 'test');
  const { dataDirectory = temporaryDirectory() } = options;
  const server = await startServer({ nodeId: 'n1', cluster, logLevel: 'silent', ...options, dataDirectory });
  onCleanup(() => server.stop());
  await until(() => server.status().role === 'leader', 'a leader');
  const kv = await connect({
    endpoints: [server.address],
    timeoutMs: waitTimeoutMs,
    ...(token === undefined ? {} : { token }),
  });
  onCleanup(() => kv.close());
  const url = `http://${server.address}`;
  const metric = async (name: string): Promise<number> =>
    Number(new RegExp(`^kvorum_${name} (.+)$`, 'm').exec(await (await fetch(`${url}/metrics`)).text())?.[1]);
  const stop = (): Promise<void> => kv.close().then(() => server.stop());
  return { server, kv, url, metric, dataDirectory, stop };
}

test('at the quota every protocol rejects puts, other writes go on, and a delete clears the alarm', async () => {
  const settings = { store: { quotaBytes: 10_000 } };
  const first = await startOne(settings);
  const lease = await first.kv.grantLease({ ttlMs: 600_000 });
  await first.kv.put('small', 'x');
  await first.kv.put('large', 'x'.repeat(8_000));
  await until(async () => (await first.metric('store_quota_warning')) === 1, 'the quota warning');
  expect(await first.metric('store_quota_exceeded')).toBe(0);
  const { revision } = await first.kv.put('large', 'x'.repeat(10_000));
  await first.stop();

  const { kv, url, metric } = await startOne(settings, { dataDirectory: first.dataDirectory });
  const etcd = async (path: string, body: object): Promise<unknown> =>
    (await fetch(`${url}/v3/${path}`, { method: 'POST', body: JSON.stringify(body) })).json();
  await expect(kv.put('k', 'v')).rejects.toMatchObject({
    code: 'NO_SPACE',
    message: expect.stringContaining('store.quotaBytes is 10000') as string,
  });
  const response = await fetch(`${url}/v1/kv/k`, { method: 'PUT', body: 'v' });
  expect([response.status, await response.text()]).toEqual([507, expect.stringContaining('store quota') as string]);
  expect(await etcd('kv/put', { key: 'aw==' })).toMatchObject({
    code: 8,
    message: 'etcdserver: mvcc: database space exceeded',
  });
  expect(await etcd('maintenance/alarm', {})).toMatchObject({ alarms: [{ alarm: 'NOSPACE' }] });
  expect((await kv.status()).nodes[0]?.quota).toEqual({
    dataBytes: 10_139,
    quotaBytes: 10_000,
    warningBytes: 8_000,
  });

  await until(async () => (await metric('store_quota_exceeded')) === 1, 'the quota alarm');

  // Writes that do not grow the data.
  expect((await fetch(`${url}/v1/kv/small`, { method: 'PUT', body: 'y' })).ok).toBe(true);
  const rename = [{ request_delete_range: { key: btoa('small') } }, { request_put: { key: btoa('tiny') } }];
  expect(await etcd('kv/txn', { success: rename })).toMatchObject({ succeeded: true });
  await kv.keepLeaseAlive(lease);
  await kv.revokeLease(lease);
  await kv.access.putUser({ name: 'ada' });
  await kv.compact(revision);
  await kv.delete('large');
  await kv.put('k', 'v');
  expect(await etcd('maintenance/alarm', {})).not.toHaveProperty('alarms.0');
  // The node caches its metrics for a second.
  await until(async () => (await metric('store_quota_warning')) === 0, 'the quota warning to clear');
  expect(await metric('refuses_writes')).toBe(0);
});

test('scheduled backups survive an unusable or full directory and a restart, and can be restored', async () => {
  const directory = join(temporaryDirectory(), 'backups');
  writeFileSync(directory, 'a file in place of the directory');
  const handle = await open(directory);
  await handle.close();
  const first = await startOne({ backup: { directory, intervalMs: 1_000, keep: 1 } });
  const lastMs = async (): Promise<number> => 1_000 * (await first.metric('backup_last_success_timestamp_seconds'));
  const untilFailing = (value: number) =>
    until(async () => (await first.metric('backup_failing')) === value, `backup_failing to be ${value}`);
  const names = (): string[] => readdirSync(directory).filter((name) => name.endsWith('.backup'));
  await untilFailing(1);
  expect(first.server.status().trouble).toContain(`the scheduled backup to ${directory} failed`);
  expect(first.server.status().warnings.map(({ kind }) => kind)).toContain('backupFailed');
  rmSync(directory);
  await until(async () => (await lastMs()) > 0, 'the first backup');
  await untilFailing(0);

  const full = vi.spyOn(Object.getPrototypeOf(handle) as typeof handle, 'writeFile');
  onCleanup(() => full.mockRestore());
  full.mockRejectedValue(new Error('ENOSPC: no space left on device, write'));
  await untilFailing(1);
  await first.kv.put('k', 'written during the failure');
  const writtenMs = Date.now();
  expect([names().length, first.server.status().trouble]).toEqual([1, expect.stringContaining('ENOSPC') as string]);
  full.mockRestore();
  await until(async () => (await lastMs()) > writtenMs + 1_000, 'a later backup');
  await untilFailing(0);
  await until(() => names().length === 1, 'the retention');
  await first.stop();

  const saved = names().sort();
  const { metric } = await startOne(
    { backup: { directory } },
    { dataDirectory: first.dataDirectory, dropSettings: true },
  );
  const restartedMs = Date.now();
  const savedSeconds = await until(
    async () => (await metric('backup_last_success_timestamp_seconds')) || undefined,
    'the age',
  );
  expect(await metric('backup_age_seconds')).toBeGreaterThan(restartedMs / 1_000 - savedSeconds - 0.01);
  expect(names().sort()).toEqual(saved);
  const restored = await startOne({}, { restore: Readable.from([readFileSync(join(directory, saved.at(-1) ?? ''))]) });
  expect((await restored.kv.get('k'))?.text()).toBe('written during the failure');
});

describe('salvage', () => {
  const keys = Array.from({ length: 60 }, (_, at) => `key-${String(at).padStart(2, '0')}`);
  const valueOf = (key: string): string => `value of ${key}`.padEnd(5_000, '.');
  const ttlKey = 'key-01';
  let original: string;
  let token: string;

  beforeAll(async () => {
    const { kv, stop, dataDirectory } = await startOne({});
    await kv.put('key-30', 'outdated');
    for (const key of ['deleted', ...keys])
      await kv.put(key, valueOf(key), key === ttlKey ? { ttlMs: 86_400_000 } : {});
    await kv.delete('deleted');
    await kv.access.putUser({ name: 'admin', roles: ['root'] });
    ({ token } = await kv.access.createToken('admin'));
    const admin = await connect({
      endpoints: (await kv.status()).nodes.map(({ address }) => address),
      token,
      timeoutMs: waitTimeoutMs,
    });
    await admin.access.enable();
    await admin.close();
    await stop();
    // A restart moves the records into tables.
    await (await startOne({}, { dataDirectory }, token)).stop();
    original = dataDirectory;
  });

  const filesIn = (directory: string): string[] =>
    readdirSync(directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map(({ parentPath, name }) => join(parentPath, name));
  const hashesOf = (directory: string): string[] =>
    filesIn(directory).map((path) => path + createHash('sha256').update(readFileSync(path)).digest('hex'));

  /** Copies the directory, and flips a bit of each marker in the files that match its pattern. */
  function corruptCopy(...targets: [RegExp, string][]): string {
    const copy = temporaryDirectory();
    cpSync(original, copy, { recursive: true });
    for (const [pattern, marker] of targets) {
      const paths = filesIn(copy).filter((path) => pattern.test(path) && readFileSync(path).includes(marker));
      expect(paths).not.toEqual([]);
      for (const path of paths) {
        const bytes = readFileSync(path);
        const at = bytes.indexOf(marker);
        writeFileSync(path, bytes.fill(bytes.readUInt8(at) ^ 1, at, at + 1));
      }
    }
    return copy;
  }

  async function salvage(dataDirectory: string, mayLoseAccess = false) {
    const before = hashesOf(dataDirectory);
    const scratchDirectory = join(temporaryDirectory(), 'scratch');
    await using backup = await openSalvagedBackup({
      dataDirectory,
      scratchDirectory,
      currentOnly: false,
      mayLoseAccess,
    });
    const chunks: Uint8Array[] = [];
    for await (const chunk of backup) chunks.push(chunk);
    expect(hashesOf(dataDirectory)).toEqual(before);
    const { header, findings } = backup;
    const listed = findings.flatMap((finding) => ('key' in finding ? [`${finding.kind} ${finding.key}`] : []));
    return { header, listed, bytes: Buffer.concat(chunks) };
  }

  const inHistory: [RegExp, string] = [/history.*\.ldb$/, 'value of key-30'];
  const inMain: [RegExp, string] = [/db\/\d+\.ldb$/, 'admin'];
  const inLog: [RegExp, string] = [/\.wal$/, 'value of key-10'];

  test.each<[string, [RegExp, string]]>([
    ['an applied log entry', inLog],
    ['the store, while the log is complete', inHistory],
    ['the identity', [/cluster\.json$/, '{']],
  ])('corruption of %s loses nothing', async (_, target) => {
    const { header, listed } = await salvage(corruptCopy(target));
    expect([header.salvage, listed]).toEqual([undefined, []]);
    expect(header).toMatchObject({ revision: 63, currentOnly: false, isAccessEnabled: true });
  });

  test('an unreadable value is listed and not replaced by an older one, and a restore needs consent', async () => {
    const { header, listed, bytes } = await salvage(corruptCopy(inHistory, inLog));
    expect(listed).toEqual(['missing key-30']);
    expect(header).toMatchObject({
      isAccessEnabled: true,
      salvage: { affectedKeys: 1, isAccessLost: false },
    });
    expect(bytes.readUInt32BE(8)).toBe(3);
    await expect(startOne({}, { restore: Readable.from([bytes]) })).rejects.toThrow('--accept-data-loss');

    const dataDirectory = temporaryDirectory();
    const [port] = await freePorts(1);
    const server = await startServer({
      nodeId: 'n1',
      dataDirectory,
      logLevel: 'silent',
      recoverAccess: true,
      cluster: { members: [{ nodeId: 'n1', address: `127.0.0.1:${port}` }] },
      restore: Readable.from([bytes]),
      acceptDataLoss: true,
    });
    onCleanup(() => server.stop());
    await until(() => readdirSync(dataDirectory).includes('recovery.token'), 'the recovery token');
    const url = `http://${server.address}/v1/kv/`;
    const headers = {
      authorization: `Bearer ${readFileSync(join(dataDirectory, 'recovery.token'), 'utf8').trim()}`,
    };
    expect((await fetch(`${url}key-00`)).ok).toBe(false);
    for (const key of [...keys, 'deleted']) {
      const response = await fetch(url + key, { headers });
      const isGone = key === 'key-30' || key === 'deleted';
      expect(response.ok ? await response.text() : response.status).toBe(isGone ? 404 : valueOf(key));
    }
  });

  test('a truncated table is read up to the cut, and a truncated manifest hides no table', async () => {
    const directory = corruptCopy(inLog);
    for (const path of filesIn(directory)) {
      if (/db\/MANIFEST/.test(path)) truncateSync(path, 10);
      if (inHistory[0].test(path)) truncateSync(path, readFileSync(path).indexOf('value of key-50'));
    }
    const { header, listed } = await salvage(directory);
    expect(listed).toEqual(keys.slice(50).map((key) => `missing ${key}`));
    expect(header.isAccessEnabled).toBe(true);
  });

  test('access control is dropped only on request, and lost heads lose no permanent key', async () => {
    const directory = corruptCopy(inMain, inLog);
    await expect(salvage(directory)).rejects.toThrow('--without-access-control');
    const { header, bytes } = await salvage(directory, true);
    expect(header.salvage?.isAccessLost).toBe(true);
    const { kv } = await startOne({}, { restore: Readable.from([bytes]), acceptDataLoss: true });
    expect(header.salvage?.lost.join()).toContain('the deadlines of keys with a TTL');
    for (const key of keys) if (key !== ttlKey) expect((await kv.get(key))?.text()).toBe(valueOf(key));
    expect(await kv.get('deleted')).toBeUndefined();
  });

  test('the commands list the losses, and never call a salvaged backup intact', async () => {
    const [directory, cwd] = [corruptCopy(inHistory, inLog), temporaryDirectory()];
    const flags = ['--data-dir', directory, '--salvage'];
    const inside = await runCommand(['backup', 'save', join(directory, 'b'), ...flags]);
    expect([inside.code, inside.stderr]).toEqual([2, expect.stringContaining('does not write to') as string]);
    const saved = await runCommand(['backup', 'save', 'b', ...flags], { cwd });
    expect([saved.code, saved.stdout]).toEqual([10, expect.stringContaining('\nmissing key "key-30": ') as string]);
    expect(readdirSync(cwd)).toEqual(['b']);
    const verified = await runCommand(['backup', 'verify', 'b'], { cwd });
    expect([verified.code, verified.stdout]).toEqual([10, expect.stringContaining('INCOMPLETE') as string]);
    expect(verified.stdout).not.toContain('intact');
  });
});
