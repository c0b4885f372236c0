// Reads what is left of a corrupt WAL, without changing it. Unlike recovery (recovery.ts) it continues after an
// invalid frame: every frame has its own checksum and starts at a multiple of eight bytes.

import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { LogEntry, LogIndex } from '../../raft/types.js';
import {
  decodeCommit,
  decodeFrame,
  decodeSegmentHeader,
  decodeEntry,
  frameHeaderBytes,
  frameKinds,
  segmentHeaderBytes,
  segmentChecksumSeed,
  type Frame,
  type SegmentHeader,
} from './format.js';

export interface SalvagedLog {
  /** From the first valid segment header. */
  readonly owner: Pick<SegmentHeader, 'clusterId' | 'nodeId'> | undefined;
  /** The readable entries after the requested index, in order. There may be gaps. */
  readonly entries: readonly LogEntry[];
  /** The last index and the commit index that the readable frames prove. */
  readonly lastIndex: LogIndex;
  readonly commitIndex: LogIndex;
  /** False if the log may have had entries after `lastIndex`. */
  readonly isEndKnown: boolean;
  /** One description per corrupt file. */
  readonly problems: readonly string[];
}

const frameAlignment = 8;
const zeros = Buffer.alloc(4_096);

/** Holds the entries after `afterIndex` in memory. */
export async function salvageLog(directory: string, afterIndex: LogIndex): Promise<SalvagedLog> {
  const scan = new LogScan(afterIndex);
  const names = (await readdir(directory).catch(() => [])).filter((name) => /^\d+\.wal$/.test(name)).sort();
  if (names.length === 0) scan.problems.push(`${directory}: there is no log segment`);
  let expected = Number.parseInt(names[0] ?? '', 10);
  for (const name of names) {
    const path = join(directory, name);
    const number = Number.parseInt(name, 10);
    if (number !== expected) scan.recordCorruption(`${path}: the previous segment is missing`);
    expected = number + 1;
    const bytes = await readFile(path).catch((error: unknown) => (error as Error).message);
    const problem = typeof bytes === 'string' ? bytes : scan.readSegment(bytes);
    if (problem !== undefined) scan.problems.push(`${path}: ${problem}`);
    if (typeof bytes === 'string') scan.markGap();
  }
  return scan;
}

/**
 * Tests the kind, and the highest bytes of the index and the term, which are always zero. That spares a long checksum at
 * most offsets within corrupt data.
 */
function mayBeFrame(bytes: Buffer, at: number): boolean {
  if (at + frameHeaderBytes > bytes.length) return false;
  const kind = bytes.readUInt8(at + 8);
  return kind > 0 && kind <= frameKinds.commit && bytes[at + 23] === 0 && bytes[at + 31] === 0;
}

class LogScan implements SalvagedLog {
  owner: SalvagedLog['owner'];
  readonly entries: LogEntry[] = [];
  lastIndex: LogIndex = 0;
  commitIndex: LogIndex = 0;
  isEndKnown = false;
  readonly problems: string[] = [];
  private readonly afterIndex: LogIndex;
  /** Bytes were skipped since the last entry. */
  private isAfterGap = false;

  constructor(afterIndex: LogIndex) {
    this.afterIndex = afterIndex;
  }

  /** Describes the first corruption in the segment, if there is one. */
  readSegment(bytes: Buffer): string | undefined {
    const header = decodeSegmentHeader(bytes.subarray(0, segmentHeaderBytes));
    if (typeof header === 'string') {
      this.markGap();
      return header;
    }
    this.owner ??= header;
    const seed = segmentChecksumSeed(header);
    let problem: string | undefined;
    let expectedAt = segmentHeaderBytes;
    for (let at = expectedAt; at < bytes.length;) {
      const frame = mayBeFrame(bytes, at) ? decodeFrame(bytes, at, seed) : undefined;
      const rest = frame === undefined ? bytes.subarray(at, at + zeros.length) : undefined;
      const isZeros = rest?.equals(zeros.subarray(0, rest.length)) === true;
      // Zeros are unused space, unless a frame follows them.
      if (frame === undefined ? !isZeros : at !== expectedAt) {
        problem ??= `it is corrupt at offset ${expectedAt}`;
        this.markGap();
      }
      if (frame !== undefined) this.applyFrame(frame);
      at += frame?.bytes ?? (isZeros ? zeros.length : frameAlignment);
      if (frame !== undefined) expectedAt = at;
    }
    if (bytes.length >= header.capacityBytes) return problem;
    this.markGap();
    return problem ?? `it is truncated to ${bytes.length} bytes`;
  }

  recordCorruption(problem: string): void {
    this.problems.push(problem);
    this.markGap();
  }

  markGap(): void {
    this.isAfterGap = true;
    this.isEndKnown = false;
  }

  private applyFrame(frame: Frame): void {
    const commit = frame.kind === frameKinds.commit ? decodeCommit(frame) : undefined;
    const entry = frame.kind === frameKinds.entry ? decodeEntry(frame) : undefined;
    // Another segment follows a sealed one.
    this.isEndKnown = commit?.isSealed === false;
    if (frame.kind === frameKinds.truncateSuffix) this.truncateAfter(frame.index - 1);
    if (entry !== undefined) {
      this.resumeAfterGap(entry.term);
      this.truncateAfter(entry.index - 1);
      this.lastIndex = entry.index;
      if (entry.index > this.afterIndex) this.entries.push({ ...entry, payload: Buffer.from(entry.payload) });
    }
    if (commit === undefined) return;
    this.resumeAfterGap(commit.lastTerm);
    this.truncateAfter(commit.lastIndex);
    this.lastIndex = commit.lastIndex;
    this.commitIndex = commit.commitIndex;
  }

  /**
   * If the term changed within skipped bytes, entries in those bytes may have replaced the uncommitted
   * entries read so far, so those are dropped.
   */
  private resumeAfterGap(term: number): void {
    if (this.isAfterGap && this.entries.at(-1)?.term !== term) this.truncateAfter(this.commitIndex);
    this.isAfterGap = false;
  }

  private truncateAfter(index: LogIndex): void {
    while ((this.entries.at(-1)?.index ?? 0) > index) this.entries.pop();
  }
}
