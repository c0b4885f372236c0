// Mutants of the format level that reserves sessions.

import type { Mutant } from './mutant.js';

export const crowdMutants: readonly Mutant[] = [
  {
    id: 'CROWD1',
    name: 'sessions use the reserve before every member knows the rule',
    test: { file: 'test/kv/session-reserve.slow.test.ts', name: 'the reserve begins with format level 13' },
    edits: [{ file: 'kv/format-level.ts', find: 'sessionReserve: 13', replace: 'sessionReserve: 12' }],
  },
];
