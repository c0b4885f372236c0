// Prints the closing line of .ci/run from the JSON reports of Vitest.
// Usage: node scripts/count-results.js <number of failed steps> <report>...

import { existsSync, readFileSync } from 'node:fs';

const [failedSteps, ...paths] = process.argv.slice(2);
let passed = 0;
let failed = 0;
for (const path of paths.filter(existsSync)) {
  const report = JSON.parse(readFileSync(path, 'utf8'));
  passed += report.numPassedTests;
  failed += report.numFailedTests;
}
// A step can fail without a failed test: a lint error, or a test file that does not load.
console.log(`${passed} passed, ${Math.max(failed, Number(failedSteps))} failed`);
