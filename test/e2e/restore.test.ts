// Restores a lost cluster onto three empty nodes from a backup taken under load, using the commands of
// docs/operations/restore.md. Existing clients are notified and continue.

import { execFileSync } from 'node:child_process';
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { BackupEncoder } from '../../src/backup/encoder.js';
import type { Kvorum } from '../../src/client/index.js';
import { header } from '../backup/samples.js';
import { until } from '../waiting.js';
import { blocksOf, root } from './doc-examples.js';
import {
  agreedStatus,
  cleanUpAll,
  runCommand,
  startCluster,
  startCommand,
  temporaryDirectory,
  untilPrints,
  type CommandOptions,
  type RunningCommand,
} from './processes.js';

afterAll(cleanUpAll);

/** The commands of "Restore a backup", for the nodes of a test. */
function startsOnPage(place: (part: string) => string): string[][] {
  const page = readFileSync(join(root, 'docs/operations/restore.md'), 'utf8');
  const section = page.split('\n## ').find((text) => text.startsWith('Restore a backup\n')) ?? '';
  const lines = (blocksOf(section, 'sh')[0] ?? '').trim().split('\n');
  expect(lines).toHaveLength(3);
  return lines.map((line) => line.split(' ').slice(1).map(place));
}

/** Saves a backup while four callers write. Returns the sorted keys written up to the backup's revision. */
async function saveUnderLoad(client: Kvorum, options: CommandOptions): Promise<string[]> {
  const written = new Map<string, number>();
  let through = Infinity;
  const writing = [1, 2, 3, 4].map(async (writer) => {
    // Each caller continues until it has made a write that the backup does not contain.
    for (let at = 0, revision = 0; revision <= through; at++) {
      const key = `load/${writer}/${at}`;
      ({ revision } = await client.put(key, 'value'));
      written.set(key, revision);
    }
  });
  await until(() => written.size > 20, 'some writes');
  const saved = await runCommand(['backup', 'save', 'monday.backup', '--json'], options);
  expect([saved.code, saved.stderr]).toEqual([0, expect.anything()]);
  through = (JSON.parse(saved.stdout) as { revision: number }).revision;
  await Promise.all(writing);
  return [...written].flatMap(([key, revision]) => (revision <= through ? key : [])).sort();
}

/** Presses Ctrl-C while a node is restoring from an endless backup stream. */
async function interrupt(start: readonly string[], cwd: string): Promise<void> {
  execFileSync('mkfifo', ['endless.backup'], { cwd });
  const { child, result } = startCommand([...start, 'endless.backup'], { cwd });
  await using pipe = await open(join(cwd, 'endless.backup'), 'w');
  const encoder = new BackupEncoder();
  const more = (): Promise<void> => {
    const frames = Array.from({ length: 10_000 }, () =>
      encoder.encodePart({ kind: 'revisionTimes', revisionTimes: [] }),
    );
    return pipe.writeFile(Buffer.concat(frames.flat()));
  };
  await pipe.writeFile(encoder.encodePreamble(header));
  // This is more than a pipe buffers, so the restore has begun.
  await more();
  child.kill('SIGINT');
  await until(
    () =>
      more().then(
        () => false,
        () => true,
      ),
    'the pipe to be closed',
  );
  const { code, stderr } = await result;
  expect([code, stderr]).toEqual([0, expect.stringContaining('the restore was interrupted') as string]);
}

test('a cluster that lost all its machines is restored from a backup', async () => {
  const { cluster, client, environment } = await startCluster();
  const cwd = temporaryDirectory();
  for (let i = 0; i < 50; i++) await client.put(`kept/${i}`, String(i));
  const lock = await client.lock('job');
  await client.put('leased', '1', { lease: await client.lease({ ttlMs: 60_000 }) });
  await client.put('voucher', '50');
  const ttl = async (...flags: string[]): Promise<string> =>
    (await runCommand(['ttl', 'voucher', '--timeout', '60s', ...flags], { environment })).stdout;
  expect(await ttl('--set', '1d')).toMatch(/^revision \d+\n$/);
  const watch = startCommand(['watch', '--prefix', 'load/', '--current'], { environment });
  await untilPrints(watch, /synced/);
  const loaded = await saveUnderLoad(client, { cwd, environment });
  await client.put('lost', '1');
  for (const { id } of cluster.nodes) await cluster.kill(id);
  for (const { dataDirectory } of cluster.nodes) rmSync(dataDirectory, { recursive: true });
  // This write is issued while no node is running, so its outcome stays unknown.
  const waiting = client.put('waiting', '1', { timeoutMs: 600_000 }).catch((error: unknown) => error);

  const place = (part: string): string => {
    if (part === 'cluster.json') return cluster.clusterFile;
    return cluster.nodes.find(({ id }) => part === `/var/lib/kvorum/${id}`)?.dataDirectory ?? part;
  };
  const [first = [], ...others] = startsOnPage(place);
  const damaged = readFileSync(join(cwd, 'monday.backup'));
  damaged[damaged.length >> 1] = (damaged[damaged.length >> 1] ?? 0) ^ 1;
  writeFileSync(join(cwd, 'damaged.backup'), damaged);
  const refused = await runCommand([...first.slice(0, -1), 'damaged.backup'], { cwd });
  expect([refused.code, refused.stderr]).toEqual([
    expect.any(Number),
    expect.stringMatching(/error CORRUPT:/) as string,
  ]);
  const second = await runCommand([...(others[0] ?? []), ...first.slice(-2)], { cwd });
  expect([second.code, second.stderr]).toEqual([2, expect.stringContaining('only node n1') as string]);
  expect(cluster.nodes.filter(({ dataDirectory }) => existsSync(dataDirectory))).toEqual([]);
  await interrupt(first.slice(0, -1), cwd);

  const last = others.pop() ?? [];
  const nodes: RunningCommand[] = [first, ...others].map((parts) => startCommand(parts, { cwd }));
  expect(await waiting).toMatchObject({ code: 'UNAVAILABLE' });
  expect(String(await waiting)).toMatch(/was restored from a backup/);
  await until(() => lock.signal.aborted, 'the lock to be lost');
  const { revision } = await client.put('after', '1', { timeoutMs: 60_000 });
  expect(revision).toBeGreaterThan(2 ** 32);
  expect(await client.count({ prefix: 'kept/' })).toBe(50);
  expect(await ttl()).toMatch(/^expires in 8\d{4}s\n$/);
  await untilPrints(nodes[0] ?? expect.unreachable(), /kept 1 key with a TTL; it dropped 0 .* and 2 on leases/);
  await ttl('--remove');
  expect([await ttl(), (await client.get('voucher'))?.text()]).toEqual(['no TTL\n', '50']);
  expect((await client.get('kept/7'))?.text()).toBe('7');
  for (const key of ['lost', 'leased', 'waiting']) expect(await client.get(key), key).toBeUndefined();
  expect((await client.range({ prefix: 'load/' }).all()).map(({ keyText }) => keyText)).toEqual(loaded);
  await untilPrints(watch, /resync\trestored[^]*synced/);
  watch.child.kill('SIGINT');
  expect((await watch.result).stdout.split('restored')[1]?.match(/load\/\S+/g)).toEqual(loaded);
  const members = (): ReturnType<typeof client.members.list> => client.members.list({ timeoutMs: 30_000 });
  // The last node then contacts a member that joined earlier and does not know it.
  await until(async () => (await members()).length === 2, 'the second one to be a member');
  nodes.push(startCommand(last, { cwd }));
  const isWhole = async (): Promise<boolean> => {
    const all = await members();
    return all.length === 3 && all.every(({ role }) => role === 'voter');
  };
  await until(() => isWhole().catch(() => false), 'all three to vote');
  // The leader lists members once the entry is in its log, but clients are notified only when it is applied.
  const agreed = await until(async () => {
    const status = await agreedStatus(client);
    return status.nodes.length > 1 ? status : undefined;
  }, 'the client to hear of the new voters');
  expect(agreed.nodes).toHaveLength(3);

  for (const { child } of nodes) child.kill('SIGTERM');
  for (const { result } of nodes) expect((await result).code).toBe(0);
  const again = await runCommand(first, { cwd });
  expect(again.stderr).toContain('the data directory already belongs to a cluster member');
  const restarted = startCommand(first.slice(0, -2), { cwd });
  await untilPrints(restarted, /listens on/);
  restarted.child.kill('SIGTERM');
  expect((await restarted.result).code).toBe(0);
});
