// Offline backups when only the disks of a cluster remain. Each directory is saved up to its last log entry,
// and the backups are ranked. The best one contains every acknowledged write.

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import type { BackupHeader } from '../../../src/client/index.js';
import { partsOf, versionsIn } from '../../backup/samples.js';
import { until } from '../../waiting.js';
import {
  currentLeader,
  cleanUpAll,
  runCommand,
  startCluster,
  startCommand,
  steadyLeader,
  temporaryDirectory,
} from '../../e2e/processes.js';

afterAll(cleanUpAll);

/** Hashes every file in a directory except the lock files, which each process writes. */
function hashesOf(directory: string): string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && !entry.parentPath.endsWith('lock'))
    .map(({ parentPath, name }) => join(parentPath, name))
    .sort()
    .map((path) => `${path} ${createHash('sha256').update(readFileSync(path)).digest('hex')}`);
}

test('the directories of a lost cluster are saved completely, left unchanged, and ranked', async () => {
  const { cluster, client } = await startCluster(steadyLeader);
  const cwd = temporaryDirectory();
  const running = await runCommand(['backup', 'save', '--data-dir', cluster.nodes[0]?.dataDirectory ?? ''], {
    cwd,
  });
  expect([running.code, running.stderr]).toEqual([1, expect.stringContaining('is in use by process') as string]);
  const leader = await currentLeader(client);
  const acknowledged = new Set<string>();
  let isOver = false;
  const write = async (writer: number): Promise<void> => {
    for (let at = 0; !isOver; at++) {
      const key = `${writer}/${at}`;
      await client.put(key, 'v'.repeat(500)).then(
        () => acknowledged.add(key),
        () => undefined,
      );
    }
  };
  const writing = Array.from({ length: 40 }, (_, writer) => write(writer));
  await until(() => acknowledged.size > 2_000, 'some writes');
  // From here on, no follower receives what the leader appends.
  const followers = cluster.nodes.map(({ id }) => id).filter((id) => id !== leader);
  for (const id of followers) cluster.signal(id, 'SIGSTOP');
  const logBytes = async (): Promise<number | undefined> =>
    (await client.status({ timeoutMs: 500 })).nodes.find(({ id }) => id === leader)?.logBytes;
  const stoppedAtBytes = await until(logBytes, "the length of the leader's log");
  // Entries from the other writers may already be in flight to the followers.
  void client.put('alone', Buffer.alloc(100_000)).catch(() => undefined);
  await until(async () => ((await logBytes()) ?? 0) > stoppedAtBytes + 100_000, 'the leader to append it');
  const before = acknowledged.size;
  await until(
    () =>
      client.get('any', { timeoutMs: 200 }).then(
        () => false,
        () => true,
      ),
    'the quorum to be lost',
  );
  for (const { id } of cluster.nodes) await cluster.kill(id);
  isOver = true;
  await client.close();
  await Promise.all(writing);
  expect(acknowledged.size).toBeGreaterThanOrEqual(before);

  for (const { id, dataDirectory } of cluster.nodes) {
    // A partial file left by a killed run is removed.
    writeFileSync(join(cwd, `${id}.backup.partial`), 'half');
    const untouched = hashesOf(dataDirectory);
    const saved = await runCommand(['backup', 'save', `${id}.backup`, '--data-dir', dataDirectory], { cwd });
    expect([saved.code, saved.stderr]).toEqual([
      0,
      expect.stringContaining("the node's log ends with entry") as string,
    ]);
    expect(hashesOf(dataDirectory)).toEqual(untouched);
  }
  const names = cluster.nodes.map(({ id }) => `${id}.backup`);
  expect(readdirSync(cwd).sort()).toEqual(names);

  // Concurrent saves with default names do not collide, even if the reader of one has closed its pipe.
  const [together, temporary] = [temporaryDirectory(), temporaryDirectory()];
  const saves = cluster.nodes.map(({ dataDirectory }) => ['backup', 'save', '--data-dir', dataDirectory]);
  const results = await Promise.all(saves.map((parts) => runCommand(parts, { cwd: together })));
  expect(results).toMatchObject(saves.map(() => ({ code: 0 })));
  const savedOf = (name: string): string | undefined => /-(n\d)-.*\.backup$/.exec(name)?.[1];
  expect(readdirSync(together).map(savedOf).sort()).toEqual(cluster.nodes.map(({ id }) => id));
  const unread = startCommand([...(saves[0] ?? []), '-'], { environment: { TMPDIR: temporary } });
  unread.child.stdout?.destroy();
  expect([(await unread.result).code, readdirSync(temporary)]).toEqual([1, []]);

  // The directory is checked before the backup file, which may be large, is read.
  const [file, first] = [join(temporary, 'cluster.json'), cluster.nodes[0]?.dataDirectory ?? ''];
  writeFileSync(file, JSON.stringify({ members: [{ id: 'n1', address: '127.0.0.1:1' }] }));
  const over = await runCommand(['start', '--cluster', file, '--data-dir', first, '--restore', file]);
  expect([over.code, over.stderr]).toEqual([
    2,
    expect.stringContaining('already belongs to a cluster member') as string,
  ]);

  const { stdout } = await runCommand(['backup', 'verify', '--json', ...names], { cwd });
  const [best, ...others] = stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as BackupHeader & { readonly file: string });
  expect(best).toMatchObject({ file: `${leader}.backup`, source: 'folder' });
  // The backup includes its last entries even though they were never committed.
  expect(best?.index).toBeGreaterThan(best?.commitIndex ?? 0);
  for (const other of others) expect(other.index).toBeLessThan(best?.index ?? 0);
  const keys = new Set(versionsIn(partsOf(readFileSync(join(cwd, `${leader}.backup`)))).map(({ key }) => key));
  expect([...acknowledged].filter((key) => !keys.has(key))).toEqual([]);
});

test('a directory without member data is rejected and left unchanged', async () => {
  const cwd = temporaryDirectory();
  for (const directory of ['.', 'none']) {
    const { code, stderr } = await runCommand(['backup', 'save', '--data-dir', directory], { cwd });
    expect([code, stderr]).toEqual([2, expect.stringContaining('nothing to save') as string]);
  }
  expect(readdirSync(cwd)).toEqual([]);
});
