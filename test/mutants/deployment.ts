// Mutants of what a node does under a supervisor: joining from a token file, and its exit code.

import type { Mutant } from './mutant.js';

const file = 'test/cli/join-token-file.test.ts';

export const deploymentMutants: readonly Mutant[] = [
  {
    id: 'DEP1',
    name: 'a node that cannot read its token file goes on to bootstrap',
    edits: [
      { file: 'cli/commands/start/join-token-file.ts', find: "code === 'ENOENT'", replace: 'code !== undefined' },
    ],
    test: { file, name: 'an unusable token file is an error, not a bootstrap' },
  },
  {
    id: 'DEP2',
    name: 'a removed member exits like any failed node, and is restarted forever',
    edits: [{ file: 'server/cluster/identity.ts', find: 'isRemoved: true', replace: 'isRemoved: false' }],
    test: { file, name: 'only a removed member exits with 9' },
  },
];
