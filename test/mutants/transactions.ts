// Mutants of transactions: what they write, and the results of their steps.

import type { Mutant } from './mutant.js';

const rule = 'kv/operations/transactions/transaction.ts';
const plan = 'kv/operations/transactions/plan.ts';
const reading = 'kv/reading/transactions.ts';

export const transactionMutants: readonly Mutant[] = [
  {
    id: 'T1',
    name: 'each write of a transaction gets its own revision',
    edits: [
      {
        file: rule,
        find: '      const { key, value, leaseId = 0 } = write;\n',
        replace: '      const { key, value, leaseId = 0 } = write;\n      txn.begin(context);\n',
      },
    ],
  },
  {
    id: 'T2',
    name: 'the steps of a transaction return the state after the transaction',
    edits: [
      {
        file: reading,
        find: 'const before = count === 0 || path === undefined ? revision : revision - 1;',
        replace: 'const before = revision + 0 * count;',
      },
    ],
  },
  {
    id: 'T3',
    name: 'a failed compare is ignored',
    edits: [
      {
        file: plan,
        find: 'if (!holds || this.isTooLarge) break;',
        replace: 'holds = true;\n      if (this.isTooLarge) break;',
      },
    ],
  },
  {
    id: 'T4',
    name: 'the branch that a transaction took is not stored with its session',
    test: {
      file: 'test/kv/transactions.test.ts',
      name: 'is recognized as a retry, whatever its compares would give now',
    },
    edits: [
      {
        file: 'kv/tables/sessions.ts',
        find: 'session.resultsBySequence.set(sequence, { ...outcome, path });',
        replace: "session.resultsBySequence.set(sequence, { ...outcome, path: path.replaceAll('\\x01', '\\x00') });",
      },
    ],
  },
  {
    id: 'T5',
    name: 'a retried increment is applied twice',
    test: {
      file: 'test/kv/transactions.test.ts',
      name: 'applies an increment once, however often it is retried',
    },
    edits: [
      {
        file: 'kv/execute.ts',
        find: 'if (rule.cachesResult) state',
        replace: "if (rule.cachesResult && (command.operation as any).success?.[0]?.how !== 'increment') state",
      },
    ],
  },
  {
    id: 'T6',
    name: 'of several compares only the last one counts',
    edits: [{ file: plan, find: 'if (!holds || this.isTooLarge) break;', replace: 'if (this.isTooLarge) break;' }],
  },
  {
    id: 'T7',
    name: 'a historical read returns the current value',
    edits: [
      {
        file: 'server/api/reads.ts',
        find: 'const record = this.readInline(key, frame.revision);',
        replace: 'const record = this.readInline(key, 0);',
      },
    ],
  },
  {
    id: 'T8',
    name: 'a read-only transaction sees the state before the last write',
    edits: [
      {
        file: 'server/api/transaction-responses.ts',
        find: 'const reading = readTransaction(operation, revision, this.options.tryReadSync);',
        replace: `const isKept = revision > this.options.stateMachine.compactedRevision;
          const reading = readTransaction(operation, revision - Number(isKept), this.options.tryReadSync);`,
      },
    ],
  },
];
