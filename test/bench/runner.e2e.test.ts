// The command line of `npm run bench:run`. `test/bench/compare.release.test.ts` runs a benchmark through it.

import { spawnSync } from 'node:child_process';
import { readFileSync, readdirSync } from 'node:fs';
import { expect, test } from 'vitest';

const root = new URL('../../', import.meta.url);
const directory = new URL('bench/', root);

function run(...args: string[]): { status: number | null; stdout: string; stderr: string } {
  const command = ['--import', './test/loader.js', 'bench/run.ts', ...args];
  return spawnSync(process.execPath, command, { cwd: root, encoding: 'utf8' });
}

test('the runner lists exactly the files that document themselves as benchmarks', () => {
  const documented = readdirSync(directory)
    .filter((file) => file.endsWith('.ts'))
    .map((file) => file.slice(0, -3))
    .filter((name) => readFileSync(new URL(`${name}.ts`, directory), 'utf8').includes(`bench:run -- ${name}`));
  const listed = [...run().stdout.matchAll(/^ {2}([a-z-]+) /gm)].map(([, name]) => name);
  expect(listed.sort()).toEqual(documented.sort());
});

test('--help describes a benchmark without running it', () => {
  expect(run('overload', '--help')).toMatchObject({ status: 0, stdout: expect.stringContaining('[--limit') });
});

test('an unknown name is a usage error', () => {
  expect(run('nope')).toMatchObject({
    status: 2,
    stderr: expect.stringContaining('unknown benchmark "nope"'),
  });
});
