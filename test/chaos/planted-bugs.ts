// Plants one bug at a time in a copy of examples/chaos, and runs the chaos guide's command on it.

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ChaosVerdictFile } from '../../src/cli/commands/chaos-output.js';
import { root } from '../e2e/doc-examples.js';
import { runCommand, temporaryDirectory } from '../e2e/processes.js';

export interface PlantedBug {
  readonly name: string;
  readonly file: string;
  readonly find: string;
  readonly replace: string;
  /** The line with which verify.js reports this bug and no other. */
  readonly symptom: RegExp;
}

export const plantedBugs = {
  retry: {
    name: 'a retry that is not idempotent',
    file: 'load.js',
    find: 'retry(() => placeOrder(id))',
    replace: 'retry(() => placeOrder(randomUUID()))',
    symptom: /^\d+ orders were placed, but \d+ are stored$/m,
  },
  compare: {
    name: 'a read-modify-write without a compare',
    file: 'service.js',
    find: "tx.get('backlog')",
    replace: "kv.get('backlog')",
    symptom: /^the backlog is -?\d+, but should be \d+$/m,
  },
  fence: {
    name: 'an unfenced lock',
    file: 'service.js',
    find: 'kv.batch(writes, { guard: lock })',
    replace: 'kv.batch(writes)',
    symptom: /^invoices\/\d+ was issued \d+ times$/m,
  },
  watch: {
    name: 'a watch that resumes without its revision',
    file: 'service.js',
    find: ', startAfter: Number(position?.text() ?? 0)',
    replace: '',
    symptom: /^\d+ orders were never shipped$/m,
  },
} as const satisfies Record<string, PlantedBug>;

export interface ExampleRun {
  readonly code: number | null;
  readonly stdout: string;
  readonly directory: string;
  readonly verdict: ChaosVerdictFile;
  /** The last lines of verify.js, if it failed. */
  readonly findings: string;
}

/** Runs the example with `bug`, or unchanged. The output directory is `out` in the returned directory. */
export async function runExample(bug: PlantedBug | undefined, flags: readonly string[]): Promise<ExampleRun> {
  const directory = temporaryDirectory();
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(root, join(directory, 'node_modules', 'kvorum'));
  writeFileSync(join(directory, 'package.json'), '{ "type": "module" }\n');
  for (const file of ['service.js', 'load.js', 'verify.js']) {
    const source = readFileSync(join(root, 'examples', 'chaos', file), 'utf8');
    if (bug?.file === file && source.split(bug.find).length !== 2)
      throw new Error(`${file} must have ${bug.find} once`);
    writeFileSync(join(directory, file), bug?.file === file ? source.replace(bug.find, bug.replace) : source);
  }
  const node = `"${process.execPath}"`;
  const programs = ['--app', `${node} service.js`, '--check', `${node} verify.js`, '--', process.execPath, 'load.js'];
  const { code, stdout, stderr } = await runCommand(['chaos', '--out', 'out', ...flags, ...programs], {
    cwd: directory,
  });
  if (stdout === '') throw new Error(`kvorum chaos exited with ${code} and no verdict: ${stderr}`);
  const verdict = JSON.parse(readFileSync(join(directory, 'out', 'verdict.json'), 'utf8')) as ChaosVerdictFile;
  const findings = verdict.programs.find(({ role }) => role === 'check')?.lastLines.join('\n') ?? '';
  return { code, stdout, directory, verdict, findings };
}
