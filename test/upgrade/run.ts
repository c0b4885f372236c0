// npm run upgrade -- <commit>: runs the rolling upgrade from any commit since the previous release, and exits with 0 if it passes.

import { cleanUpAll } from '../e2e/processes.js';
import { buildOf } from './builds.js';
import { rollingUpgrade } from './rolling-upgrade.js';

const [commit] = process.argv.slice(2);
if (commit === undefined) {
  console.error('npm run upgrade -- <commit>: name the commit of the earlier version');
  process.exit(2);
}

try {
  console.log(await rollingUpgrade(await buildOf(commit)));
} finally {
  await cleanUpAll();
}
