// Mutants of write scheduling: what protects leases from a backlog, and what a refused write may claim.

import type { Mutant } from './mutant.js';

const scheduler = 'base/scheduling/write-scheduler.ts';
const proposals = 'server/api/proposals.ts';
const simulation = 'test/sim/sharing.slow.test.ts';

export const sharingMutants: readonly Mutant[] = [
  {
    id: 'SHARE1',
    name: 'all writes wait in one queue at the leader',
    edits: [
      {
        file: proposals,
        find: 'caller.principal.name, caller, cost, goesFirst',
        replace: "'', undefined, cost, false",
      },
    ],
    test: { file: simulation, name: 'beside many bulk writers' },
  },
  {
    id: 'SHARE2',
    name: "a renewal waits behind its client's own writes",
    edits: [{ file: 'client/engine/pending-request.ts', find: 'isLeaseOperation(operation?.kind)', replace: 'false' }],
    test: { file: simulation, name: 'beside one bulk writer' },
  },
  {
    id: 'SHARE3',
    name: 'the whole backlog enters the log',
    edits: [{ file: scheduler, find: 'this.windowCost >= this.window.limit', replace: 'this.windowCost < 0' }],
    test: { file: simulation, name: 'beside many bulk writers' },
  },
  {
    id: 'SHARE4',
    name: 'a put overtakes the grant of its lease',
    edits: [{ file: scheduler, find: 'lease.arrivalNumber < write.arrivalNumber', replace: 'lease.arrivalNumber < 0' }],
    test: { file: 'test/base/write-scheduler.test.ts', name: 'are not overtaken by a later put of their caller' },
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
    test: { file: 'test/client/rate-limit.test.ts', name: 'keeps its sequence while an earlier copy may take effect' },
  },
];
