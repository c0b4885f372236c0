// Mutants of the rules that keep `kvorum revert` and `kvorum log untrim` from destroying data.

import type { Mutant } from './mutant.js';

const revert = 'test/revert/revert.slow.test.ts';

export const revertMutants: readonly Mutant[] = [
  {
    id: 'RV1',
    name: 'a revert overwrites a write that follows its plan',
    test: { file: revert, name: 'keeps a key that is overwritten after its plan, as the only change' },
    edits: [
      { file: 'revert/apply.ts', find: "relation: '=', number: state.revision", replace: "relation: '>', number: 0" },
    ],
  },
  {
    id: 'RV2',
    name: 'a revert restores a key that was created and deleted after its plan',
    test: { file: revert, name: 'keeps a key that is created and deleted after its plan, as the only change' },
    edits: [
      {
        file: 'revert/apply.ts',
        find: "{ kind: 'unchanged', of: { start: key, end: nextKey(key) }, since }",
        replace: "{ kind: 'modRevision', of: key, relation: '=', number: 0 }",
      },
    ],
  },
  {
    id: 'RV3',
    name: 'a revert deletes a held lock',
    test: { file: revert, name: 'neither deletes nor restores a key with a lease, and keeps the time left of a TTL' },
    edits: [{ file: 'revert/decision.ts', find: 'state.leaseId !== 0 && !hasTtl', replace: 'false' }],
  },
  {
    id: 'RV4',
    name: 'a compaction makes a revert forget a later delete',
    test: { file: revert, name: 'outlasts a compaction, and says which deletes it may have hidden' },
    edits: [
      {
        file: 'revert/apply.ts',
        find: 'state.revision === 0 && planned.state.revision > options.to',
        replace: 'false',
      },
    ],
  },
  {
    id: 'RV6',
    name: 'a revert deletes a key that its plan promised to restore',
    test: { file: revert, name: 'keeps the keys whose TTL has ended since the plan that promised them' },
    edits: [{ file: 'revert/decision.ts', find: 'promisedLeases?.has(old.leaseId) === true', replace: 'false' }],
  },
  {
    id: 'RV7',
    name: 'a revert on a full store deletes moved records that it cannot restore',
    test: { file: revert, name: 'deletes nothing if the restores can never fit' },
    edits: [{ file: 'revert/apply.ts', find: 'await doesRestFit(run, decisions)', replace: 'true' }],
  },
  {
    id: 'RV5',
    name: 'untrim restores a stream into a name that is in use again',
    test: {
      file: 'test/kit/untrim.slow.test.ts',
      name: 'untrim brings back what trims deleted, keeps later events, and leaves a log that can be trimmed',
    },
    edits: [{ file: 'kit/log/untrim.ts', find: 'eventIdOf(first) !== part.firstId', replace: 'false' }],
  },
  {
    id: 'RV8',
    name: 'untrim continues a stream whose start was discarded, and leaves a gap',
    test: {
      file: 'test/kit/untrim.slow.test.ts',
      name: 'untrim leaves no gap in a stream that is discarded meanwhile',
    },
    edits: [
      { file: 'kit/log/untrim.ts', find: "version + 1 < parseStreamVersion(events[0]?.key ?? '')", replace: 'false' },
    ],
  },
];
