// Mutants of the ownership of sessions and leases.

import type { Mutant } from './mutant.js';

const sessions = 'kv/tables/sessions.ts';

export const principalMutants: readonly Mutant[] = [
  {
    id: 'U1',
    name: 'the principal of a session is not compared',
    edits: [
      {
        file: sessions,
        find: "    if (!mayUseOwned(session.owner, principal)) return 'DENIED';\n",
        replace: '',
      },
    ],
  },
  {
    id: 'U2',
    name: 'another principal can refresh a session',
    edits: [{ file: sessions, find: "    if (verdict === 'DENIED') return undefined;\n", replace: '' }],
  },
  {
    id: 'U3',
    name: 'the principal is lost in a snapshot',
    edits: [
      {
        file: sessions,
        find: 'const session = newSession(id, owner, createdMs, createdMs);',
        replace: 'const session = newSession(id, undefined, createdMs, createdMs);',
      },
    ],
  },
  {
    id: 'U4',
    name: 'the leader applies its own proposals without their principals',
    edits: [
      {
        file: 'server/replica/applier.ts',
        find: 'own.writes.map((write) => write.command)',
        replace: 'own.writes.map(({ command: { principal: _, ...command } }) => command)',
      },
    ],
  },
];
