// Backups in virtual time: they are complete snapshots of one revision under concurrent writes, can come from
// a follower, and never pass as complete when truncated.

import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { saveOnlineBackup } from '../../src/cli/backups/save-online.js';
import { BackupDecoder } from '../../src/backup/decoder.js';
import type { Backup, BackupOptions, Kvorum } from '../../src/client/index.js';
import { KvorumError } from '../../src/client/index.js';
import type { SavedVersion } from '../../src/kv/backup/types.js';
import { openBackup } from '../../src/client/backups/backup.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';
import { backupOf, emptyHeader, header } from '../backup/samples.js';
import { Harness } from './harness.js';

/** The versions of a backup that is read to its end. */
async function read(backup: Backup): Promise<SavedVersion[]> {
  const decoder = new BackupDecoder();
  const versions: SavedVersion[] = [];
  for await (const bytes of backup) {
    for (const part of decoder.push(bytes)) if (part.kind === 'versions') versions.push(...part.versions);
  }
  decoder.end();
  return versions;
}

/** The state that results from the versions. */
function stateOf(versions: readonly SavedVersion[]): Map<string, string> {
  const state = new Map<string, string>();
  for (const { key, deleted, value } of versions) {
    if (deleted) state.delete(key);
    else state.set(key, Buffer.from(value).toString());
  }
  return new Map([...state].sort(([a], [b]) => (a < b ? -1 : 1)));
}

async function entriesAt(kv: Kvorum, revision: number): Promise<Map<string, string>> {
  const entries = await kv.range({ revision }).all();
  return new Map(entries.map((entry) => [Buffer.from(entry.key).toString(), entry.text()]));
}

const takenBy = (cluster: TestCluster): ((options?: BackupOptions) => Promise<Backup>) => {
  const kv = cluster.client();
  return (options) => kv.backup(options);
};

async function fill(kv: Kvorum, keys: number): Promise<void> {
  const value = 'v'.repeat(2_000);
  await Promise.all(Array.from({ length: keys }, (_, i) => kv.put(`k${i}`, `${i} ${value}`)));
  await Promise.all(Array.from({ length: keys / 3 }, (_, i) => kv.put(`k${3 * i}`, `${i} again`)));
  await kv.delete({ start: 'k10', end: 'k2' });
}

/** A cluster whose nodes respond to requests for backups as `of` says: with an error, these bytes, or not at all. */
function providers(of: (nodeId: string) => string | readonly Uint8Array[] | undefined): {
  harness: Harness;
  requested: string[];
} {
  const harness = new Harness();
  const requested: string[] = [];
  for (const node of harness.cluster.nodes) {
    node.streams = (link, { kind, requestId }) => {
      if (kind !== 'openStream') return;
      requested.push(node.nodeId);
      const given = of(node.nodeId);
      if (given === undefined) return;
      const payloads = typeof given === 'string' ? [] : given;
      for (const [at, payload] of payloads.entries()) {
        node.respond(link, { kind: 'streamData', requestId, sequence: at + 1, payload });
      }
      const code = typeof given === 'string' ? given : 'OK';
      node.respond(link, { kind: 'streamEnd', requestId, code, message: 'no' });
    };
  }
  harness.world.run(50);
  return { harness, requested };
}

/** Lets time pass until the promise has ended. */
async function after<T>({ world }: Harness, promise: Promise<T>): Promise<T | KvorumError> {
  let ended: T | KvorumError | undefined;
  const end = (result: T | KvorumError): void => void (ended = result);
  promise.then(end, end);
  for (let step = 0; step < 2_000 && ended === undefined; step++) {
    world.run(10);
    await Promise.resolve();
  }
  if (ended === undefined) throw new Error('it never ended');
  return ended;
}

const codeOf = (error: unknown): string => (KvorumError.is(error) ? error.code : String(error));

test.each([1, 2, 3])('is the whole state at one revision, while others write; seed %i', async (seed) => {
  await using cluster = await testCluster({ seed });
  const kv = cluster.client();
  await fill(kv, 900);
  const { revision: newest } = await kv.put('last', 'before');
  const backup = await cluster.client().backup();
  const writing = Promise.all(Array.from({ length: 300 }, (_, i) => kv.put(`k${i}`, 'after')));
  const versions = await read(backup);
  await writing;
  const { header } = backup;
  expect(header.revision).toBeGreaterThanOrEqual(newest);
  expect(header).toMatchObject({ source: 'member', currentOnly: false, compactedRevision: 0 });
  expect(header.nodeId).not.toBe(cluster.leader);
  expect(new Set(versions.map(({ revision }) => revision)).size).toBe(header.revision);
  expect(stateOf(versions)).toEqual(await entriesAt(kv, header.revision));
  cluster.check();
});

test('without history it has each key once, as it is', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  await fill(kv, 300);
  const backup = await kv.backup({ currentOnly: true });
  const versions = await read(backup);
  const { revision } = backup.header;
  expect(backup.header).toMatchObject({ currentOnly: true, compactedRevision: revision });
  expect(versions.map(({ key }) => key).sort()).toEqual([...(await entriesAt(kv, revision)).keys()].sort());
  expect(stateOf(versions)).toEqual(await entriesAt(kv, revision));
});

test('comes from the requested node, or reports that the node is missing', async () => {
  await using cluster = await testCluster();
  const take = takenBy(cluster);
  for (const from of cluster.nodes) {
    const backup = await take({ from });
    expect(backup.header.nodeId).toBe(from);
    backup.close();
  }
  const error = await take({ from: 'n9', timeoutMs: 1_000 }).catch((reason: unknown) => reason);
  expect(error).toMatchObject({ code: 'TIMEOUT', message: expect.stringContaining('n1, n2, n3') as string });
});

test('holds what was acknowledged before, also from a node that is behind', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  await kv.put('k', '1');
  const behind = cluster.nodes.find((node) => node !== cluster.leader) ?? '';
  cluster.pause(behind);
  const { revision } = await kv.put('k', '2');
  const taking = cluster.client().backup({ from: behind });
  await cluster.advance(50);
  cluster.resume(behind);
  const backup = await taking;
  expect(backup.header.revision).toBeGreaterThanOrEqual(revision);
  expect(stateOf(await read(backup)).get('k')).toBe('2');
});

test('fails when its node goes down during the transfer', async () => {
  await using cluster = await testCluster();
  const kv = cluster.client();
  await fill(kv, 2_100);
  const backup = await kv.backup();
  cluster.kill(backup.header.nodeId);
  const error = await read(backup).catch((reason: unknown) => reason);
  expect(codeOf(error)).toBe('UNAVAILABLE');
  expect(String(error)).toContain('start a new backup');
  // A new backup from another node succeeds.
  expect((await read(await kv.backup())).length).toBeGreaterThan(2_100);
});

test('ends when it is aborted or abandoned, and frees its slot', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await fill(kv, 2_100);
  const controller = new AbortController();
  const backup = await kv.backup({ signal: controller.signal });
  controller.abort();
  // What has come may still be read; the end is an error.
  expect(codeOf(await read(backup).catch((reason: unknown) => reason))).toBe('ABORTED');
  const [one, other] = [await kv.backup(), await kv.backup()];
  const third = await kv.backup({ timeoutMs: 2_000 }).catch((reason: unknown) => reason);
  expect(third).toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringContaining('already serving 2 backups') as string,
  });
  for await (const bytes of one) {
    expect(bytes.length).toBeGreaterThan(0);
    break;
  }
  expect((await read(await kv.backup())).length).toBeGreaterThan(2_100);
  other.close();
});

test('skips nodes whose disk fails, and reports it when all do', async () => {
  const { harness, requested } = providers((nodeId) => (nodeId === 'n3' ? [backupOf([], emptyHeader)] : 'DISK'));
  const backup = await after(harness, openBackup(harness.engine, {}, 10_000));
  expect(backup).toMatchObject({ header: emptyHeader });
  expect(requested.at(-1)).toBe('n3');
  const failing = providers(() => 'DISK');
  const error = await after(failing.harness, openBackup(failing.harness.engine, {}, 10_000));
  expect(codeOf(error)).toBe('DISK');
  expect([...failing.requested].sort()).toEqual(['n1', 'n2', 'n3']);
});

test('a truncated or malformed backup never passes as complete', async () => {
  const whole = backupOf([], emptyHeader);
  const { harness } = providers(() => [whole.subarray(0, -1)]);
  const backup = (await after(harness, openBackup(harness.engine, {}, 10_000))) as Backup;
  await backup.next();
  expect(codeOf(await after(harness, backup.next()))).toBe('CORRUPT');
  const foreign = providers(() => [Buffer.from('something else, and long enough to be looked at')]);
  const error = await after(foreign.harness, openBackup(foreign.harness.engine, {}, 10_000));
  expect(codeOf(error)).toBe('CORRUPT');
});

test('a backup that lacks keys fails before its last bytes, unless verification is off', async () => {
  const { harness } = providers(() => [backupOf([], header)]);
  const open = async (options: BackupOptions): Promise<Backup> =>
    (await after(harness, openBackup(harness.engine, options, 10_000))) as Backup;
  expect(codeOf(await after(harness, (await open({})).next()))).toBe('CORRUPT');
  expect(await after(harness, read(await open({ verify: false })))).toEqual([]);
});

test('closing the client fails a backup that has not ended', async () => {
  await using cluster = await testCluster({ nodes: 1 });
  const kv = cluster.client();
  await fill(kv, 2_100);
  const backup = await kv.backup();
  await kv.close();
  await expect(read(backup)).rejects.toMatchObject({ code: 'CLOSED' });
});

test.each([undefined, 'DISK'])('moves on from nodes that respond with %s', async (response) => {
  for (const healthy of ['n1', 'n2', 'n3']) {
    const { harness, requested } = providers((nodeId) => (nodeId === healthy ? [backupOf([], emptyHeader)] : response));
    expect(await after(harness, openBackup(harness.engine, {}, 3_000))).toMatchObject({ header: emptyHeader });
    expect(new Set(requested).size).toBe(requested.length);
  }
});

test.each([
  [{ from: 'n2' }, ['n2']],
  [{}, ['n1', 'n2', 'n3']],
])('with %j, asks the silent nodes %j once, and names them', async (options, nodeIds) => {
  const { harness, requested } = providers(() => undefined);
  const error = (await after(harness, openBackup(harness.engine, options, 10_000))) as KvorumError;
  expect([error.code, requested.sort()]).toEqual(['TIMEOUT', nodeIds]);
  expect(error.message).toContain('node n2 has the request but sends nothing');
});

test('the next backup avoids the node on which one broke off', async () => {
  const { harness, requested } = providers((nodeId) => [backupOf([], { ...emptyHeader, nodeId }).subarray(0, -1)]);
  for (let i = 0; i < 3; i++) {
    await after(harness, read((await after(harness, openBackup(harness.engine, {}, 10_000))) as Backup));
  }
  expect(requested.sort()).toEqual(['n1', 'n2', 'n3']);
});

test.each([
  [{}, 2, ['a.backup']],
  [{}, 3, []],
  [{ from: 'n2' }, 1, []],
])('backup save with %j leaves, after %i interruptions, the files %j', async (request, interruptions, files) => {
  const directory = mkdtempSync(join(tmpdir(), 'kvorum-save-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  let attempts = 0;
  async function* chunks(): AsyncGenerator<Uint8Array> {
    yield await Promise.resolve(backupOf([], emptyHeader));
    if (++attempts <= interruptions) throw new KvorumError('TIMEOUT', 'no data');
  }
  const source = { header: emptyHeader, [Symbol.asyncIterator]: chunks, [Symbol.asyncDispose]: () => undefined };
  const { signal } = new AbortController();
  const options = { file: join(directory, 'a.backup'), bytesPerSecondMax: undefined, json: true, signal };
  const code = await saveOnlineBackup({ backup: () => Promise.resolve(source as never) }, request, options).catch(
    codeOf,
  );
  expect([code, readdirSync(directory)]).toEqual([files.length === 0 ? 'TIMEOUT' : undefined, files]);
});
