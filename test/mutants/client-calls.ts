// Mutants of the client's promises about a call: its outcome and its limits.

import type { Mutant } from './mutant.js';

const verdict = 'client/engine/retry-policy.ts';
const engine = 'client/engine/engine.ts';
const outcomes = 'test/client/outcomes.test.ts';

export const clientCallMutants: readonly Mutant[] = [
  {
    id: 'CC1',
    name: 'any rejection of a retry is taken as proof that no earlier copy took effect',
    test: { file: outcomes, name: 'stays unknown when its retry fails with a transient error' },
    edits: [
      {
        file: verdict,
        find: ' && (sessionCachedErrorCodes.includes(code) || finalRejectionCodes.includes(code))',
        replace: '',
      },
    ],
  },
  {
    id: 'CC2',
    name: 'a stored result counts as proof although the node says that the outcome is unknown',
    test: { file: outcomes, name: 'stays unknown when the node says so, whatever the code' },
    edits: [
      {
        file: verdict,
        find: "outcome === 'none' && (sessionCachedErrorCodes.includes(code) || finalRejectionCodes",
        replace: '(sessionCachedErrorCodes.includes(code) || finalRejectionCodes',
      },
    ],
  },
  {
    id: 'CC3',
    name: 'a session counts as open although its first write got no response',
    test: {
      file: outcomes,
      name: 'is not retried after its caller gave up, and later writes survive a lost connection',
    },
    edits: [
      {
        file: engine,
        find: 'this.abandonedFirstWrite.trackWrite({ session, connection, requestId }, this.sessions.isShortOfSessions(this.nowMs()))',
        replace: 'this.sessions.onAbandonedFirstWriteEnd(session, true)',
      },
    ],
  },
  {
    id: 'CC9',
    name: 'keys count once below the format level that introduced it',
    test: {
      file: 'test/kv/key-count.slow.test.ts',
      name: 'a key that is compared and written counts twice until the cluster is upgraded, and once after that',
    },
    edits: [
      {
        file: 'kv/operations/transactions/transaction.ts',
        find: 'new TransactionKeyCounter(isDistinct)',
        replace: 'new TransactionKeyCounter(true)',
      },
    ],
  },
];
