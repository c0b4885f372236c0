// npm run test:runtimes: runs a client on Bun and Deno. They come prebuilt from the npm registry, so this is not part
// of `npm test`.
//
//   npm run test:runtimes -- [versions of Bun; by default the oldest that works, and the latest]

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { service } from './projects.js';
import { finish, Workspace, type Outcome } from './workspace.js';

const oldestBun = '1.4.4';
const bunVersions = process.argv.length > 2 ? process.argv.slice(2) : [oldestBun, '1'];
const machine = `${process.platform}-${process.arch}`;
const bun = `@oven/bun-${machine.replace('arm64', 'aarch64')}`;
const deno = `@deno/${machine}${process.platform === 'linux' ? '-glibc' : ''}`;

const workspace = new Workspace();
const modules = join(workspace.folder, 'node_modules');
const outcomes: Outcome[] = [];
try {
  await workspace.install([
    await workspace.pack(),
    deno,
    ...bunVersions.map((version) => `bun-${version}@npm:${bun}@${version}`),
  ]);
  await workspace.startClusters();
  writeFileSync(join(workspace.folder, 'service.mjs'), service);
  const clients = [
    ...bunVersions.map((version) => [`Bun ${version}`, join(modules, `bun-${version}`, 'bin', 'bun')]),
    ['Deno', join(modules, deno, 'deno'), 'run', '--allow-net', '--allow-env', '--allow-read'],
  ];
  for (const [name, ...command] of clients) {
    const use = async (): Promise<void> => {
      const output = await workspace.run([...command, 'service.mjs'], workspace.folder);
      if (!output.includes('it works')) throw new Error('the program exited before it had finished');
    };
    outcomes.push(await workspace.attempt(`a client on ${name}`, use));
  }
} finally {
  await finish(outcomes);
}
