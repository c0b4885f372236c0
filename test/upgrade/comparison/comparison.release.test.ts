// Runs small programs on the previous release and on this version, and fails on any difference that is not intended.

import { afterEach, expect, test } from 'vitest';
import { findSurprises } from '../../compat/intended-differences.js';
import { root } from '../../e2e/doc-examples.js';
import { cleanUpAll } from '../../e2e/processes.js';
import { buildOf, previousRelease, releases } from '../builds.js';
import { listDifferences } from './differences.js';
import { bursts } from './programs/bursts.js';
import { defaults } from './programs/defaults.js';
import { explore } from './programs/explore.js';
import { gateways } from './programs/gateways.js';
import { kit } from './programs/kit.js';
import { operating } from './programs/operating.js';
import { outage } from './programs/outage.js';
import { restrictedUser } from './programs/restricted-user.js';
import { retention } from './programs/retention.js';
import { revert } from './programs/revert.js';
import { slowLink } from './programs/slow-link.js';
import { wrappers } from './programs/wrappers.js';
import { Run } from './run.js';

afterEach(cleanUpAll);

const programs = [
  defaults,
  bursts,
  outage,
  slowLink,
  restrictedUser,
  wrappers,
  kit,
  retention,
  revert,
  operating,
  gateways,
  explore,
];

test.for(programs)(`the program $name behaves as on ${previousRelease}`, async (program) => {
  const earlier = await buildOf(releases[previousRelease]);
  const [before, after] = await Promise.all([Run.observe(program, earlier), Run.observe(program, root)]);
  if (process.env['KVORUM_TEST_OBSERVATIONS']) for (const [path, value] of after) console.log(`${path}:`, value);
  expect(findSurprises(`comparison ${program.name}`, listDifferences(before, after))).toEqual([]);
});
