// Mutants of what clients that move from etcd rely on: large deletes, snapshots, watches and service names.

import { findTestFile } from '../tiers.js';
import type { Mutant } from './mutant.js';

type Row = readonly [name: string, file: string, find: string, replace: string, testFile: string, test: string];

const rows: readonly Row[] = [
  [
    'log entries below format level 10 get the larger limit of bulk deletes',
    'kv/operations/keys/range-prefetch.ts',
    'formatLevel >= levels.largeBulkDelete',
    'formatLevel >= 0',
    'kv/bulk-delete',
    'entries before the upgrade keep the old limit when the log is replayed',
  ],
  [
    'a page on a rebound name can try passwords',
    'gateway/http/api.ts',
    "isLogin ? headers['origin'] === undefined :",
    'isLogin ||',
    'access/http',
    'a service name in Host is accepted only with a valid token, or for a login that no page sends',
  ],
  [
    'a watch at the compacted revision has prev_kv there',
    'gateway/etcd/watch/watcher.ts',
    'groupEvents(visible)',
    'groupEvents(frames)',
    'gateway/etcd/watch',
    'only the events of the compacted revision lack prev_kv',
  ],
  [
    'a cancelled snapshot keeps its backup open',
    'gateway/backups.ts',
    'if (caller.streamHandlers.delete(requestId))',
    'if (!caller.streamHandlers.delete(requestId))',
    'gateway/etcd/maintenance',
    'a snapshot waits for its reader, and a cancelled one frees its slot',
  ],
];

export const etcdMigrationMutants: readonly Mutant[] = rows.map(([name, file, find, replace, testFile, test], at) => ({
  id: `ET${at + 1}`,
  name,
  edits: [{ file, find, replace }],
  test: { file: findTestFile(`test/${testFile}`), name: test },
}));
