// Runs one test in a child process, on the unchanged sources or with a mutant applied.

import { spawn, type ChildProcess } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { KillingTest } from './mutant.js';

/** `missing`: no test of this name ran. */
export type TestOutcome =
  { readonly kind: 'passed' | 'missing' } | { readonly kind: 'failed'; readonly message: string };

/** The fields of Vitest's report that are used. */
interface Report {
  readonly testResults: readonly { readonly assertionResults: readonly TestResult[] }[];
}

interface TestResult {
  readonly fullName: string;
  readonly status: string;
  readonly failureMessages: string[];
}

const root = fileURLToPath(new URL('../..', import.meta.url));
const vitest = fileURLToPath(new URL('../../node_modules/vitest/vitest.mjs', import.meta.url));
const config = 'test/mutants/runner.config.ts';

const children = new Set<ChildProcess>();

/** Kills all running test processes. */
export function killTests(): void {
  for (const child of children) child.kill('SIGTERM');
}

/** Runs the test on the patched sources that `MutantBuilds.writeSources` has saved at this path. */
export async function runTest({ file, name }: KillingTest, sourcesPath: string): Promise<TestOutcome> {
  const results = await resultsOf(file, [name], sourcesPath);
  const failure = results.find(({ status }) => status === 'failed');
  if (failure !== undefined) return { kind: 'failed', message: failure.failureMessages[0] ?? '' };
  return { kind: results.some(({ status }) => status === 'passed') ? 'passed' : 'missing' };
}

/** Runs the named tests of a file on the unchanged sources, and returns the names that pass. */
export async function runUnmutated(file: string, names: readonly string[]): Promise<Set<string>> {
  const results = await resultsOf(file, names, undefined);
  const passes = (name: string): boolean => {
    const statuses = results.filter(({ fullName }) => fullName.endsWith(name)).map(({ status }) => status);
    return statuses.includes('passed') && !statuses.includes('failed');
  };
  return new Set(names.filter(passes));
}

/** Returns those of the tests that their files do not declare. Loads the files, but runs no test. */
export async function findMissingTests(tests: readonly KillingTest[]): Promise<KillingTest[]> {
  const files = [...new Set(tests.map(({ file }) => file))];
  // Static parsing would miss the titles of `test.each`.
  const options = ['--config', config, '--no-static-parse', '--no-isolate', '--maxWorkers', '1', '--silent', '--json'];
  const output = await outputOf([vitest, 'list', ...files, ...options], {});
  const declared = JSON.parse(output) as { readonly file: string; readonly name: string }[];
  // The list joins suites and title with " > ", where the name of a killing test has a space.
  const plain = (name: string): string => name.replaceAll(' > ', ' ');
  return tests.filter(
    ({ file, name }) => !declared.some((one) => one.file.endsWith(file) && plain(one.name).endsWith(plain(name))),
  );
}

async function resultsOf(
  file: string,
  names: readonly string[],
  sourcesPath: string | undefined,
): Promise<TestResult[]> {
  // Vitest matches the pattern against suites and title joined with " > ".
  const patternOf = (name: string): string =>
    name
      .split(' ')
      .map((word) => RegExp.escape(word))
      .join(' (?:> )?');
  const pattern = `(${names.map(patternOf).join('|')})$`;
  const options = ['--config', config, '--silent', '--testNamePattern', pattern];
  const output = await outputOf([vitest, 'run', ...options, file], { KVORUM_PATCHED_SOURCES: sourcesPath });
  // If there is no report, the process has printed the reason to stderr.
  const { testResults } = JSON.parse(output || '{ "testResults": [] }') as Report;
  return testResults.flatMap(({ assertionResults }) => assertionResults);
}

/** Runs a process to completion and returns its stdout. */
function outputOf(command: string[], environment: Record<string, string | undefined>): Promise<string> {
  return new Promise((resolve) => {
    const child = spawn(process.execPath, command, {
      cwd: root,
      env: { ...process.env, ...environment },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    children.add(child);
    let output = '';
    child.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
    child.once('close', () => {
      children.delete(child);
      resolve(output);
    });
  });
}
