// Mutants of durability: the log, its recovery, the store's batches and their handling at startup.

import type { Mutant } from './mutant.js';

const writer = 'storage/wal/writer.ts';
const recovery = 'storage/wal/recovery.ts';
const segments = 'storage/wal/segments.ts';
const sealed = 'storage/wal/sealed.ts';
const reader = 'storage/wal/reader.ts';
const spares = 'test/storage/wal-spares.slow.test.ts';

export const diskMutants: readonly Mutant[] = [
  {
    id: 'M5',
    name: 'a failed fsync is treated as successful',
    edits: [
      {
        file: writer,
        find: '        if (syncError !== undefined) {\n',
        replace: '        if (syncError !== undefined && this.isStopped) {\n',
      },
    ],
  },
  {
    id: 'M24',
    name: 'the applied index is written in a separate batch, after the data',
    edits: [
      {
        file: 'server/replica/store-writer.ts',
        find: '    this.writeBatch(operations, (error) => {\n',
        replace:
          '    const { store } = this.context;\n' +
          '    const all = [...operations];\n' +
          '    const data = all.slice(0, -1);\n' +
          '    const batch = (done) => store.writeBatch(data, (failed) =>\n' +
          '      failed ? done(failed) : store.writeBatch(all.slice(-1), done));\n' +
          '    batch((error) => {\n',
      },
    ],
  },
  {
    id: 'M24b',
    name: 'the applied index is written in a separate batch, before the data',
    edits: [
      {
        file: 'server/replica/store-writer.ts',
        find: '    this.writeBatch(operations, (error) => {\n',
        replace:
          '    const { store } = this.context;\n' +
          '    const all = [...operations];\n' +
          '    const data = all.slice(0, -1);\n' +
          '    const batch = (done) => store.writeBatch(all.slice(-1), (failed) =>\n' +
          '      failed ? done(failed) : store.writeBatch(data, done));\n' +
          '    batch((error) => {\n',
      },
    ],
  },
  {
    id: 'M25',
    name: 'the entry at the applied index is applied again after a restart',
    test: {
      file: 'test/raft/limits.test.ts',
      name: 'entries read from disk are applied after a restart that kept no payloads',
    },
    edits: [
      {
        file: 'raft/raft.ts',
        find: 'applyQueue: new ApplyQueue(appliedIndex),',
        replace: 'applyQueue: new ApplyQueue(Math.max(log.baseIndex, appliedIndex - 1)),',
      },
      {
        file: 'kv/state-machine.ts',
        find: '      entry.index === this.appliedState.appliedIndex + 1,\n',
        replace: '      entry.index <= this.appliedState.appliedIndex + 1,\n',
      },
    ],
  },
  {
    id: 'M28',
    name: 'corruption in the middle of the log is truncated like a torn tail',
    edits: [
      {
        file: recovery,
        find: '    if (laterCommit !== undefined) {\n',
        replace: '    if (laterCommit !== undefined && segment.capacityBytes < 0) {\n',
      },
    ],
  },
  {
    id: 'M28b',
    name: 'as M28, and the log may end before what the store has applied',
    edits: [
      {
        file: recovery,
        find: '    if (laterCommit !== undefined) {\n',
        replace: '    if (laterCommit !== undefined && segment.capacityBytes < 0) {\n',
      },
      {
        file: recovery,
        find: '    if (walIndex.lastIndex < appliedIndexFloor) {\n',
        replace: '    if (walIndex.lastIndex < appliedIndexFloor && activeSegment.capacityBytes < 0) {\n',
      },
    ],
  },
  {
    id: 'M29',
    name: 'the directory of a new segment is not synced',
    edits: [
      {
        file: segments,
        find: '        disk.syncDirectory(directory, next);\n',
        replace: '        next(undefined);\n',
      },
    ],
  },
  {
    id: 'M29b',
    name: 'the directory of the first segment is not synced',
    edits: [
      {
        file: segments,
        find: '    disk.renameSync(temporary, path);\n    disk.syncDirectorySync(directory);\n',
        replace: '    disk.renameSync(temporary, path);\n',
      },
    ],
  },
  {
    id: 'D1',
    name: 'a batch counts as durable when it is written, not when it is synced',
    edits: [
      {
        file: writer,
        find: '      active.file.sync((syncError) => {\n',
        replace: '      ((done) => done(undefined))((syncError) => {\n',
      },
    ],
  },
  {
    id: 'D2',
    name: 'the removal of a suffix is not written to the log',
    edits: [
      {
        file: writer,
        find: '      encoder.addTruncateSuffix(write.truncateSuffix);\n',
        replace: '',
      },
    ],
  },
  {
    id: 'D3',
    name: 'recovery trusts what only the page cache holds',
    test: {
      file: 'test/storage/wal-crash.slow.test.ts',
      name: 'does not trust what a failed sync left in the page cache',
    },
    edits: [{ file: recovery, find: '    rewriteAndSyncBatch(last.segment, last.batch);\n', replace: '' }],
  },
  {
    id: 'D4',
    name: 'the remains of a torn write are left in place',
    // No seed detects this. The remains have the number of the batch that overwrites them next but not its
    // checksum chain, so they are mistaken for neither that batch nor a later one. Zeroing only stops them
    // from being reported again. D4b does not overwrite them.
    test: {
      file: 'test/storage/wal-corruption.slow.test.ts',
      name: 'truncates and reports any garbage after the last batch',
    },
    edits: [{ file: recovery, find: '      zeroFill(segment.file, from, to);\n', replace: '' }],
  },
  {
    id: 'D4b',
    name: 'the log continues after the remains of a torn write',
    edits: [
      { file: recovery, find: '      zeroFill(segment.file, from, to);\n', replace: '' },
      {
        file: recovery,
        find: '      activeSegment,\n      offset: this.offset,\n',
        replace: '      activeSegment,\n      offset: torn === undefined ? this.offset : Math.ceil(torn.to / 8) * 8,\n',
      },
    ],
  },
  {
    id: 'D5',
    name: 'a segment is renamed before it is synced',
    edits: [
      {
        file: segments,
        find: "      (next) => assertDefined(created, 'new segment').sync(next),\n",
        replace: '',
      },
    ],
  },
  {
    id: 'D6',
    name: 'a memtable is dropped before its batch is durable',
    edits: [
      {
        file: 'server/replica/store-writer.ts',
        find: '    this.beginWrite();\n    this.writeBatch(operations',
        replace:
          '    this.beginWrite();\n    this.context.stateMachine.memtables.markFlushed();\n    this.writeBatch(operations',
      },
      {
        file: 'kv/state-machine.ts',
        find: '    this.memtables.markFlushed();\n    this.durableState =',
        replace: '    this.durableState =',
      },
    ],
  },
  {
    id: 'D7',
    name: 'a failed store batch is treated as successful',
    test: {
      file: 'test/server/replica/store-writer.test.ts',
      name: 'stops the node when a batch fails, and treats none of it as durable',
    },
    edits: [
      {
        file: 'server/replica/store-writer.ts',
        find:
          '      if (error !== undefined) {\n        this.context.fail(error);\n        return;\n      }\n' +
          '      this.context',
        replace:
          '      if (error !== undefined && this.isHalted) {\n        this.context.fail(error);\n' +
          '        return;\n      }\n      this.context',
      },
    ],
  },
  {
    id: 'D8',
    name: "the store runs ahead of the node's log",
    edits: [
      {
        file: 'raft/apply.ts',
        find: '  const endIndex = Math.min(state.commitIndex, log.durableIndex);\n  if (applyQueue.applyingIndex',
        replace: '  const endIndex = Math.min(state.commitIndex, log.lastIndex);\n  if (applyQueue.applyingIndex',
      },
    ],
  },
  {
    id: 'M40',
    name: 'store batches are not synced (in the simulated store)',
    edits: [
      {
        file: 'sim/world/disk/store.ts',
        find: '    else if (batch.undoLog === undefined) this.applyBatch(batch);\n',
        replace:
          '    else if (batch.undoLog === undefined) this.applyBatch(batch);\n' +
          '    if (!fails) this.unsynced = batch;\n',
      },
      {
        file: 'sim/world/disk/store.ts',
        find: '    if (batch !== undefined) this.decideBatchAfterCrash(batch);\n',
        replace:
          '    const last = this.unsynced;\n' +
          '    this.unsynced = undefined;\n' +
          '    if (last !== undefined && this.rng.chance(0.5)) {\n' +
          '      if (batch !== undefined) this.revertBatch(batch);\n' +
          '      this.revertBatch(last);\n' +
          '    } else if (batch !== undefined) this.decideBatchAfterCrash(batch);\n',
      },
    ],
  },
  {
    id: 'D9',
    name: 'a segment is reused without being zeroed',
    edits: [{ file: segments, find: 'overwriteWithZeros(created, next);', replace: 'next(undefined);' }],
    test: {
      file: spares,
      name: 'leave an intact log without old batches after a power cut at any operation',
    },
  },
  {
    id: 'D9b',
    name: 'a reused segment is renamed before its zeros are synced',
    edits: [
      { file: segments, find: 'overwriteWithZeros(created, next);', replace: 'next(undefined);' },
      {
        file: segments,
        find: '        disk.renameSync(temporary, path);\n        disk.syncD',
        replace:
          '        if (created !== undefined) zeroFill(created, segmentHeaderBytes, header.capacityBytes);\n' +
          '        disk.renameSync(temporary, path);\n        disk.syncD',
      },
    ],
    test: {
      file: spares,
      name: 'leave an intact log without old batches after a power cut at any operation',
    },
  },
  {
    id: 'D9c',
    name: 'a segment is zeroed before the removal of its old name is durable',
    edits: [
      {
        file: sealed,
        find: '      this.disk.syncDirectory(this.directory, removed);',
        replace:
          '      if (spare !== undefined) removed(undefined);\n' +
          '      else this.disk.syncDirectory(this.directory, removed);',
      },
    ],
    test: { file: spares, name: 'are not zeroed while a crash could bring back their old name' },
  },
  {
    id: 'D9d',
    name: 'a read continues in a segment that has been reused',
    edits: [
      { file: reader, find: ' || wanted <= this.walIndex.baseIndex', replace: '' },
      {
        file: reader,
        find: 'if (mark === undefined) return false;',
        replace: 'if (mark === undefined) return this.entryLocation !== undefined;',
      },
      { file: reader, find: 'this.request.firstIndex <= this.walIndex.baseIndex;', replace: 'false;' },
    ],
    test: { file: spares, name: 'give a read in progress no entries and no error' },
  },
  {
    id: 'D9e',
    name: 'spare segments are kept on a nearly full disk',
    edits: [{ file: segments, find: 'this.isSpaceLow ? 0 : ', replace: '' }],
    test: { file: spares, name: 'are released, and kept again once there is space' },
  },
  {
    id: 'D9f',
    name: 'a log that lacks spare segments on a full disk deletes the segments it truncates',
    edits: [
      { file: segments, find: ', preallocatedSegmentCount - this.preallocatedSegments.length)', replace: ', 0)' },
    ],
    test: { file: spares, name: 'let the log continue at once when no new file fits' },
  },
];
