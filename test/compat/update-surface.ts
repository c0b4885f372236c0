// npm run surface: records the public surface of a release, with which the next version is compared.

import { fileURLToPath } from 'node:url';
import { experimentalExports } from '../docs/api.js';
import { tuningSettings } from '../docs/settings-table.js';
import { writeReport } from './surface-report.js';
import { runtimeSurface } from './surface-runtime.js';
import { typeSurface } from './surface-types.js';

const root = fileURLToPath(new URL('../..', import.meta.url));

/** What may change in any release is left out, with its members and details. */
const experimental = [
  ...experimentalExports.map(({ entry, name }) => `${entry.name} (typeof )?${name}`),
  ...tuningSettings.filter(({ isExperimental }) => isExperimental).map(({ path }) => RegExp.escape(path)),
].map((pattern) => new RegExp(`\\b${pattern}\\b`));
const isStable = (item: string): boolean => !experimental.some((pattern) => pattern.test(item));

writeReport((await runtimeSurface()).filter(isStable), 'runtime');
writeReport(typeSurface(root).filter(isStable), 'types');
