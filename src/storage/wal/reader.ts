// Reads entries from WAL segments by walking their frames, starting at a mark: an entry whose offset the
// index records (entry-index.ts). Synchronous reads at startup and later asynchronous reads share the code
// for this walk. The log may be truncated during an asynchronous read, so the walk consults the index for
// each entry and can be cut short. It never returns a truncated entry or one with a bad checksum.

import { asBuffer } from '../../base/bytes.js';
import type { Disk, DiskFile } from '../../base/env.js';
import type { LogEntry, LogIndex } from '../../raft/types.js';
import { declaredFrameBytes, decodeFrame, decodeEntry, frameHeaderBytes, frameKinds, type Frame } from './format.js';
import type { EntryLocation, WalIndex } from './entry-index.js';
import { corruptLogError } from './recovery.js';

/** What a walk must know of a segment to read from it. */
export interface ReadableSegment {
  readonly path: string;
  readonly checksumSeed: number;
}

export interface EntriesRequest {
  readonly firstIndex: LogIndex;
  /** Inclusive. */
  readonly lastIndex: LogIndex;
  /** Stop after the entry that reaches this; at least one entry is read. */
  readonly bytesMax: number;
}

type FindSegment = (segmentNumber: number) => ReadableSegment | undefined;
type ReadCallback = (error: Error | undefined, entries: readonly LogEntry[]) => void;

const windowBytes = 256 * 1024;

/** The file range that a walk needs next. */
interface FileRangeToRead {
  readonly segment: ReadableSegment;
  readonly offset: number;
  readonly length: number;
}

/** Collects entries from windows of bytes that its driver reads. */
class EntryCollector {
  readonly entries: LogEntry[] = [];
  private readonly walIndex: WalIndex;
  private readonly findSegment: FindSegment;
  private readonly firstIndex: LogIndex;
  private lastIndex: LogIndex;
  private bytesLeft: number;
  private entryLocation: EntryLocation | undefined;
  private segment: ReadableSegment | undefined;
  /** The offset of the next frame in the mark's segment. */
  private offset = 0;
  private window: Buffer = Buffer.alloc(0);
  private windowStart = 0;

  constructor(walIndex: WalIndex, findSegment: FindSegment, request: EntriesRequest) {
    this.walIndex = walIndex;
    this.findSegment = findSegment;
    this.firstIndex = request.firstIndex;
    this.lastIndex = request.lastIndex;
    this.bytesLeft = request.bytesMax;
  }

  /** Excludes entries above `index`, which are being truncated. */
  excludeEntriesAfter(index: LogIndex): void {
    this.lastIndex = Math.min(this.lastIndex, index);
    while ((this.entries.at(-1)?.index ?? 0) > index) this.entries.pop();
  }

  /**
   * Decodes as much of the window as possible. Returns the range to read next, or `undefined` at the end.
   * Throws `CORRUPT`.
   */
  advance(): FileRangeToRead | undefined {
    while (this.bytesLeft > 0) {
      const wanted = this.firstIndex + this.entries.length;
      if (wanted > this.lastIndex || wanted <= this.walIndex.baseIndex || !this.findNearestLocation(wanted))
        return undefined;
      const segment = this.segment;
      if (segment === undefined) return undefined;
      const at = this.offset - this.windowStart;
      if (at < 0 || at + frameHeaderBytes > this.window.length) return this.neededRange(segment, frameHeaderBytes);
      const bytes = declaredFrameBytes(this.window, at);
      if (at + bytes > this.window.length) return this.neededRange(segment, bytes);
      const frame = decodeFrame(this.window, at, segment.checksumSeed);
      if (frame === undefined)
        throw corruptLogError(segment.path, this.offset, `the frame before entry ${wanted} is corrupt`);
      if (frame.kind === frameKinds.entry) this.collect(frame, wanted, segment);
      this.offset += frame.bytes;
    }
    return undefined;
  }

  /** Takes what was read at `needed.offset`. Throws `CORRUPT` when the file is too short for it. */
  provideBytes(needed: FileRangeToRead, bytes: Uint8Array): void {
    if (bytes.length < needed.length) {
      throw corruptLogError(needed.segment.path, needed.offset, 'the file ends inside an entry that was written');
    }
    this.window = asBuffer(bytes);
    this.windowStart = needed.offset;
  }

  /** Seeks to the mark for `wanted`, unless the walk already started from it. */
  private findNearestLocation(wanted: LogIndex): boolean {
    const mark = this.walIndex.findNearestLocation(wanted);
    if (mark === undefined) return false;
    if (mark === this.entryLocation) return true;
    if (mark.segmentNumber !== this.entryLocation?.segmentNumber) {
      this.segment = this.findSegment(mark.segmentNumber);
      this.window = Buffer.alloc(0);
    }
    this.entryLocation = mark;
    this.offset = mark.offset;
    return true;
  }

  private neededRange(segment: ReadableSegment, length: number): FileRangeToRead {
    return { segment, offset: this.offset, length };
  }

  private collect(frame: Frame, wanted: LogIndex, segment: ReadableSegment): void {
    if (frame.index < wanted) return;
    const entry = decodeEntry(frame);
    if (frame.index !== wanted || entry === undefined || entry.term !== this.walIndex.termAt(wanted)) {
      throw corruptLogError(segment.path, this.offset, `entry ${wanted} is missing from its recorded offset`);
    }
    this.entries.push(entry);
    this.bytesLeft -= entry.payload.length;
  }
}

/** The one file that a read has open. */
class OpenSegmentFile {
  private readonly disk: Disk;
  private path: string | undefined;
  private file: DiskFile | undefined;

  constructor(disk: Disk) {
    this.disk = disk;
  }

  /**
   * Returns the file and the length to read, capped at the file's end. Throws `CORRUPT` if the file is too
   * short.
   */
  open(needed: FileRangeToRead): { file: DiskFile; length: number } {
    const { segment, offset } = needed;
    if (segment.path !== this.path) {
      this.close();
      this.path = segment.path;
    }
    this.file ??= this.disk.openSync(segment.path, { create: false });
    const available = this.file.sizeSync() - offset;
    if (available < needed.length) throw corruptLogError(segment.path, offset, 'the file ends inside an entry');
    return { file: this.file, length: Math.min(Math.max(needed.length, windowBytes), available) };
  }

  close(): void {
    this.file?.closeSync();
    this.file = undefined;
    this.path = undefined;
  }
}

/** Reads entries synchronously at startup. Throws `CORRUPT` or a disk error. */
export function readEntriesSync(
  disk: Disk,
  index: WalIndex,
  findSegment: FindSegment,
  request: EntriesRequest,
): readonly LogEntry[] {
  const walk = new EntryCollector(index, findSegment, request);
  const source = new OpenSegmentFile(disk);
  try {
    for (let needed = walk.advance(); needed !== undefined; needed = walk.advance()) {
      const { file, length } = source.open(needed);
      walk.provideBytes(needed, file.readSync(needed.offset, length));
    }
  } finally {
    source.close();
  }
  return walk.entries;
}

/** One asynchronous read. It opens its own files, so other code cannot close them during the read. */
export class EntryReader {
  private readonly walIndex: WalIndex;
  private readonly request: EntriesRequest;
  private readonly collector: EntryCollector;
  private readonly segmentFile: OpenSegmentFile;
  private readonly done: ReadCallback;

  constructor(disk: Disk, walIndex: WalIndex, findSegment: FindSegment, request: EntriesRequest, done: ReadCallback) {
    this.walIndex = walIndex;
    this.request = request;
    this.collector = new EntryCollector(walIndex, findSegment, request);
    this.segmentFile = new OpenSegmentFile(disk);
    this.done = done;
  }

  /** Called when the log is truncated after `index`. */
  excludeEntriesAfter(index: LogIndex): void {
    this.collector.excludeEntriesAfter(index);
  }

  /** Starts or continues the read. Calls `done` synchronously if nothing is left to read. */
  advance(): void {
    let error: Error | undefined;
    try {
      const needed = this.collector.advance();
      if (needed !== undefined) {
        this.read(needed);
        return;
      }
    } catch (problem) {
      error = problem as Error;
    }
    this.finish(error);
  }

  private read(needed: FileRangeToRead): void {
    const { file, length } = this.segmentFile.open(needed);
    file.read(needed.offset, length, (error, bytes) => {
      let problem = error;
      try {
        if (problem === undefined) this.collector.provideBytes(needed, bytes);
      } catch (thrown) {
        problem = thrown as Error;
      }
      if (problem === undefined) this.advance();
      else this.finish(problem);
    });
  }

  private finish(error: Error | undefined): void {
    this.segmentFile.close();
    // A segment removed or recycled during the read is not an error: its entries are below the base.
    const isGone = this.request.firstIndex <= this.walIndex.baseIndex;
    if (error === undefined || isGone) this.done(undefined, isGone ? [] : this.collector.entries);
    else this.done(error, []);
  }
}
