// Prints the end of the output of .ci/run from the JSON reports of Vitest: what failed, and then the totals.
// Usage: node scripts/count-results.js <failed steps, one per line> <report>...

import { existsSync, readFileSync } from 'node:fs';
import { relative } from 'node:path';

const [steps, ...paths] = process.argv.slice(2);
const failedSteps = steps.split('\n').filter(Boolean);
const reports = paths.filter(existsSync).map((path) => JSON.parse(readFileSync(path, 'utf8')));
const sum = (field) => reports.reduce((total, report) => total + report[field], 0);
const firstLines = (message) => message.split('\n').slice(0, 4).join(' ').replace(/\s+/g, ' ').slice(0, 300);

for (const step of failedSteps) console.log(`failed step: ${step}`);
for (const { name, message, status, assertionResults } of reports.flatMap(({ testResults }) => testResults)) {
  if (status !== 'failed') continue;
  const file = relative('.', name);
  if (message) console.log(`failed file: ${file}: ${firstLines(message)}`);
  for (const test of assertionResults.filter((result) => result.status === 'failed'))
    console.log(`failed test: ${file}: ${test.title}: ${firstLines(test.failureMessages[0] ?? '')}`);
}
// A step can fail without a failed test: a lint error, or a test file that does not load.
console.log(`${sum('numPassedTests')} passed, ${Math.max(sum('numFailedTests'), failedSteps.length)} failed`);
