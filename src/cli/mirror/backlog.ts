// Changes that have arrived from the source and are not in the target yet. What one revision did stays
// together; revisions that follow each other are written at once, each key as the last of them left it. So a
// mirror keeps up however long a write takes. Must never give a part of a revision.

import type { WatchBatch, WriteStep } from '../../client/index.js';
import { isMirrored } from './copy.js';

export interface BacklogStep {
  /** Of the source: after these writes the target equals it. */
  readonly revision: number;
  /** Keys of that revision, and of those before it that are written with it. */
  readonly writes: readonly WriteStep[];
  /** When the first of it had arrived. */
  readonly arrivedMs: number;
}

interface SourceRevision {
  readonly revision: number;
  readonly arrivedMs: number;
  readonly writes: { readonly name: string; readonly step: WriteStep }[];
  bytes: number;
}

/** What is written at once, unless one revision alone is larger. */
const writesMax = 1_000;
const bytesMax = 262_144;
/** Beyond this the source has to wait. */
const waitingBytesMax = 4 * bytesMax;
/** What a revision takes, and each of its keys, beside the bytes of keys and values. */
const overheadBytes = 100;

/** Splits writes into pieces that each fit into one transaction. */
export function piecesOf(writes: readonly WriteStep[]): WriteStep[][] {
  const pieces: WriteStep[][] = [];
  let bytes = Infinity;
  for (const step of writes) {
    const stepBytes = Object.values(step).reduce<number>(
      (sum, field) => sum + (field as Uint8Array).length,
      0,
    );
    if (bytes + stepBytes > bytesMax || pieces.at(-1)?.length === writesMax) {
      pieces.push([]);
      bytes = 0;
    }
    pieces.at(-1)?.push(step);
    bytes += stepBytes;
  }
  return pieces;
}

export class Backlog {
  private revisions: SourceRevision[] = [];
  /** Those that can be taken; a further one has not arrived as a whole. */
  private whole = 0;
  private bytes = 0;

  get isEmpty(): boolean {
    return this.revisions.length === 0;
  }

  get isFull(): boolean {
    return this.whole > 0 && this.bytes > waitingBytesMax;
  }

  /** When the oldest of it has arrived. */
  get sinceMs(): number | undefined {
    return this.revisions[0]?.arrivedMs;
  }

  add({ revision, events, more }: Pick<WatchBatch, 'revision' | 'events' | 'more'>, nowMs: number): void {
    let last = this.revisions[this.whole];
    if (last === undefined) {
      last = { revision, arrivedMs: nowMs, writes: [], bytes: overheadBytes };
      this.bytes += overheadBytes;
      this.revisions.push(last);
    }
    for (const { key, keyText, entry } of events) {
      // What was put under a lease is nothing that the target has.
      const isPut = entry !== undefined && isMirrored(entry);
      if (!isPut && !isMirrored({ keyText, leaseId: 0 })) continue;
      const step = isPut ? { put: key, value: entry.value } : { delete: key };
      last.writes.push({ name: Buffer.from(key).toString('latin1'), step });
      const bytes = overheadBytes + key.length + (isPut ? entry.value.length : 0);
      last.bytes += bytes;
      this.bytes += bytes;
    }
    if (!more) this.whole++;
  }

  /** The oldest revisions, as many as are written at once; `undefined`: none is whole. */
  take(): BacklogStep | undefined {
    const [first] = this.revisions;
    if (this.whole === 0 || first === undefined) return undefined;
    const writes = new Map<string, WriteStep>();
    let taken = 0;
    let bytes = 0;
    for (const next of this.revisions.slice(0, this.whole)) {
      const isMuch = writes.size + next.writes.length > writesMax || bytes + next.bytes > bytesMax;
      if (taken > 0 && isMuch) break;
      for (const { name, step } of next.writes) writes.set(name, step);
      bytes += next.bytes;
      taken++;
    }
    const revision = this.revisions[taken - 1]?.revision ?? first.revision;
    this.revisions = this.revisions.slice(taken);
    this.whole -= taken;
    this.bytes -= bytes;
    return { revision, writes: [...writes.values()], arrivedMs: first.arrivedMs };
  }
}
