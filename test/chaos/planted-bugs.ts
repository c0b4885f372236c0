// Plants bugs in a copy of the chaos example or of the booking service, and runs `kvorum chaos` on it.

import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ChaosVerdictFile } from '../../src/cli/commands/chaos/output.js';
import { root } from '../e2e/doc-examples.js';
import { startProgram, temporaryDirectory } from '../e2e/processes.js';

/** A directory with a service.js and a verify.js. */
export interface Programs {
  readonly directory: string;
  readonly command: readonly string[];
}

export const programs = {
  shop: { directory: 'examples/chaos', command: ['--', process.execPath, 'load.js'] },
  bookings: { directory: 'test/chaos/bookings', command: [] },
} as const satisfies Record<string, Programs>;

export interface PlantedBug {
  readonly name: string;
  readonly programs: Programs;
  readonly file: string;
  readonly find: string;
  readonly replace: string;
  /** The line with which verify.js reports this bug and no other. */
  readonly symptom: RegExp;
}

export const plantedBugs = {
  retry: {
    name: 'a retry that is not idempotent',
    programs: programs.shop,
    file: 'load.js',
    find: 'retry(() => placeOrder(id))',
    replace: 'retry(() => placeOrder(randomUUID()))',
    symptom: /^\d+ orders were placed, but \d+ are stored$/m,
  },
  compare: {
    name: 'a read-modify-write without a compare',
    programs: programs.shop,
    file: 'service.js',
    find: "tx.get('backlog')",
    replace: "kv.get('backlog')",
    symptom: /^the backlog is -?\d+, but should be \d+$/m,
  },
  fence: {
    name: 'an unfenced lock',
    programs: programs.shop,
    file: 'service.js',
    find: 'kv.batch(writes, { guard: lock })',
    replace: 'kv.batch(writes, { guard: null })',
    symptom: /^invoices\/\d+ was issued \d+ times$/m,
  },
  watch: {
    name: 'a watch that resumes without its revision',
    programs: programs.shop,
    file: 'service.js',
    find: ', startAfter: Number(position?.text() ?? 0)',
    replace: '',
    symptom: /^\d+ orders were never shipped$/m,
  },
  event: {
    name: 'a record that is written before its event',
    programs: programs.bookings,
    file: 'service.js',
    find: 'tx.put(',
    replace: 'await kv.put(',
    symptom: /^\d+ bookings have no event$/m,
  },
  handler: {
    name: 'a task handler that writes outside its transaction',
    programs: programs.bookings,
    file: 'service.js',
    find: 'tx.increment(',
    replace: 'await kv.increment(',
    symptom: /^\d+ tickets were printed twice$/m,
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

export const isFound = (bug: PlantedBug, { code, findings }: ExampleRun): boolean =>
  code === 16 && bug.symptom.test(findings);

/** Runs the programs with these bugs. The output directory is `out` in the returned directory. */
export async function runPrograms(
  chosen: Programs,
  bugs: readonly PlantedBug[],
  flags: readonly string[],
  packageDirectory = root,
): Promise<ExampleRun> {
  const directory = temporaryDirectory();
  mkdirSync(join(directory, 'node_modules'));
  symlinkSync(packageDirectory, join(directory, 'node_modules', 'kvorum'));
  writeFileSync(join(directory, 'package.json'), '{ "type": "module" }\n');
  cpSync(join(root, chosen.directory), directory, { recursive: true });
  for (const { file, find, replace } of bugs) {
    const source = readFileSync(join(directory, file), 'utf8');
    if (source.split(find).length !== 2) throw new Error(`${file} must have ${find} once`);
    writeFileSync(join(directory, file), source.replace(find, replace));
  }
  const node = `"${process.execPath}"`;
  const commands = ['--app', `${node} service.js`, '--check', `${node} verify.js`, ...chosen.command];
  const args = [join(packageDirectory, 'bin/kvorum.js'), 'chaos', '--out', 'out', ...flags, ...commands];
  const { code, stdout, stderr } = await startProgram(process.execPath, args, { cwd: directory }).result;
  if (stdout === '') throw new Error(`kvorum chaos exited with ${code} and no verdict: ${stderr}`);
  const verdict = JSON.parse(readFileSync(join(directory, 'out', 'verdict.json'), 'utf8')) as ChaosVerdictFile;
  const findings = verdict.programs.find(({ role }) => role === 'check')?.lastLines.join('\n') ?? '';
  return { code, stdout, directory, verdict, findings };
}
