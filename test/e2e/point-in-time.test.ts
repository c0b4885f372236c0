// Runs the commands of docs/operations/restore.md after a prefix was deleted by mistake.

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import { blocksOf, readPage, sectionOf } from './doc-examples.js';
import {
  cleanUpAll,
  connectTo,
  runCommand,
  startCommand,
  startSingleNode,
  temporaryDirectory,
  untilPrints,
} from './processes.js';

afterAll(cleanUpAll);

test('a deleted prefix comes back into the running cluster, or with a cluster restored to that time', async () => {
  const { client, environment } = await startSingleNode();
  const cwd = temporaryDirectory();
  const kvorum = (parts: readonly string[]) => runCommand(parts, { cwd, environment });
  await client.put('users/1', 'Ada');
  const { revision } = await client.put('users/2', 'Grace');
  // The second write has no timestamp of its own, so it is certain to be in the past only after a second.
  const momentMs = Date.now() + 1_001;
  await until(() => Date.now() > momentMs, 'the moment');
  await client.delete({ prefix: 'users/' });
  await client.put('users/2', 'written later');
  mkdirSync(join(cwd, 'backups'));
  expect((await kvorum(['backup', 'save', 'backups/a.backup'])).code).toBe(0);

  const time = new Date(momentMs).toISOString();
  const page = readPage('operations/restore.md');
  const sections = [
    sectionOf(page, 'Bring back one prefix'),
    sectionOf(page, 'Restore to a moment'),
    sectionOf(readPage('operations/backup.md'), 'Cover every moment'),
  ];
  const [exportKeys = [], importKeys = [], start = [], inspect = []] = blocksOf(sections.join('\n'), 'sh')
    .flatMap((block) => block.trim().split(' && '))
    .map((line) => line.replace('/mnt/backups/kvorum', 'backups').replace('/var/lib/kvorum/', ''))
    .map((line) =>
      line
        .replace(/2026\S+/, time)
        .split(' ')
        .slice(1),
    );
  expect((await kvorum(inspect)).stdout).toMatch(/covers +\S+Z to \S+Z/);
  expect((await kvorum(exportKeys)).stderr).toContain(
    `revision ${revision} in ${join('backups', 'a.backup')}, written`,
  );
  const misnamed = await kvorum(['export', 'users.ndjson.age']);
  expect([misnamed.code, existsSync(join(cwd, 'users.ndjson.age'))]).toEqual([2, false]);
  expect(misnamed.stderr).toContain('would not be encrypted');
  expect((await kvorum(importKeys)).code).toBe(0);
  const values = async (from: typeof client): Promise<string[]> =>
    (await from.range({ prefix: 'users/' }).all()).map((entry) => entry.text());
  expect(await values(client)).toEqual(['Ada', 'written later']);

  const address = `127.0.0.1:${(await freePorts(1)).join()}`;
  writeFileSync(join(cwd, 'cluster.json'), JSON.stringify({ members: [{ id: 'n1', address }] }));
  const refused = await kvorum(start.map((part) => part.replace(/Z$/, '')));
  expect([refused.code, existsSync(join(cwd, 'n1'))]).toEqual([2, false]);
  expect(refused.stderr).toMatch(/with a zone.* Available: cluster \w+ from \S+Z to \S+Z, with revisions/);
  await untilPrints(startCommand([...start, '--short-revisions'], { cwd }), /the data is that of revision/);
  const restored = await connectTo([address]);
  expect(await values(restored)).toEqual(['Ada', 'Grace']);
  expect((await restored.put('users/3', 'Edsger')).revision).toSatisfy((next: number) => next > 2 ** 32 && next < 1e14);
});
