// The data directory of a real node, including LevelDB's files, is private to its user under any umask. Also
// checks the node name, from which the default path is derived.

import { chmodSync, existsSync, lstatSync, readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { freePorts } from '../ports.js';
import { until } from '../waiting.js';
import {
  commandPath,
  connectTo,
  cleanUpAll,
  runCommand,
  startProgram,
  temporaryDirectory,
  untilPrints,
} from '../e2e/processes.js';

afterEach(cleanUpAll);

async function oneNode(): Promise<{ folder: string; file: string; data: string; endpoint: string }> {
  const directory = temporaryDirectory();
  const [port] = await freePorts(1);
  const endpoint = `127.0.0.1:${port}`;
  const file = join(directory, 'cluster.json');
  writeFileSync(file, JSON.stringify({ members: [{ id: 'n1', address: endpoint }] }));
  return { folder: directory, file, data: join(directory, 'n1'), endpoint };
}

/** The distinct modes of the directory and everything in it. Throws if a file is renamed during the scan. */
function modesBelow(data: string): { directories: string[]; files: string[] } {
  const all = readdirSync(data, { recursive: true, encoding: 'utf8' }).map((name) => join(data, name));
  const modes = (isDirectory: boolean): string[] => {
    const some = [data, ...all].map((path) => lstatSync(path)).filter((s) => s.isDirectory() === isDirectory);
    return [...new Set(some.map(({ mode }) => (mode & 0o777).toString(8)))];
  };
  return { directories: modes(true), files: modes(false) };
}

const closed = { directories: ['700'], files: ['600'] };

test.each(['000', '077'])('under umask %s no other user can read the data of a node', async (umask) => {
  const { file, data, endpoint } = await oneNode();
  const run = `umask ${umask}; exec "$0" "$1" start --cluster "$2" --node n1 --data-dir "$3"`;
  const start = (): ReturnType<typeof startProgram> =>
    startProgram('/bin/sh', ['-c', run, process.execPath, commandPath, file, data]);
  const first = start();
  await untilPrints(first, /this node is the leader/);
  const client = await connectTo([endpoint]);
  await client.put('secret', 'value');
  expect(await until(() => modesBelow(data), 'a look at all of it')).toEqual(closed);
  first.child.kill('SIGTERM');
  await first.result;
  expect(first.stderr()).not.toContain('folderNarrowed');
  // Loosen all permissions. The next start must tighten them and log that it did.
  for (const name of readdirSync(data, { recursive: true, encoding: 'utf8' })) {
    chmodSync(join(data, name), lstatSync(join(data, name)).isDirectory() ? 0o755 : 0o644);
  }
  chmodSync(data, 0o755);
  const second = start();
  await untilPrints(second, /this node is the leader/);
  expect(await until(() => modesBelow(data), 'a look at all of it')).toEqual(closed);
  expect(second.stderr()).toContain('"event":"folderNarrowed"');
  expect(second.stderr()).toContain('accessible to other accounts (mode 0755)');
});

test.each(['..', '../n1', '-n1'])('start --node=%s is rejected with the naming rule', async (id) => {
  const { folder: directory, file } = await oneNode();
  const { code, stderr } = await runCommand(['start', '--cluster', file, `--node=${id}`], { cwd: directory });
  expect(code, stderr).toBe(2);
  expect(stderr).toContain('it must be 1 to 64 letters, digits, ".", "_" or "-"');
  expect(existsSync(join(directory, '.kvorum'))).toBe(false);
});
