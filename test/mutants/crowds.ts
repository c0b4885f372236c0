// Mutants of the rules for large fleets.

import type { Mutant } from './mutant.js';

export const crowdMutants: readonly Mutant[] = [
  {
    id: 'CROWD1',
    name: 'sessions use the reserve before every member knows the rule',
    test: { file: 'test/kv/session-reserve.test.ts', name: 'the reserve begins with format level 13' },
    edits: [{ file: 'kv/format-level.ts', find: 'sessionReserve: 13', replace: 'sessionReserve: 12' }],
  },
  {
    id: 'CROWD2',
    name: 'a range shares a scan that misses an acknowledged write',
    test: { file: 'test/server/api/shared-scans.test.ts', name: 'a range does not join a scan from before a write' },
    edits: [{ file: 'server/api/shared-scans.ts', find: 'latest ${stateMachine.revision}', replace: 'latest' }],
  },
];
