// Every procedure of `procedures.ts` in every situation.

import { afterEach, describe, test } from 'vitest';
import { procedures, runProcedure } from './procedures.js';
import { cleanUpAll } from './processes.js';

afterEach(cleanUpAll);

describe.each(Object.keys(procedures) as (keyof typeof procedures)[])('%s', (name) => {
  test.each(['with a member down', 'after a restore'] as const)('%s', (situation) => runProcedure(name, situation));
});
