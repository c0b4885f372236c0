// npm run test:runtimes: runs the tests on other Node versions, and a client on Bun and Deno. The runtimes
// come prebuilt from the npm registry, so this is not part of `npm test`.
//
//   npm run test:runtimes -- [test directories and files; all by default]

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { service } from './projects.js';
import { finish, Workspace, type Outcome } from './workspace.js';

const nodeVersions = [22, 24, 26];
const machine = `${process.platform}-${process.arch}`;
const bun = `@oven/bun-${machine.replace('arm64', 'aarch64')}`;
const deno = `@deno/${machine}${process.platform === 'linux' ? '-glibc' : ''}`;

const workspace = new Workspace();
const modules = join(workspace.folder, 'node_modules');
const outcomes: Outcome[] = [];
try {
  const nodes = nodeVersions.map((version) => `node${version}@npm:node-${machine}@${version}`);
  await workspace.install([await workspace.pack(), ...nodes, bun, deno]);
  await workspace.startCluster();
  writeFileSync(join(workspace.folder, 'service.mjs'), service);
  const clients = [
    ...nodeVersions.map((version) => [join(modules, `node${version}`, 'bin', 'node')]),
    [join(modules, bun, 'bin', 'bun')],
    [join(modules, deno, 'deno'), 'run', '--allow-net', '--allow-env', '--allow-read'],
  ];
  for (const client of clients) {
    const [version = ''] = (await workspace.run([client[0] ?? '', '--version'], modules)).split('\n');
    const name = `a client on ${client.length > 1 || version.startsWith('v') ? version : `bun ${version}`}`;
    const use = (): Promise<unknown> => workspace.run([...client, 'service.mjs'], workspace.folder);
    outcomes.push(await workspace.attempt(name, use));
  }
  const vitest = ['node_modules/vitest/vitest.mjs', 'run'];
  for (const version of nodeVersions) {
    const command = ['node', ...vitest, ...process.argv.slice(2)];
    const run = (): Promise<void> => workspace.show(command, join(modules, `node${version}`, 'bin'));
    outcomes.push(await workspace.attempt(`the tests on Node ${version}`, run));
  }
} finally {
  await finish(outcomes);
}
