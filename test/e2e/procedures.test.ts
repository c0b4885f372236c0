// One row of the table of procedures. `procedures.release.test.ts` runs all of them.

import { afterEach, test } from 'vitest';
import { runProcedure } from './procedures.js';
import { cleanUpAll } from './processes.js';

afterEach(cleanUpAll);

test('a member that was down during a restore refuses to return with its old data', () =>
  runProcedure('restore', 'with a member down'));
