// Prints the end of the output of .ci/run and .ci/release: each test file's CPU time, each stage's result, what
// failed, and the totals. Exits with 1 unless every stage passed.
//
//   node scripts/summarize-ci.js <directory> <stage>...
//
// The directory holds Vitest's JSON reports, the CPU times that test/setup.ts writes to `<report>.cpu`, and a file
// `<stage>.stage` with the result and seconds of each stage.

import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';

const [directory, ...names] = process.argv.slice(2);
const read = (file) => readFileSync(join(directory, file), 'utf8');
const reportFiles = readdirSync(directory).filter((file) => file.endsWith('.json'));
const reports = reportFiles.map((file) => JSON.parse(read(file)));
const files = reports.flatMap(({ testResults }) => testResults);
const sum = (field) => reports.reduce((total, report) => total + report[field], 0);
const firstLines = (message) => message.split('\n').slice(0, 4).join(' ').replace(/\s+/g, ' ').slice(0, 300);
const elapsedMs = new Map(files.map(({ name, startTime, endTime }) => [name, endTime - startTime]));
const formatSeconds = (ms) => `${(ms / 1_000).toFixed(1).padStart(7)} s`;

for (const name of readdirSync(directory).filter((file) => file.endsWith('.cpu'))) {
  const times = [...read(name).matchAll(/^(\d+) (.+)$/gm)].map(([, cpuMs, path]) => ({ cpuMs: Number(cpuMs), path }));
  const totalMs = times.reduce((total, { cpuMs }) => total + cpuMs, 0);
  console.log(`files of ${basename(name, '.cpu')}, in CPU time with child processes, and in elapsed time:`);
  for (const { cpuMs, path } of times.toSorted((a, b) => b.cpuMs - a.cpuMs))
    console.log(`${formatSeconds(cpuMs)}${formatSeconds(elapsedMs.get(path) ?? 0)}  ${relative('.', path)}`);
  console.log(`${formatSeconds(totalMs)} of CPU time in total`);
}

let failedStages = 0;
for (const name of names) {
  const hasRun = existsSync(join(directory, `${name}.stage`));
  const [result, elapsed] = hasRun ? read(`${name}.stage`).trim().split(' ') : [];
  console.log(hasRun ? `stage ${name}: ${result} in ${elapsed} s` : `stage ${name}: did not finish`);
  if (result !== 'passed') failedStages++;
}

for (const { name, message, assertionResults } of files.filter(({ status }) => status === 'failed')) {
  const file = relative('.', name);
  if (message) console.log(`failed file: ${file}: ${firstLines(message)}`);
  for (const test of assertionResults.filter((result) => result.status === 'failed'))
    console.log(`failed test: ${file}: ${test.title}: ${firstLines(test.failureMessages[0] ?? '')}`);
}
// A stage can fail without a failed test: a lint error, or a test file that does not load.
console.log(`${sum('numPassedTests')} passed, ${Math.max(sum('numFailedTests'), failedStages)} failed`);
process.exitCode = failedStages > 0 ? 1 : 0;
