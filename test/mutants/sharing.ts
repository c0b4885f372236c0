// Mutants of write scheduling: what protects leases from a backlog, and what a refused write may claim.

import type { Mutant } from './mutant.js';

const simulation = 'test/sim/sharing.slow.test.ts';

export const sharingMutants: readonly Mutant[] = [
  {
    id: 'SHARE2',
    name: "a renewal waits behind its client's own writes",
    edits: [{ file: 'client/engine/pending-request.ts', find: 'isLeaseOperation(operation?.kind)', replace: 'false' }],
    test: { file: simulation, name: 'beside one bulk writer' },
  },
  {
    id: 'SHARE5',
    name: "a session's first write is refused for its deadline",
    edits: [{ file: 'wire/commands/cost.ts', find: 'sequence !== 1', replace: 'sequence !== -1' }],
    test: { file: 'test/server/api/proposals.test.ts', name: "unless it is a session's first or frees a lease" },
  },
  {
    id: 'SHARE6',
    name: 'a refused write gets a new sequence although an earlier copy may take effect',
    edits: [{ file: 'client/engine/sessions.ts', find: ' && !request.mayHaveEffect', replace: '' }],
    test: {
      file: 'test/client/rate-limit.slow.test.ts',
      name: 'keeps its sequence while an earlier copy may take effect',
    },
  },
];
