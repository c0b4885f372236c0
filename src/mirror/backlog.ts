// Buffers the source's changes that are not yet written to the mirror's target. Consecutive revisions are
// merged into one step that holds the last value of each key, so the mirror keeps up even when writes are
// slow. A step never contains only part of a revision.

import { allowLargeValue } from '../client/keys/copied-value.js';
import type { Entry, WatchBatch, WriteStep } from '../client/index.js';
import { recordKey } from './record.js';

export interface BacklogBatch {
  /** The source revision that the target matches after these writes. */
  readonly revision: number;
  /** The writes of that revision and of the earlier ones merged with it. A put's `lease` is that of the source. */
  readonly writes: readonly WriteStep[];
  /** When the oldest of these changes arrived. */
  readonly arrivedMs: number;
}

interface SourceRevision {
  readonly revision: number;
  readonly arrivedMs: number;
  readonly writes: { readonly name: string; readonly step: WriteStep }[];
  bytes: number;
}

/**
 * The limits on the writes and bytes of one step. A single revision that exceeds them becomes a step of its
 * own.
 */
const batchWritesMax = 1_000;
const batchBytesMax = 262_144;
/** When the backlog holds more bytes than this, the mirror stops reading from the source (backpressure). */
const backlogBytesMax = 4 * batchBytesMax;
/** Estimated overhead per revision and per key, in addition to key and value bytes. */
const overheadBytes = 100;

function payloadBytes(step: WriteStep): number {
  return Object.values(step).reduce<number>(
    (sum, field) => sum + (typeof field === 'number' ? 0 : (field as Uint8Array).length),
    0,
  );
}

function toPutStep({ key, value, leaseId }: Entry): WriteStep {
  const put = { put: key, value: allowLargeValue(value) };
  return leaseId === 0 ? put : { ...put, lease: leaseId };
}

/** Estimates the memory that the writes hold. */
export function estimateBytes(writes: readonly WriteStep[]): number {
  return writes.reduce((sum, step) => sum + overheadBytes + payloadBytes(step), 0);
}

/** Splits writes into pieces that each fit into one transaction. */
export function splitIntoTransactions(writes: readonly WriteStep[]): WriteStep[][] {
  const pieces: WriteStep[][] = [];
  let bytes = Infinity;
  for (const step of writes) {
    const stepBytes = payloadBytes(step);
    if (bytes + stepBytes > batchBytesMax || pieces.at(-1)?.length === batchWritesMax) {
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
  /**
   * The number of revisions that have arrived completely. `revisions` may end with one more that is still
   * arriving.
   */
  private completeRevisionCount = 0;
  private bytes = 0;

  get isEmpty(): boolean {
    return this.revisions.length === 0;
  }

  get isFull(): boolean {
    return this.completeRevisionCount > 0 && this.bytes > backlogBytesMax;
  }

  /** Whether the next step is so large that waiting for more changes to merge into it would gain little. */
  get hasLargeStep(): boolean {
    return this.completeRevisionCount > 0 && this.bytes > batchBytesMax / 2;
  }

  /** When the oldest buffered change arrived. */
  get oldestArrivalMs(): number | undefined {
    return this.revisions[0]?.arrivedMs;
  }

  add({ revision, events, more }: Pick<WatchBatch, 'revision' | 'events' | 'more'>, nowMs: number): void {
    let last = this.revisions[this.completeRevisionCount];
    if (last === undefined) {
      last = { revision, arrivedMs: nowMs, writes: [], bytes: overheadBytes };
      this.bytes += overheadBytes;
      this.revisions.push(last);
    }
    for (const { key, keyText, entry } of events) {
      if (keyText === recordKey) continue;
      const isPut = entry !== undefined;
      const step = isPut ? toPutStep(entry) : { delete: key };
      last.writes.push({ name: Buffer.from(key).toString('latin1'), step });
      const bytes = overheadBytes + key.length + (isPut ? entry.value.length : 0);
      last.bytes += bytes;
      this.bytes += bytes;
    }
    if (!more) this.completeRevisionCount++;
  }

  /**
   * Removes and merges the oldest revisions, up to the limits of one step. Returns `undefined` if none is
   * complete.
   */
  take(): BacklogBatch | undefined {
    const [first] = this.revisions;
    if (this.completeRevisionCount === 0 || first === undefined) return undefined;
    const writes = new Map<string, WriteStep>();
    let taken = 0;
    let bytes = 0;
    for (const next of this.revisions.slice(0, this.completeRevisionCount)) {
      const exceedsLimit = writes.size + next.writes.length > batchWritesMax || bytes + next.bytes > batchBytesMax;
      if (taken > 0 && exceedsLimit) break;
      for (const { name, step } of next.writes) writes.set(name, step);
      bytes += next.bytes;
      taken++;
    }
    const revision = this.revisions[taken - 1]?.revision ?? first.revision;
    this.revisions = this.revisions.slice(taken);
    this.completeRevisionCount -= taken;
    this.bytes -= bytes;
    return { revision, writes: [...writes.values()], arrivedMs: first.arrivedMs };
  }
}
