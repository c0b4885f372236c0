// npm run surface: records the public surface of a release, with which the next version is compared.

import { fileURLToPath } from 'node:url';
import { writeReport } from './surface-report.js';
import { runtimeSurface } from './surface-runtime.js';
import { typeSurface } from './surface-types.js';

const root = fileURLToPath(new URL('../..', import.meta.url));

writeReport(await runtimeSurface(), 'runtime');
writeReport(typeSurface(root), 'types');
