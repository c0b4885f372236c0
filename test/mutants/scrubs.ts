// Mutants of corruption detection, space reclamation and data directory protection.

import { mutant, type Mutant } from './mutant.js';

const blocks = 'test/storage/leveldb-blocks.test.ts';
const gate = 'storage/leveldb/compaction-gate.ts';
const reclaimer = 'storage/leveldb/reclaimer.ts';
const gateTest = 'test/storage/leveldb-compaction-gate.test.ts';
const reclaimTest = 'test/storage/leveldb-reclaim.slow.test.ts';
const merger = 'storage/leveldb/overlap-merger.ts';
const scrub = 'test/storage/leveldb-scrub.test.ts';

export const scrubMutants: readonly Mutant[] = [
  mutant(
    'SC1',
    'the Bloom filter of a table is not verified',
    ['storage/leveldb/tables.ts', 'metaindex, { ...options, findRecordProblem: undefined })', 'metaindex, undefined)'],
    [blocks, 'a flipped bit is found anywhere in a table but in the padding of its footer'],
  ),
  mutant(
    'SC2',
    'a bad record that synced records follow is taken for a torn write',
    ['storage/leveldb/check.ts', '        if (record.isBitRot === true) return corruption;\n', ''],
    [blocks, 'a flipped bit in a batch is found when a later batch is in the same block of the log'],
  ),
  mutant(
    'SC3',
    'a table that a compaction deleted counts as corruption',
    [
      'storage/leveldb/scrub.ts',
      '      if (problem !== undefined) manifest = await retry(() => readManifest(directory));\n',
      '',
    ],
    [scrub, 'tables that a compaction deletes during a scrub are not corruption, and their data is verified'],
  ),
  mutant(
    'SC6',
    'a process locks a data directory twice under different real paths',
    ['storage/data-dir/lock.ts', " || isOpenInProcess(join(realDirectory, 'LOCK'))", ''],
    ['test/storage/data-directory.test.ts', 'a locked directory is refused under every spelling of its path'],
  ),
  mutant(
    'SC7',
    'space is reclaimed by the number of records alone',
    [reclaimer, 'if (bytes < garbageBytesMin) return false;', 'if (bytes >= 0) return false;'],
    ['test/storage/leveldb-reclaim.slow.test.ts', 'deletions add up over batches'],
  ),
  mutant(
    'SC8',
    'a compaction runs during a batch',
    [gate, 'await this.run(compact);', 'await compact();'],
    [gateTest, 'batches and compactions of both databases alternate'],
  ),
  mutant(
    'SC10',
    'deletions get no time between two passes',
    [reclaimer, 'if (this.isUrgent) return;', 'if (durationMs >= 0) return;'],
    [gateTest, 'the next pass waits for 1.5 times as long'],
  ),
  mutant(
    'SC11',
    'only one batch runs between two slow compactions',
    [gate, 'if (pauseMs > 0)', 'if (pauseMs > Infinity)'],
    [gateTest, 'after a compaction has delayed a batch by 300 ms, batches get 300 ms'],
  ),
  mutant(
    'SC12',
    'keys with a long common prefix are compacted in one slice',
    [reclaimer, 'const boundaryKeyPrefixBytes = ', 'const boundaryKeyPrefixBytes = 128; //'],
    ['test/storage/leveldb-reclaim.slow.test.ts', 'keys with a long common prefix are compacted in slices'],
  ),
  mutant(
    'SC13',
    'each slice boundary is longer than the last',
    [reclaimer, 'const middle = splitPointBetween(low, high);', 'const middle = (low + high) / 2n;'],
    ['test/storage/leveldb-reclaim.slow.test.ts', 'keys with a long common prefix are compacted in slices'],
  ),
  mutant(
    'SC14',
    'a low disk waits for the pause after a pass',
    [reclaimer, 'this.endPause?.();', ''],
    [gateTest, 'a disk that becomes low after a pass is reclaimed without a pause'],
  ),
  mutant(
    'SC16',
    'the compaction of a single key runs during a batch',
    [reclaimer, 'this.compact(database, key, key)', 'database.compactRange(keyToBuffer(key), keyToBuffer(key))'],
    [reclaimTest, 'requests a compaction, through the gate, where tables share a single key'],
  ),
  mutant(
    'SC17',
    'the lookups of a merge open a snapshot outside the gate',
    [reclaimer, 'this.historyReader.getMany(keys)', 'database.getMany(keys.map(keyToBuffer))'],
    [reclaimTest, 'lets batches through while it merges, and delays deletions'],
  ),
  mutant(
    'SC18',
    'a merge does not learn of new history',
    ['storage/leveldb/store.ts', 'this.reclaimer.recordHistoryWrite(piece.bytes);', ''],
    [reclaimTest, 'requests compactions once new history has outrun the merge'],
  ),
  mutant(
    'SC19',
    'a pass ends although its merge is incomplete',
    [reclaimer, '}).catch(() => false);', '}).catch(() => true);'],
    [reclaimTest, 'requests compactions if a lookup fails'],
  ),
  mutant(
    'SC20',
    'a low disk waits for a merge',
    [merger, ' && !host.isCancelled(); polls++', '; polls++'],
    [reclaimTest, 'stops merging when the disk becomes low'],
  ),
  mutant(
    'SC21',
    'the store grows without bound while batches outrun a merge',
    [merger, '- matchedBytes > lagBytesMax)', '- matchedBytes > Infinity)'],
    ['test/storage/leveldb-overlaps.test.ts', 'a merge gives up once it lags by 64 MiB'],
  ),
];
