// npm run test:toolchains: installs the packed package into one small project per toolchain, and runs each.
// It needs the npm registry, so it is not part of `npm test`.
//
//   npm run test:toolchains -- [part of a name]

import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { projects, type Project } from './projects.js';
import { finish, Workspace, type Outcome } from './workspace.js';

const tools = [
  'typescript@5.9',
  '@types/node@26',
  'esbuild@0.28',
  'webpack@5',
  'webpack-cli@7',
  'tsx@4',
  'vitest@5',
  'jest@30',
  'jest-environment-jsdom@30',
  'ts-jest@29',
  'next@16',
  'react@19',
  'react-dom@19',
  '@types/react@19',
];

const part = process.argv[2] ?? '';
const chosen = projects.filter(({ name }) => name.includes(part));
if (chosen.length === 0) {
  console.error(`no toolchain has "${part}" in its name; there are\n${projects.map((p) => p.name).join('\n')}`);
  process.exit(2);
}

const workspace = new Workspace();
const outcomes: Outcome[] = [];
try {
  await workspace.install([await workspace.pack(), ...tools]);
  await workspace.startClusters();
  for (const project of chosen) outcomes.push(await workspace.attempt(project.name, () => runProject(project)));
} finally {
  await finish(outcomes);
}

async function runProject(project: Project): Promise<void> {
  const directory = join(workspace.folder, `project-${projects.indexOf(project)}`);
  for (const [name, text] of Object.entries(project.files)) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), text);
  }
  for (const command of project.commands) await workspace.run(command, directory);
}
