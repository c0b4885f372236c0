// Reads the WAL of a stopped node without changing it.

import type { HardState, LogEntry, LogIndex, Term } from '../../raft/types.js';
import { readOnlyDisk } from '../disk/read-only-disk.js';
import { readEntriesSync, type ReadableSegment } from './reader.js';
import { recoverLog, type RecoverOptions } from './recovery.js';

export interface ReadOnlyWal {
  readonly hardState: HardState;
  readonly baseIndex: LogIndex;
  readonly lastIndex: LogIndex;
  readonly lastTerm: Term;
  /**
   * Reads about `bytesMax` of entries from `index` on, and at least one if any exists. Throws like `openWal`.
   */
  entriesFrom(index: LogIndex, bytesMax: number): readonly LogEntry[];
}

/** Opens the WAL and ignores a torn last write. Throws `CORRUPT`, `IDENTITY` or `DISK`, like `openWal`. */
export function openReadOnlyWal(options: RecoverOptions): ReadOnlyWal {
  const disk = readOnlyDisk(options.disk);
  const { walIndex, hardState, sealedSegments, activeSegment, preallocatedSegments } = recoverLog({ ...options, disk });
  for (const { file } of [activeSegment, ...preallocatedSegments]) file.closeSync();
  const segments = new Map<number, ReadableSegment>();
  for (const segment of [...sealedSegments, activeSegment]) segments.set(segment.number, segment);
  const { baseIndex, lastIndex, lastTerm } = walIndex;
  return {
    hardState,
    baseIndex,
    lastIndex,
    lastTerm,
    entriesFrom: (firstIndex, bytesMax) =>
      readEntriesSync(disk, walIndex, (number) => segments.get(number), { firstIndex, lastIndex, bytesMax }),
  };
}
