// Exits with 0 if dist is newer than everything that it is built from, so that `npm test` after `npm ci` does not
// build a second time. Directories count too, because deleting a file changes only its directory's time.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

const modifiedMs = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;
const listTree = (directory) => [
  directory,
  ...readdirSync(directory, { recursive: true }).map((path) => join(directory, path)),
];

const inputs = [...listTree('src'), ...listTree('scripts'), 'package.json', 'package-lock.json', 'tsconfig.json'];
// One result of each step of `npm run build:js`.
const outputs = ['dist/client/index.js', 'dist/bundle/all.cjs', 'dist/console/index.html'];
const builtMs = Math.min(...outputs.map(modifiedMs));
process.exitCode = inputs.every((path) => modifiedMs(path) < builtMs) ? 0 : 1;
