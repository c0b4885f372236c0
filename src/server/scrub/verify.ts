// Performs one scrub of a node's data to find disk corruption: verifies every block and record of the store,
// then every entry of the log.

import { join } from 'node:path';
import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { catchKvorumError } from '../../kv/records/failure.js';
import { findRecordKind, recordKinds } from '../../kv/record-kinds.js';
import { hasValidChecksum } from '../../kv/records/checksum.js';
import { checksumError } from '../../kv/records/schema.js';
import type { Raft } from '../../raft/raft.js';
import type { LogEntry } from '../../raft/types.js';
import { scrubStore } from '../../storage/leveldb/scrub.js';
import { recordStoreInUse } from '../../storage/leveldb/unclean-exits.js';
import type { Wal } from '../../storage/wal/wal.js';
import type { StorageCalls } from '../resources/storage-calls.js';

/** The store and the log that a node uses. */
export interface ScrubTarget {
  readonly dataDirectory: string;
  readonly storeName: string;
  readonly raft: Pick<Raft, 'baseIndex' | 'lastIndex'>;
  readonly wal: Pick<Wal, 'readEntries'>;
  readonly storageCalls: Pick<StorageCalls, 'begin'>;
}

/**
 * Awaited after each slice of work, with the slice's size and the time for which it blocked the event loop.
 * Throws to abort the scrub.
 */
export type Throttle = (bytes: number, busyMs: number) => Promise<void>;

const logSliceBytes = 256 * 1024;

/**
 * Resolves with a `CORRUPT` error if it finds corruption, and otherwise with `undefined`. Rejects if the
 * verification could not finish.
 */
export async function verifyData(target: ScrubTarget, throttle: Throttle): Promise<KvorumError | undefined> {
  const { dataDirectory, storeName: store } = target;
  const path = join(dataDirectory, store);
  // The scrub reads the store's files itself, so the node's error boundary does not time these reads.
  const beginRead = (): (() => void) => target.storageCalls.begin('read of', `the store ${store} by a scrub`);
  let endRead = beginRead();
  const throttleBetweenReads: Throttle = async (bytes, busyMs) => {
    endRead();
    await throttle(bytes, busyMs);
    endRead = beginRead();
  };
  let problem: string | undefined;
  try {
    problem = await scrubStore(path, { findRecordProblem, throttle: throttleBetweenReads });
    if (problem === undefined) {
      // The throttle rejects if the node is stopping, in which case its store may be closed already.
      await throttleBetweenReads(0, 0);
      await recordStoreInUse(path, 0);
    }
  } finally {
    endRead();
  }
  if (problem === undefined) return await verifyLog(target, throttle);
  return new KvorumError('CORRUPT', `the store in ${path} is corrupt: ${problem}`, {
    details: { path, store },
  });
}

/**
 * Verifies a single record. Block checksums are not enough, because a LevelDB compaction can copy a corrupt
 * record into a block with a fresh checksum.
 */
function findRecordProblem(key: ByteString, value: Uint8Array): string | undefined {
  const kind = findRecordKind(key);
  if (kind === recordKinds.version) return catchKvorumError(() => void kind.decode(key, value))?.message;
  // Other records are checked by checksum only, without decoding: a table also holds overwritten records,
  // which may have an older format.
  return kind === undefined || hasValidChecksum(value) ? undefined : checksumError(key).message;
}

async function verifyLog({ raft, wal }: ScrubTarget, throttle: Throttle): Promise<KvorumError | undefined> {
  const { lastIndex } = raft;
  for (let firstIndex = raft.baseIndex + 1; firstIndex <= lastIndex;) {
    const request = { firstIndex, lastIndex, bytesMax: logSliceBytes };
    const [error, entries] = await new Promise<[Error | undefined, readonly LogEntry[]]>((resolve) => {
      wal.readEntries(request, (...result) => resolve(result));
    });
    if (KvorumError.is(error, 'CORRUPT')) return error;
    if (error !== undefined) throw error;
    // An empty read means that the remaining entries are not durable yet, unless the log was compacted past
    // `firstIndex` meanwhile.
    if (entries.length === 0 && firstIndex > raft.baseIndex) break;
    firstIndex = Math.max(firstIndex + entries.length, raft.baseIndex + 1);
    await throttle(
      entries.reduce((bytes, { payload }) => bytes + payload.length, 0),
      0,
    );
  }
  return undefined;
}
