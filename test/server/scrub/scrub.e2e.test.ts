// Scrubs on real processes: corruption that arises while a node runs is found, and repaired at its next start.

import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { until } from '../../waiting.js';
import {
  agreedStatus,
  cleanUpAll,
  runCommand,
  startCluster,
  untilAllCaughtUp,
  type TestCluster,
} from '../../e2e/processes.js';
import { retryWhileUnresponsive } from '../../e2e/unresponsive.js';

afterEach(cleanUpAll);

const marker = 'a value that nobody reads';

/** Flips a bit of the marker in the files of n3 in this directory that match. */
function corrupt({ cluster }: TestCluster, path: string, pattern: RegExp): boolean {
  const directory = join(cluster.nodes[2]?.dataDirectory ?? '', path);
  return readdirSync(directory).some((name) => {
    const bytes = pattern.test(name) ? readFileSync(join(directory, name)) : Buffer.alloc(0);
    const at = bytes.indexOf(marker);
    if (at !== -1)
      writeFileSync(join(directory, name), bytes.fill('c', at, at + 1).subarray(0, at + 1), { flag: 'r+' });
    return at !== -1;
  });
}

/** Writes the marker, and restarts n3 so that LevelDB moves it into a table. */
async function writeMarker({ cluster, client }: TestCluster): Promise<void> {
  await client.put('cold', marker);
  await agreedStatus(client);
  await cluster.stop('n3');
  cluster.start('n3');
  await untilAllCaughtUp(cluster, client);
}

test('kvorum scrub reports a corrupt node, which repairs itself from its peers', async () => {
  const shared = await startCluster();
  const { cluster, client } = shared;
  const environment = { KVORUM_ENDPOINTS: cluster.endpoints.join(), KVORUM_TIMEOUT: '2m' };
  const scrub = (...flags: string[]) => runCommand(['scrub', ...flags], { environment });
  await writeMarker(shared);
  expect(corrupt(shared, 'db/history', /\.ldb$/)).toBe(true);

  const found = await retryWhileUnresponsive(scrub);
  expect(found.stdout, found.stderr).toMatch(/^n1: intact.*\nn2: intact.*\nn3: corrupt: .*in history, .*checksum\n$/);
  expect(found.code).toBe(10);
  await until(() => !cluster.isRunning('n3'), 'n3 to stop');
  expect(await scrub()).toMatchObject({ code: 5, stdout: '' });

  cluster.start('n3');
  await untilAllCaughtUp(cluster, client);
  await agreedStatus(client);
  const repaired = await retryWhileUnresponsive(() => scrub('--node', 'n3', '--json'));
  expect(JSON.parse(repaired.stdout), repaired.stderr).toMatchObject({
    node: 'n3',
    intact: true,
    problem: null,
  });
  expect((await client.get('cold'))?.text()).toBe(marker);
  const metrics = await (await fetch(`http://${cluster.endpoints[2]}/metrics`)).text();
  expect(metrics).toMatch(/^kvorum_scrubs_completed_total 1$/m);
  expect(metrics).toMatch(/^kvorum_scrub_verified_bytes_total [1-9]/m);
});

test('the background scrub finds a flipped bit in the log', async () => {
  const shared = await startCluster({ scrub: { intervalMs: 200 }, wal: { segmentBytes: 1_048_576 } });
  const { cluster, client } = shared;
  await client.put('cold', marker);
  await agreedStatus(client);
  expect(corrupt(shared, 'wal', /\.wal$/)).toBe(true);
  await until(() => !cluster.isRunning('n3'), 'n3 to stop');
  const note = readFileSync(join(cluster.nodes[2]?.dataDirectory ?? '', 'damaged.json'), 'utf8');
  expect(note).toMatch(/"what": ?"log"/);
  cluster.start('n3');
  await untilAllCaughtUp(cluster, client);
  await agreedStatus(client);
  expect(cluster.nodes.every(({ id }) => cluster.isRunning(id))).toBe(true);
});

test('a postponed repair goes on waiting after a restart, and begins when the other member is back', async () => {
  const shared = await startCluster();
  const { cluster, client } = shared;
  const inDataDirectory = (name: string): string => join(cluster.nodes[2]?.dataDirectory ?? '', name);
  const environment = { KVORUM_ENDPOINTS: cluster.endpoints.join(), KVORUM_TIMEOUT: '2m' };
  await writeMarker(shared);
  await cluster.stop('n1');
  const tables = readdirSync(inDataDirectory('db/history')).filter((name) => name.endsWith('.ldb'));
  const intact = tables
    .map((name) => inDataDirectory(`db/history/${name}`))
    .map((path) => ({ path, bytes: readFileSync(path) }));
  expect(corrupt(shared, 'db/history', /\.ldb$/)).toBe(true);
  expect((await retryWhileUnresponsive(() => runCommand(['scrub', '--node', 'n3'], { environment }))).code).toBe(10);
  await cluster.kill('n3');
  // A start verifies only the newest history. Undoing the flip stands for corruption that it does not reach.
  for (const { path, bytes } of intact) writeFileSync(path, bytes);

  cluster.start('n3');
  const readiness = (): Promise<string> =>
    fetch(`http://${cluster.endpoints[2]}/readyz`).then(
      (response) => response.text(),
      () => '',
    );
  await until(async () => /corrupt/.test(await readiness()), 'n3 to refuse clients');
  await client.put('needs', 'the vote of n3');
  expect([cluster.isRunning('n3'), existsSync(inDataDirectory('damaged.json'))]).toEqual([true, false]);

  cluster.start('n1');
  await until(() => !cluster.isRunning('n3'), 'n3 to stop');
  expect(readFileSync(inDataDirectory('damaged.json'), 'utf8')).toMatch(/"what": ?"store"/);
  cluster.start('n3');
  await untilAllCaughtUp(cluster, client);
  expect(existsSync(inDataDirectory('postponed.json'))).toBe(false);
});
