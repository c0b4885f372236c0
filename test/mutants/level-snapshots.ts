// Mutants of the defences against google/leveldb#320: the gate, pinned views, and the rebuild of older
// stores.

import { mutant, type Mutant, type TestReference } from './mutant.js';

const gate = 'storage/leveldb/snapshot-gate.ts';
const store = 'storage/leveldb/store.ts';
const writer = 'server/replica/store-writer.ts';
const rebuild = 'server/lifecycle/store-rebuild.ts';

const onLevel = (name: string): TestReference => ['test/storage/leveldb-snapshots.test.ts', name];
const ofScans = (name: string): TestReference => ['test/storage/leveldb-history-scanner.slow.test.ts', name];
const ofPins = (name: string): TestReference => ['test/server/replica/history-pins.test.ts', name];
const ofRebuild = (name: string): TestReference => ['test/server/lifecycle/store-rebuild.test.ts', name];
const newestValue = onLevel('returns the newest value after compactions that ran during a slow read');
const simulated: TestReference = ['test/sim/store-snapshots.test.ts', 'keeps batches and fetches apart'];

export const levelSnapshotMutants: readonly Mutant[] = [
  mutant(
    'LS1',
    'a write does not wait for open snapshots',
    [gate, '      if (next.isWrite && this.readerCount > 0) return;\n', ''],
    simulated,
  ),
  mutant('LS2', 'a snapshot is opened during a write', [gate, '      if (this.isWriting) return;\n', ''], simulated),
  mutant(
    'LS3',
    'the main database is written past its gate',
    [store, 'this.snapshotSafeDatabases.main.write(batch)', 'batch.write()'],
    newestValue,
  ),
  mutant(
    'LS4',
    'history is deleted past its gate',
    [store, 'this.snapshotSafeDatabases.history.write(historyDeletions)', 'historyDeletions.write()'],
    onLevel('does not delete a key'),
  ),
  mutant(
    'LS5',
    'history that is written again counts as new',
    [store, 'overwritesHistory = true;', 'overwritesHistory = false;'],
    newestValue,
  ),
  mutant(
    'LS5a',
    'a scan misses deletions that are in no table yet',
    [
      store,
      'historyDeletions.add(operation);\n        this.historyScanner.recordChange(operation.key);',
      'historyDeletions.add(operation);',
    ],
    ofScans('a scan merges overlapping tables with the changes that are in no table yet'),
  ),
  mutant(
    'LS5b',
    'a scan trusts tables that lack forgotten deletions',
    ['storage/leveldb/history-scanner.ts', ' && this.forgottenAtKey < this.listing.lastKey', ''],
    ofScans('a scan omits more deletions than are remembered: [9000]'),
  ),
  mutant(
    'LS6',
    'a restart forgets the deleted end of history',
    ['storage/leveldb/history-frontier.ts', 'visible > deleted ? visible : deleted', 'visible'],
    onLevel('a key that an earlier process deleted is not written'),
  ),
  mutant(
    'LS7',
    'a rollback to an older release goes unnoticed',
    ['storage/leveldb/gate-marker.ts', ' && (await readFile(marker)).equals(await readFile(current))', ''],
    onLevel('for good once an older release has opened it'),
  ),
  mutant(
    'LS8',
    'a store is marked as safe before it is rebuilt',
    [store, 'if (!needsRebuild) await markStoreSnapshotSafe', 'await markStoreSnapshotSafe'],
    onLevel('for good once an older release has opened it'),
  ),
  mutant(
    'LS9',
    'a prepared removal is written under an open view',
    [writer, 'this.isGcBatchReady && !this.pins.isPinned', 'this.isGcBatchReady'],
    ofPins('stays if its removal was being prepared when the view was opened'),
  ),
  mutant(
    'LS10',
    'a batch is written while a view is captured',
    [writer, '    this.beginWrite();\n    this.pins.pinNextView', '    this.pins.pinNextView'],
    ofPins('shows the tables and the applied record of one batch'),
  ),
  mutant(
    'LS11',
    'a read succeeds although its view expired meanwhile',
    ['kv/pinned-view.ts', 'this.store.fetchRange(range, respond);', 'this.store.fetchRange(range, done);'],
    ofPins('fails on a low disk, including the read in progress'),
  ),
  mutant(
    'LS12',
    'a backup drops a key whose later deletion was compacted',
    ['kv/snapshot/current-versions.ts', "return revision === 0 ? 'cut' : revision;", 'return revision;'],
    ofPins('keeps a key current that is deleted, compacted and created again after it'),
  ),
  mutant(
    'LS13',
    'a store of an older release is used as it is',
    [rebuild, 'store.needsRebuild === true &&', 'store.needsRebuild === false &&'],
    ofRebuild('derives live records and tombstones from history'),
  ),
  mutant(
    'LS14',
    'the rebuilt store is in use before it is complete',
    [
      rebuild,
      "  env.report({ kind: 'storeRebuildStarted'",
      "  writeCurrentFile(env.disk, next);\n  env.report({ kind: 'storeRebuildStarted'",
    ],
    ofRebuild('a rebuild survives a power cut at every step'),
  ),
  mutant(
    'LS15',
    'a rebuild keeps removed history that has come back',
    [rebuild, 'targetName, true,', 'targetName, false,'],
    ofRebuild('a rebuild drops removed history that has come back'),
  ),
];
