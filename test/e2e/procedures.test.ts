// Every procedure of `procedures.ts` with a member down, and in a full run also after a restore.

import { afterEach, describe, test } from 'vitest';
import { variants } from '../iterations.js';
import { procedures, runProcedure, type Situation } from './procedures.js';
import { cleanUpAll } from './processes.js';

afterEach(cleanUpAll);

describe.each(Object.keys(procedures) as (keyof typeof procedures)[])('%s', (name) => {
  test.each(variants<Situation>('with a member down', 'after a restore'))('%s', (situation) =>
    runProcedure(name, situation),
  );
});
