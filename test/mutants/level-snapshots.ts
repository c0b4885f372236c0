// Mutants of the defences against google/leveldb#320: the gate, pinned views, and the rebuild of older
// stores.

import type { KillingTest, Mutant } from './mutant.js';

const gate = 'storage/leveldb/snapshot-gate.ts';
const store = 'storage/leveldb/store.ts';
const writer = 'server/replica/store-writer.ts';
const rebuild = 'server/lifecycle/store-rebuild.ts';

const onLevel = (name: string): KillingTest => ({ file: 'test/storage/leveldb-snapshots.test.ts', name });
const ofPins = (name: string): KillingTest => ({ file: 'test/server/history-pins.test.ts', name });
const ofRebuild = (name: string): KillingTest => ({ file: 'test/server/store-rebuild.test.ts', name });
const newestValue = onLevel('returns the newest value after compactions that ran during a slow read');
const simulated = { file: 'test/sim/store-snapshots.test.ts', name: 'keeps batches and fetches apart' };

function mutant(id: string, name: string, test: KillingTest, file: string, find: string, replace: string): Mutant {
  return { id, name, test, edits: [{ file, find, replace }] };
}

export const levelSnapshotMutants: readonly Mutant[] = [
  mutant(
    'LS1',
    'a write does not wait for open snapshots',
    simulated,
    gate,
    '      if (next.isWrite && this.readerCount > 0) return;\n',
    '',
  ),
  mutant('LS2', 'a snapshot is opened during a write', simulated, gate, '      if (this.isWriting) return;\n', ''),
  mutant(
    'LS3',
    'the main database is written past its gate',
    newestValue,
    store,
    'this.snapshotSafeDatabases.main.write(batch)',
    'batch.write()',
  ),
  mutant(
    'LS4',
    'history is deleted past its gate',
    onLevel('does not delete a key'),
    store,
    'this.snapshotSafeDatabases.history.write(historyDeletions)',
    'historyDeletions.write()',
  ),
  mutant(
    'LS5',
    'history that is written again counts as new',
    newestValue,
    store,
    'overwritesHistory = true;',
    'overwritesHistory = false;',
  ),
  mutant(
    'LS6',
    'a restart forgets the deleted end of history',
    onLevel('a key that an earlier process deleted is not written'),
    'storage/leveldb/history-frontier.ts',
    'visible > deleted ? visible : deleted',
    'visible',
  ),
  mutant(
    'LS7',
    'a rollback to an older release goes unnoticed',
    onLevel('for good once an older release has opened it'),
    'storage/leveldb/gate-marker.ts',
    ' && (await readFile(marker)).equals(await readFile(current))',
    '',
  ),
  mutant(
    'LS8',
    'a store is marked as safe before it is rebuilt',
    onLevel('for good once an older release has opened it'),
    store,
    'if (!needsRebuild) await markStoreSnapshotSafe',
    'await markStoreSnapshotSafe',
  ),
  mutant(
    'LS9',
    'a prepared removal is written under an open view',
    ofPins('stays if its removal was being prepared when the view was opened'),
    writer,
    'this.isGcBatchReady && !this.pins.isPinned',
    'this.isGcBatchReady',
  ),
  mutant(
    'LS10',
    'a batch is written while a view is captured',
    ofPins('shows the tables and the applied record of one batch'),
    writer,
    '    this.beginWrite();\n    this.pins.pinNextView',
    '    this.pins.pinNextView',
  ),
  mutant(
    'LS11',
    'a read succeeds although its view expired meanwhile',
    ofPins('fails on a low disk, including the read in progress'),
    'kv/pinned-view.ts',
    'this.store.fetchRange(range, respond);',
    'this.store.fetchRange(range, done);',
  ),
  mutant(
    'LS12',
    'a backup drops a key whose later deletion was compacted',
    ofPins('keeps a key current that is deleted, compacted and created again after it'),
    'kv/snapshot/current-versions.ts',
    "return revision === 0 ? 'cut' : revision;",
    'return revision;',
  ),
  mutant(
    'LS13',
    'a store of an older release is used as it is',
    ofRebuild('derives live records and tombstones from history'),
    rebuild,
    'store.needsRebuild === true &&',
    'store.needsRebuild === false &&',
  ),
  mutant(
    'LS14',
    'the rebuilt store is in use before it is complete',
    ofRebuild('a rebuild survives a power cut at every step'),
    rebuild,
    "  env.report({ kind: 'storeRebuildStarted'",
    "  writeCurrentFile(env.disk, next);\n  env.report({ kind: 'storeRebuildStarted'",
  ),
  mutant(
    'LS15',
    'a rebuild keeps removed history that has come back',
    ofRebuild('a rebuild drops removed history that has come back'),
    rebuild,
    'targetName, true,',
    'targetName, false,',
  ),
];
