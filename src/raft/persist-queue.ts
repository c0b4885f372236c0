// The queue of WAL writes that are issued but not yet known to be durable. Before a write completes, the log
// may be truncated and regrown, so that the write's last index refers to different entries. Every truncation
// therefore lowers the index that pending writes cover: the completion of an old append must never mark newer
// entries durable (the ABA race; etcd-io/raft async_storage_writes_append_aba_race).

import { assert } from '../base/assert.js';
import type { WalWriteId } from './io.js';
import { SyncLatencyTracker } from './slowest-sync.js';
import type { LogIndex, Term } from './types.js';

interface PendingWrite {
  readonly sequence: number;
  readonly term: Term;
  readonly index: LogIndex;
  /** This write and earlier ones contain the current log through this index. coveredIndex <= index. */
  coveredIndex: LogIndex;
  readonly issuedMs: number;
}

export class PersistQueue {
  /** Measured over the completed writes. */
  readonly syncLatency = new SyncLatencyTracker();
  /** Ascending sequences, without gaps. */
  private readonly pendingWrites: PendingWrite[] = [];
  /** The sequence of the latest write; 0 before the first. */
  lastSequence = 0;
  private persistedTerm: Term;
  /** When the disk last finished a WAL write. */
  private idleSinceMs = -Infinity;

  /** `durableTerm`: the currentTerm that recovery found. */
  constructor(durableTerm: Term) {
    this.persistedTerm = durableTerm;
  }

  /** The sequence that the next write will have. */
  get nextSequence(): number {
    return this.lastSequence + 1;
  }

  get isEmpty(): boolean {
    return this.pendingWrites.length === 0;
  }

  /** The largest currentTerm known to be on disk. */
  get durableTerm(): Term {
    return this.persistedTerm;
  }

  /**
   * When the disk started the oldest pending write; Infinity if there is none. Writes are sequential, so time
   * spent queued after another write, including the WAL's internal ones, does not count.
   */
  get busySinceMs(): number {
    const oldest = this.pendingWrites[0];
    return oldest === undefined ? Infinity : Math.max(oldest.issuedMs, this.idleSinceMs);
  }

  /** Queues a write that ends at `index`. Returns what the loop feeds back when it is durable. */
  addWrite(term: Term, index: LogIndex, nowMs: number): WalWriteId {
    const sequence = ++this.lastSequence;
    this.pendingWrites.push({ sequence, term, index, coveredIndex: index, issuedMs: nowMs });
    return { term, index, sequence };
  }

  /** Records that the WAL finished an internal write. */
  recordInternalWrite(nowMs: number): void {
    this.idleSinceMs = nowMs;
  }

  /** Caps the pending writes at `lastIndex`. Call it after a truncation, before the log grows again. */
  onTruncated(lastIndex: LogIndex): void {
    for (const write of this.pendingWrites) write.coveredIndex = Math.min(write.coveredIndex, lastIndex);
  }

  /**
   * Marks this write and all earlier ones durable. Returns the resulting durable index of the current log, or
   * 0 for a duplicate completion. Throws `AssertionError` for a write that was never issued.
   */
  complete(persisted: WalWriteId, nowMs: number): LogIndex {
    assert(persisted.sequence <= this.lastSequence, () => `WAL write ${persisted.sequence} was never issued`);
    if (this.isPending(persisted)) this.syncLatency.record(nowMs, nowMs - this.busySinceMs);
    let coveredIndex = 0;
    for (let first = this.pendingWrites[0]; first !== undefined; first = this.pendingWrites[0]) {
      if (first.sequence > persisted.sequence) break;
      if (first.sequence === persisted.sequence) {
        assert(first.term === persisted.term, () => `WAL write ${first.sequence} completed with a different term`);
        assert(first.index === persisted.index, () => `WAL write ${first.sequence} completed with a different index`);
      }
      this.persistedTerm = first.term;
      this.idleSinceMs = nowMs;
      coveredIndex = first.coveredIndex;
      this.pendingWrites.shift();
    }
    return coveredIndex;
  }

  private isPending({ sequence }: WalWriteId): boolean {
    const oldest = this.pendingWrites[0];
    return oldest !== undefined && oldest.sequence <= sequence;
  }
}
