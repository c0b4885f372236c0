// Starts a cluster of any kvorum build for measurement. It uses that build's nodes and client with this
// tree's load generator, so builds of any age are measured the same way.

import { execFileSync } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { assertDefined } from '../src/base/assert.js';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import { findFreePorts } from '../src/local/local-cluster.js';
import type * as library from '../src/client/index.js';
import { onCleanup, startProgram, temporaryDirectory } from '../test/e2e/processes.js';
import { waitTimeoutMs, until } from '../test/waiting.js';
import { connectionCount, loadedFromHere, type System } from './systems.js';

/** Checks out a commit into its own directory and builds it. */
export function checkOut(commit: string): string {
  const directory = temporaryDirectory();
  const run = (command: string, ...given: string[]): Buffer =>
    execFileSync(command, given, { cwd: directory, stdio: ['ignore', 'pipe', 'inherit'] });
  run('git', 'clone', '--quiet', '--shared', '--no-checkout', process.cwd(), '.');
  run('git', 'checkout', '--quiet', '--detach', commit);
  const isSame = readFileSync('package-lock.json').equals(readFileSync(join(directory, 'package-lock.json')));
  if (isSame) symlinkSync(join(process.cwd(), 'node_modules'), join(directory, 'node_modules'));
  else run('npm', 'ci', '--ignore-scripts', '--silent');
  run('npm', 'run', 'build', '--silent');
  return directory;
}

export interface Build {
  readonly open: System['open'];
  readonly processes: readonly NodeProcess[];
  readonly endpoints: string[];
  readonly client: library.KvorumClient;
}

/** Starts three nodes from the built tree in `build`. */
export async function startBuild(build: string): Promise<Build> {
  const directory = temporaryDirectory();
  const members = (await findFreePorts(3)).map((port, at) => ({
    id: `n${at + 1}`,
    address: `127.0.0.1:${port}`,
  }));
  const file = join(directory, 'cluster.json');
  writeFileSync(file, JSON.stringify({ members }));
  const processes = members.map(({ id }) => {
    const flags = ['--cluster', file, '--node', id, '--data-dir', join(directory, id), '--log-level', 'error'];
    const { child } = startProgram(process.execPath, [resolve(build, 'bin/kvorum.js'), 'start', ...flags]);
    return { id, pid: child.pid ?? 0 };
  });
  const path = pathToFileURL(resolve(build, 'dist/client/index.js'));
  const { connect } = (await import(path.href)) as typeof library;
  const options = { endpoints: members.map(({ address }) => address), timeoutMs: waitTimeoutMs };
  const connections = await Promise.all(Array.from({ length: connectionCount }, () => connect(options)));
  for (const client of connections) onCleanup(() => client.close());
  const client = assertDefined(connections[0], 'the first connection');
  await until(() => client.put('ready', ''), `the cluster of ${build} to serve`);
  return { open: loadedFromHere(connections, processes), processes, endpoints: options.endpoints, client };
}
