// Mutants of how members handle diverged logs or states.

import type { Mutant } from './mutant.js';

const comparison = 'server/replica/hash-comparison.ts';
const corruption = 'storage/data-dir/corruption-marker.ts';

export const divergenceMutants: readonly Mutant[] = [
  {
    id: 'H1',
    name: 'terms are not compared below the commit index',
    edits: [
      {
        file: 'raft/append-entries.ts',
        find: '  if (appendDiverges(state, message)) return;\n',
        replace: '',
      },
      { file: 'raft/heartbeat.ts', find: '  if (heartbeatResultDiverges(state, message)) return;\n', replace: '' },
      {
        file: 'raft/reads.ts',
        find: '  if (divergesFromCommitted(state, message.from, message.readIndex, message.term)) return;\n',
        replace: '',
      },
    ],
  },
  {
    id: 'H2',
    name: 'a member discards entries that the others have lost and adopts their log',
    edits: [
      {
        file: corruption,
        find: "    return { what: 'history',",
        replace: "    return { what: 'log',",
      },
    ],
  },
  {
    id: 'H3',
    name: "a member whose state differs from the majority's keeps running",
    edits: [{ file: comparison, find: '    host.onDiverged(difference);\n', replace: '' }],
  },
  {
    id: 'H4',
    name: 'a diverged member restarts on the same state',
    edits: [
      {
        file: corruption,
        find: "    if (details['diverged'] === 'state') return {",
        replace: "    if (details['diverged'] === 'never') return {",
      },
    ],
  },
  {
    id: 'H5',
    name: 'states at different indexes are compared',
    edits: [
      {
        file: comparison,
        find: '    const hash = host.stateHashAt(index);\n',
        replace: '    const hash = host.stateHashAt(host.appliedIndex());\n',
      },
    ],
  },
  {
    id: 'H6',
    name: 'hashes are compared although the states are of different format levels',
    // No seed detects this. No level has changed the inputs of the state hash, so members at two levels
    // compute the same one. Also, each level begins with an entry that has its own index.
    test: {
      file: 'test/server/replica/hash-comparison.test.ts',
      name: 'hashes of another format level are not compared',
    },
    edits: [
      {
        file: comparison,
        find: ' && formatLevel === own.formatLevel;',
        replace: ';',
      },
    ],
  },
  {
    id: 'H7',
    name: 'a member keeps running with a log that ends before entries it acknowledged',
    test: {
      file: 'test/server/replica/rollback-detector.test.ts',
      name: 'two consecutive heartbeats with a commit index beyond the log prove a rollback',
    },
    edits: [
      {
        file: 'server/replica/rollback-detector.ts',
        find: 'const isProved = leaderCommit > lastIndex && this.wasRollbackSuspected;',
        replace: 'const isProved = false;',
      },
    ],
  },
];
