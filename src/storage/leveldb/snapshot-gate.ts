// Ensures that no write runs while a LevelDB snapshot is open, which avoids the bug google/leveldb#320. In
// LevelDB 1.20, a compaction that starts while a snapshot is open keeps every version of a key written since
// the snapshot. The compaction may split those versions over two tables, and a later compaction may move only
// the newer version to a deeper level. Reads then return the older version, or a deleted key. If no write
// happens while a snapshot is open, each compaction keeps one version per key and there is nothing to split.
//
// In classic-level, iterators, `getMany`, `get`, `has`, `hasMany` and `clear` take a snapshot when they are
// called. `getSync`, `compactRange` and `approximateSize` take none. This file does no IO, so the simulator's
// store can use it too.

import { assert } from '../../base/assert.js';

/** Starts an operation, which calls `release` exactly once when it has finished. */
export type GatedOperation = (release: () => void) => void;

/**
 * A readers-writer lock for one database that admits operations in arrival order. A read waits for at most
 * one write, and a write waits only for the reads that were requested before it. The queue is bounded by the
 * callers' pending reads.
 */
export class SnapshotGate {
  private readonly queue: { readonly isWrite: boolean; readonly start: GatedOperation }[] = [];
  private readerCount = 0;
  private isWriting = false;

  /**
   * Starts a read that takes a snapshot. The read starts immediately, unless a write is running or waiting.
   */
  read(start: GatedOperation): void {
    this.queue.push({ isWrite: false, start });
    this.startQueued();
  }

  /** Starts a write as soon as no snapshot is open. */
  write(start: GatedOperation): void {
    this.queue.push({ isWrite: true, start });
    this.startQueued();
  }

  private startQueued(): void {
    for (let next = this.queue[0]; next !== undefined; next = this.queue[0]) {
      if (this.isWriting) return;
      if (next.isWrite && this.readerCount > 0) return;
      this.queue.shift();
      const { isWrite, start } = next;
      if (isWrite) this.isWriting = true;
      else this.readerCount++;
      start(() => {
        if (isWrite) this.isWriting = false;
        else this.readerCount--;
        this.startQueued();
      });
    }
  }
}

/**
 * Asserts that no write overlaps an open snapshot. It observes the calls into one database, independently of
 * the gate. Writes that only add keys which the database has never held are exempt, because such a key has a
 * single version.
 */
export class SnapshotOverlapChecker {
  private openSnapshotCount = 0;
  private isWriting = false;

  onSnapshotOpened(): void {
    assert(!this.isWriting, 'a LevelDB snapshot was opened during a write (google/leveldb#320)');
    this.openSnapshotCount++;
  }

  onSnapshotClosed(): void {
    this.openSnapshotCount--;
  }

  onWriteStarted(): void {
    assert(this.openSnapshotCount === 0, 'a write started while a LevelDB snapshot was open (google/leveldb#320)');
    this.isWriting = true;
  }

  onWriteFinished(): void {
    this.isWriting = false;
  }
}
