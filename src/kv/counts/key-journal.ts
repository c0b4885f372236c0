// The most recent creations and deletions of keys. They turn the current keys of a range, or their count, into those
// at a recent revision.

import type { ByteString } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import type { KeyInterval } from './interval-counts.js';

/** The estimated memory of a change, in addition to the bytes of its key. */
const changeOverheadBytes = 48;

export class KeyJournal {
  /** The journal has every creation and deletion after this revision. */
  completeAfterRevision: Revision = 0;
  /** The estimated memory of all changes. */
  bytes = 0;
  private readonly bytesMax: number;
  // Two parallel arrays, oldest first. The revision of a deletion is negated.
  private readonly keys: ByteString[] = [];
  private readonly signedRevisions: number[] = [];

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax;
  }

  /** Records that a key was created (1) or deleted (-1). */
  add(key: ByteString, change: number, revision: Revision): void {
    this.keys.push(key);
    this.signedRevisions.push(change * revision);
    this.bytes += changeOverheadBytes + key.length;
    if (this.bytes > this.bytesMax) this.dropOldest();
  }

  /** How many keys the span has gained since `revision`, which is `completeAfterRevision` or later. May be negative. */
  keyCountChangeSince(revision: Revision, { start, end }: KeyInterval): number {
    if (start === end) return 0;
    let growth = 0;
    for (let at = this.keys.length - 1; at >= 0; at--) {
      const signedRevision = this.signedRevisions[at] as number;
      if (Math.abs(signedRevision) <= revision) break;
      const key = this.keys[at] as ByteString;
      if (key >= start && key < end) growth += Math.sign(signedRevision);
    }
    return growth;
  }

  /** The keys of the span that were deleted after `revision`, each once; `undefined` if that revision is too old. */
  findDeletedKeys(revision: Revision, { start, end }: KeyInterval): ByteString[] | undefined {
    if (revision < this.completeAfterRevision) return undefined;
    const deleted = new Set<ByteString>();
    for (let at = this.keys.length - 1; at >= 0; at--) {
      const signedRevision = this.signedRevisions[at] as number;
      if (Math.abs(signedRevision) <= revision) break;
      const key = this.keys[at] as ByteString;
      if (signedRevision < 0 && key >= start && key < end) deleted.add(key);
    }
    return [...deleted];
  }

  /** Frees a quarter of the capacity at once, so that the arrays are rarely moved. */
  private dropOldest(): void {
    let count = 0;
    while (this.bytes > 0.75 * this.bytesMax) {
      this.bytes -= changeOverheadBytes + (this.keys[count++] as ByteString).length;
    }
    this.completeAfterRevision = Math.abs(this.signedRevisions[count - 1] as number);
    this.keys.splice(0, count);
    this.signedRevisions.splice(0, count);
  }
}
