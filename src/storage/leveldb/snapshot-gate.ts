// Keeps LevelDB snapshots and writes apart, which makes google/leveldb#320 unreachable. In LevelDB 1.20, a
// compaction that starts while a snapshot is open keeps every version of a key written since the snapshot. It
// may split them over two tables, and a later compaction may move the newer one down alone. Reads then return
// the older version, or a deleted key. If no write happens while a snapshot is open, each compaction keeps one
// version per key and there is nothing to split.
//
// In classic-level, iterators, `getMany`, `get`, `has`, `hasMany` and `clear` take a snapshot when they are
// called. `getSync`, `compactRange` and `approximateSize` take none. This file has no IO: the simulator's store
// uses it too.

import { assert } from '../../base/assert.js';

/** Starts an operation, which calls `release` exactly once when it has finished. */
export type Admitted = (release: () => void) => void;

/**
 * A readers-writer lock for one database, in arrival order: a read waits for at most one write, and a write
 * only for the reads that were requested before it. The queue is bounded by the callers' pending reads.
 */
export class SnapshotGate {
  private readonly queue: { readonly isWrite: boolean; readonly start: Admitted }[] = [];
  private readers = 0;
  private isWriting = false;

  /** Starts a read that takes a snapshot: at once, unless a write is running or waiting. */
  read(start: Admitted): void {
    this.queue.push({ isWrite: false, start });
    this.admit();
  }

  /** Starts a write as soon as no snapshot is open. */
  write(start: Admitted): void {
    this.queue.push({ isWrite: true, start });
    this.admit();
  }

  private admit(): void {
    for (let next = this.queue[0]; next !== undefined; next = this.queue[0]) {
      if (this.isWriting) return;
      if (next.isWrite && this.readers > 0) return;
      this.queue.shift();
      const { isWrite, start } = next;
      if (isWrite) this.isWriting = true;
      else this.readers++;
      start(() => {
        if (isWrite) this.isWriting = false;
        else this.readers--;
        this.admit();
      });
    }
  }
}

/**
 * Asserts the rule at the calls into one database, independently of the gate. Writes that only add keys the
 * database has never held are exempt: such a key has a single version.
 */
export class SnapshotRule {
  private openSnapshots = 0;
  private isWriting = false;

  snapshotOpened(): void {
    assert(!this.isWriting, 'a LevelDB snapshot was opened during a write (google/leveldb#320)');
    this.openSnapshots++;
  }

  snapshotClosed(): void {
    this.openSnapshots--;
  }

  writeStarted(): void {
    assert(
      this.openSnapshots === 0,
      'a write started while a LevelDB snapshot was open (google/leveldb#320)',
    );
    this.isWriting = true;
  }

  writeFinished(): void {
    this.isWriting = false;
  }
}
