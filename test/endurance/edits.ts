// The source patches of the endurance test: a shorter login lifetime, and three bugs of 0.2.0 that it must find.

import type { Edit } from '../mutants/mutant.js';
import { scanMutants } from '../mutants/scans.js';

/** The lifetime is not a setting. */
export function loginTtlEdit(ttlMs: number): Edit {
  return { file: 'kv/access/model.ts', find: 'loginTtlMs: 3_600_000', replace: `loginTtlMs: ${ttlMs}` };
}

function editsOf(...ids: readonly string[]): Edit[] {
  return scanMutants.flatMap(({ id, edits }) => (ids.includes(id) ? edits : []));
}

/** Makes every count scan its range, as in 0.2.0. */
const withoutCountCache: Edit = {
  file: 'kv/reading/count.ts',
  find: 'this.cache.recordCurrentCounts(slice, slice.keys);',
  replace: '',
};

const withoutKeyIndex: Edit = {
  file: 'kv/memtables.ts',
  find: 'keyIndexFractionMax = 2 / 3',
  replace: 'keyIndexFractionMax = 0',
};

export const editsByMutant: Readonly<Record<string, readonly Edit[]>> = {
  'count-leak': [...editsOf('SCAN1', 'SCAN2'), withoutCountCache, withoutKeyIndex],
  'login-expiry': [{ file: 'server/access/logins.ts', find: 'login.frame.isSliding === true &&', replace: 'false &&' }],
  'repeated-step': [
    {
      file: 'kit/task/attempt/claim.ts',
      find: "const isKept = steps.some(({ state }) => state !== 'undone');",
      replace: 'const isKept = false;',
    },
  ],
};
