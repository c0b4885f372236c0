// The record of `.ci/release`, in a temporary repository whose stages only run a command from the environment.

import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { filesWithFullForm, withHelpers } from '../imports.js';
import { mutants } from '../mutants/list.js';
import { testFiles } from '../tiers.js';
import { root } from '../e2e/doc-examples.js';
import { cleanUpAll, temporaryDirectory } from '../e2e/processes.js';

const script = `source .ci/stages.sh
source .ci/results.sh
stages=(first second)
use_node() { :; }
ensure_built() { :; }
pages_of() { [ "$1" = first ] || echo read.md; }
stage_first() { :; }
stage_second() { eval "$SECOND"; }
run_and_record "$@"`;
const commitCommand = 'git -c user.name=test -c user.email=test@example.com commit -q --allow-empty -m change';
const commitChange = (path: string): string => `mkdir -p src && echo >>${path} && git add . && ${commitCommand}`;

let cwd: string;
/** Without the developer's settings and variables, which could point git at another repository. */
const environment = () => ({ PATH: process.env['PATH'], HOME: cwd });
const shell = (command: string): unknown => execFileSync('bash', ['-c', command], { cwd, env: environment() });

beforeEach(() => {
  cwd = temporaryDirectory();
  for (const path of ['.ci', '.gitignore', 'package.json', 'scripts/summarize-ci.js'])
    cpSync(join(root, path), join(cwd, path), { recursive: true });
  shell(`git init -q -b main && git add . && ${commitCommand}`);
});
afterEach(cleanUpAll);

function release(args: string[] = [], secondStage = 'true') {
  const env = { ...environment(), SECOND: secondStage };
  const { status, stdout } = spawnSync('bash', ['-c', script, 'release', ...args], { cwd, env, encoding: 'utf8' });
  const ran = [...stdout.matchAll(/^== stage (.+)$/gm)].map(([, name]) => name);
  const pending = [...stdout.matchAll(/ passed on commit \w+(?:: (.+))?$/gm)].at(-1)?.[1];
  return { status, ran, pending };
}

test.each([
  ['failed', 'false'],
  ['was interrupted', 'kill -TERM $$'],
])('a run resumes with the stage that %s', (_what, command) => {
  expect(release([], command).status).not.toBe(0);
  expect(release(['--status'])).toEqual({ status: 1, ran: [], pending: 'second' });
  expect(release()).toEqual({ status: 0, ran: ['second'] });
  expect(release()).toEqual({ status: 0, ran: [] });
  expect(release(['--status']).status).toBe(0);
});

test('a stage that the machine cannot run is recorded as not run, and has not passed', () => {
  expect(release([], 'return $not_run_code')).toEqual({ status: 1, ran: ['first', 'second'], pending: 'second' });
  expect(String(shell('cat .kvorum/release/*/second.stage'))).toMatch(/^not-run /);
});

test('a named stage always runs, and its latest result counts', () => {
  expect(release(['second'])).toEqual({ status: 0, ran: ['second'], pending: 'first' });
  expect(release(['second'], 'false')).toEqual({ status: 1, ran: ['second'], pending: 'first second' });
});

test.each([
  ['src/unread.md', []],
  ['read.md', ['second']],
  ['src/code.ts', ['first', 'second']],
])('a commit that changes %s repeats the stages %j', (path, ran) => {
  release();
  shell(commitChange(path));
  expect(release()).toMatchObject({ status: 0, ran });
});

test('a stage is recorded if a page that it does not read is corrected during its run', () => {
  release([], commitChange('unread.md'));
  expect(release(['--status']).status).toBe(0);
});

test('with uncommitted changes, no stage is skipped or recorded', () => {
  release(['first']);
  writeFileSync(join(cwd, 'change'), '');
  expect(release()).toEqual({ status: 0, ran: ['first', 'second'], pending: 'second' });
  expect(release(['second'], 'rm change').pending).toBe('second');
});

test.each([
  ['an edit', 'echo >>package.json'],
  ['a commit', commitChange('src/code.ts')],
  ['an edit of its page', 'echo >read.md'],
])('a stage is not recorded after %s during its run', (_what, command) => {
  expect(release([], command).pending).toBe('second');
});

/** Returns the options that select the mutants. Without `unkilled`, the runner ends before it has a result. */
function runMutants(unkilled?: string): string {
  const ending = unkilled === undefined ? 'false' : `printf '${unkilled}' >"$2"; [ -z '${unkilled}' ]`;
  const runner = `runner() { echo "\${*:3}" >.kvorum/arguments; ${ending}; }`;
  const { status } = release(['second'], `${runner}; mkdir -p .kvorum; run_mutants runner`);
  expect(status === 0).toBe(unkilled === '');
  return String(shell('cat .kvorum/arguments')).trim();
}

const sinceHead = (): string => `--since ${String(shell('git rev-parse HEAD')).trim()}`;

test('all mutants run until a run of this version is complete, and afterwards only those of later changes', () => {
  expect(runMutants()).toBe('');
  shell(commitChange('src/code.ts'));
  expect(runMutants('')).toBe('');
  const since = sinceHead();
  for (const unkilled of [undefined, '']) {
    shell(commitChange('src/code.ts'));
    expect(runMutants(unkilled)).toBe(since);
  }
  expect(runMutants('')).toBe('');
  shell(`sed -i.log 's/"version": "/&1/' package.json && ${commitChange('src/code.ts')}`);
  expect(runMutants('')).toBe('');
});

test('a mutant that was not killed runs again until it is', () => {
  expect(runMutants('M1,M2')).toBe('');
  const since = sinceHead();
  expect(runMutants()).toBe(`${since} --also M1,M2`);
  expect(runMutants('M2')).toBe(`${since} --also M1,M2`);
  shell(commitChange('src/code.ts'));
  expect(runMutants('')).toBe(`${since} --also M2`);
  const sinceFix = sinceHead();
  shell(commitChange('src/code.ts'));
  expect(runMutants('')).toBe(sinceFix);
});

test("the seeds depend on the simulator's modules, including its worker, and on no other source", () => {
  const script = 'source .ci/inputs.sh && code_of seeds';
  const inputs = String(execFileSync('bash', ['-c', script], { cwd: root })).split('\n');
  const used = ['src/raft/raft.ts', 'src/client/engine/engine.ts', 'src/cli/sim/worker.ts', 'package*.json'];
  expect(inputs).toEqual(expect.arrayContaining(used));
  for (const unused of ['.', 'src', 'src/cli/commands/chaos/chaos.ts', 'src/cli/commands/start/forced-exit.ts'])
    expect(inputs).not.toContain(unused);
});

const releaseFiles = testFiles.filter((file) => file.endsWith('.release.test.ts'));

test.each([
  ['full', filesWithFullForm()],
  ['long', releaseFiles.filter((file) => !file.includes('package-managers'))],
  ['package-managers', releaseFiles.filter((file) => file.includes('package-managers'))],
  ['comparison', releaseFiles.filter((file) => file.includes('comparison'))],
  ['mutants', mutants.flatMap((mutant) => mutant.test?.file ?? [])],
  ['endurance', ['test/endurance/run.ts']],
  ['network', ['test/network/run.ts', 'test/network/run-condition.ts']],
  ['toolchains', ['test/toolchains/run.ts', 'test/toolchains/runtimes.ts']],
  ['compose', ['test/deploy/compose']],
  ['systemd', ['test/deploy/systemd']],
  ['kubernetes', ['test/deploy/kubernetes']],
])('the stage %s declares every page that its tests name', (stage, files) => {
  expect(files).not.toEqual([]);
  const declared = String(shell(`source .ci/inputs.sh && pages_of ${stage}`));
  for (const file of new Set(files.flatMap(withHelpers))) {
    const names = readFileSync(join(root, file), 'utf8').matchAll(/[\w-]+(?=\.md')|(?<=manual_block )[\w-]+/g);
    for (const [name] of names) expect(declared, file).toContain(`${name}.md`);
  }
});

test('the stage full has the tests that import the iteration counts, also through a helper', () => {
  expect(filesWithFullForm()).toEqual(
    expect.arrayContaining(['test/e2e/shop.test.ts', 'test/upgrade/releases.e2e.test.ts']),
  );
  expect(filesWithFullForm()).not.toContain('test/workflows.test.ts');
});
