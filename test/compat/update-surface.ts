// npm run surface: adds new items of the public surface to the checked-in reports.

import { fileURLToPath } from 'node:url';
import { extendReport, missingFrom } from './surface-report.js';
import { runtimeSurface } from './surface-runtime.js';
import { typeSurface } from './surface-types.js';

const root = fileURLToPath(new URL('../..', import.meta.url));

for (const [name, surface] of [
  ['runtime', await runtimeSurface()],
  ['types', typeSurface(root)],
] as const) {
  console.log(`surface-${name}.txt: ${extendReport(surface, name)} items added`);
  for (const item of missingFrom(surface, name)) {
    console.error(`missing from the source: ${item}`);
    process.exitCode = 1;
  }
}
