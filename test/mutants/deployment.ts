// Mutants of the exit code of a removed member.

import type { Mutant } from './mutant.js';

const file = 'test/cli/join-token-file.test.ts';

export const deploymentMutants: readonly Mutant[] = [
  {
    id: 'DEP2',
    name: 'a removed member exits like any failed node, and is restarted forever',
    edits: [{ file: 'server/cluster/identity.ts', find: 'isRemoved: true', replace: 'isRemoved: false' }],
    test: { file, name: 'only a removed member exits with 9' },
  },
];
