// Mutants of the client's promises about a call: its outcome, the atomicity of `transact`, TTLs and limits.

import type { Mutant } from './mutant.js';

const verdict = 'client/engine/retry-policy.ts';
const engine = 'client/engine/engine.ts';
const attempt = 'client/transactions/attempt.ts';
const shared = 'client/leases/shared-leases.ts';
const outcomes = 'test/client/outcomes.test.ts';
const atomicity = 'test/client/transact-atomicity.test.ts';
const ttlKeys = 'test/client/ttl-keys.slow.test.ts';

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
    id: 'CC4',
    name: 'transact commits while a read of its function is pending',
    test: { file: atomicity, name: 'commits nothing while a read is pending' },
    edits: [{ file: attempt, find: "this.isReading ? 'unawaited' : 'returned'", replace: "'returned'" }],
  },
  {
    id: 'CC5',
    name: 'transact commits before the promise callbacks of its function have run',
    test: { file: atomicity, name: 'commits nothing while a write is a few promise callbacks away' },
    edits: [{ file: attempt, find: '    await nextTick(this.context.engine);\n', replace: '' }],
  },
  {
    id: 'CC6',
    name: 'transact relies on a timer to notice its deadline',
    test: {
      file: atomicity,
      name: 'a function that blocks the event loop beyond the deadline commits nothing',
    },
    edits: [{ file: attempt, find: 'if (leftMs <= 0) waitScope.stop(this.context.timeoutError());', replace: '' }],
  },
  {
    id: 'CC7',
    name: 'transact reports the outcome none for a commit that is in flight',
    test: { file: atomicity, name: 'during the commit has the outcome unknown' },
    edits: [
      {
        file: 'client/transactions/transact.ts',
        find: 'await attempt.commit()',
        replace: 'await this.waitScope.race(attempt.commit())',
      },
    ],
  },
  {
    id: 'CC8',
    name: 'a key gets a shared lease that ends before its TTL',
    test: { file: ttlKeys, name: 'keys with the longest TTL renew their lease' },
    edits: [{ file: shared, find: 'if (lease.ttlMs - elapsedMs >= ttlMs) return lease;', replace: 'return lease;' }],
  },
  {
    id: 'CC9',
    name: 'keys count once below the format level that introduced it',
    test: {
      file: 'test/kv/key-count.test.ts',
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
  {
    id: 'CC10',
    name: 'transact reports an outage after a conflict as CONFLICT',
    test: {
      file: 'test/client/transact-contention.slow.test.ts',
      name: 'after a conflict is not reported as a conflict',
    },
    edits: [
      {
        file: 'client/transactions/transact.ts',
        find: '!this.#isContended(error)',
        replace: 'this.#lastConflict === undefined',
      },
    ],
  },
];
