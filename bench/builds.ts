// Starts a cluster of any kvorum build for measurement. It uses that build's nodes and client with this
// tree's load generator, so builds of any age are measured the same way.

import { execFileSync } from 'node:child_process';
import { readFileSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { assertDefined } from '../src/base/assert.js';
import type { NodeProcess } from '../src/cli/bench/processes.js';
import type * as library from '../src/client/index.js';
import { onCleanup, temporaryDirectory } from '../test/e2e/processes.js';
import { waitTimeoutMs, until } from '../test/waiting.js';
import { startDistantKvorum } from './distant-systems.js';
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
export async function startBuild(build: string, roundTripMs = 0): Promise<Build> {
  const { addresses, processes } = await startDistantKvorum(build, build, roundTripMs);
  const connections = await connectBuild(build, addresses, roundTripMs > 0);
  const client = assertDefined(connections[0], 'the first connection');
  return { open: loadedFromHere(connections, processes), processes, endpoints: [...addresses], client };
}

/** Connects clients of the built tree in `build`. With `avoidsProxies`, they do not dial the members' own addresses. */
export async function connectBuild(
  build: string,
  endpoints: readonly string[],
  avoidsProxies = true,
): Promise<library.KvorumClient[]> {
  const { connect } = (await import(pathToFileURL(resolve(build, 'dist/client/index.js')).href)) as typeof library;
  const options = { endpoints, timeoutMs: waitTimeoutMs, ...(avoidsProxies ? { endpointsOnly: true } : {}) };
  const connections = await Promise.all(Array.from({ length: connectionCount }, () => connect(options)));
  for (const client of connections) onCleanup(() => client.close());
  await until(() => connections[0]?.put('ready', ''), `the cluster of ${build} to serve`);
  return connections;
}
