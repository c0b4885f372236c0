// Decodes a backup file, which is untrusted input. Each part that the decoder yields is intact and in order,
// but the backup is known to be complete only when the totals of the end frame arrive. A caller that acts on
// earlier parts must be able to roll back.

import { brotliDecompressSync, inflateRawSync } from 'node:zlib';
import { assertNever } from '../base/assert.js';
import { asBuffer } from '../base/bytes.js';
import { incompleteBackupError } from '../kv/backup/integrity.js';
import type { SavedPart } from '../kv/backup/types.js';
import { kvLimits } from '../kv/commands.js';
import type { HistoryPosition } from '../kv/records/schema.js';
import type { RevisionTime } from '../kv/tables/revision-times.js';
import { decodeAccessItems } from './access-body.js';
import {
  checkVersions,
  decodeRevisionTimes,
  decodeTotals,
  decodeVersions,
  zeroTotals,
  type BackupTotals,
} from './bodies.js';
import {
  bodyBytesMax,
  bodyBytesTarget,
  corruptBackupError,
  FrameReader,
  type Frame,
  type FrameKind,
} from './frames.js';
import { decodeHeader, type BackupHeader } from './header.js';

export type BackupPart =
  | { readonly kind: 'header'; readonly header: BackupHeader }
  | SavedPart
  | { readonly kind: 'end'; readonly totals: BackupTotals };

/** The frame kinds that may follow each kind. */
const allowedNextKinds: Readonly<Record<FrameKind | 'nothing', readonly FrameKind[]>> = {
  nothing: ['header'],
  header: ['access', 'versions', 'revisionTimes', 'end'],
  access: ['access', 'versions', 'revisionTimes', 'end'],
  versions: ['versions', 'revisionTimes', 'end'],
  revisionTimes: ['revisionTimes', 'end'],
  end: [],
};

export class BackupDecoder {
  private readonly frameReader = new FrameReader();
  private lastFrameKind: FrameKind | 'nothing' = 'nothing';
  private revision = 0;
  private valueBytesMax: number = kvLimits.valueBytesMax;
  private position: HistoryPosition = { revision: 0, sub: 0 };
  private totals: BackupTotals = zeroTotals;
  /** The access items that the header announced and that have not arrived yet. */
  private accessItemsLeft = 0;

  /** Bytes of the file parsed so far. */
  get bytesRead(): number {
    return this.frameReader.bytesRead;
  }

  /** Revision of the last version read; 0 before the first. */
  get lastRevisionRead(): number {
    return this.position.revision;
  }

  /** Totals read so far. They must equal those in the end frame. */
  get totalsRead(): BackupTotals {
    return this.totals;
  }

  /**
   * Takes the next bytes of the file and yields the parts they complete. Throws `CORRUPT` with
   * `details.offset`, or `FORMAT` for a newer backup. The decoder must not be used after an error.
   */
  *push(bytes: Uint8Array): Generator<BackupPart> {
    for (const { part } of this.pushWithFrames(bytes)) yield part;
  }

  /** Like `push`, but also yields each part's frame, for a caller that forwards it. */
  *pushWithFrames(bytes: Uint8Array): Generator<{ readonly frame: Frame; readonly part: BackupPart }> {
    for (const frame of this.frameReader.push(bytes)) {
      const part = this.decodePart(frame);
      if (typeof part === 'string') throw corruptBackupError(frame.offset, part);
      yield { frame, part };
    }
  }

  /** Signals the end of the file. Throws `CORRUPT` if the backup is truncated. */
  end(): void {
    this.frameReader.end();
  }

  private decodePart(frame: Frame): BackupPart | string {
    const { kind } = frame;
    if (!allowedNextKinds[this.lastFrameKind].includes(kind))
      return `unexpected frame order: ${kind} comes after ${this.lastFrameKind}`;
    this.lastFrameKind = kind;
    const body = unpackBody(frame);
    if (typeof body === 'string') return body;
    switch (kind) {
      case 'header': {
        const header = decodeHeader(body);
        if (typeof header === 'string') return header;
        this.revision = header.revision;
        this.accessItemsLeft = header.accessItems ?? 0;
        if (header.hasLargeValues === true) this.valueBytesMax = kvLimits.largeValueBytesMax;
        return { kind, header };
      }
      case 'access': {
        const items = decodeAccessItems(body);
        if (typeof items === 'string') return items;
        this.accessItemsLeft -= items.length;
        return { kind, items };
      }
      case 'versions': {
        const before = { position: this.position, totals: this.totals };
        const read = checkVersions(body, before, this.revision, this.valueBytesMax);
        if (typeof read === 'string') return read;
        this.position = read.position;
        this.totals = read.totals;
        return { kind, versions: decodeVersions(body) };
      }
      case 'revisionTimes': {
        const revisionTimes = decodeRevisionTimes(body);
        if (typeof revisionTimes === 'string') return revisionTimes;
        return this.checkRevisionTimes(revisionTimes) ?? { kind, revisionTimes };
      }
      case 'end': {
        const totals = decodeTotals(body);
        if (typeof totals === 'string') return totals;
        if (this.accessItemsLeft !== 0) return 'its access items do not match their count in the header';
        const isComplete = JSON.stringify(totals) === JSON.stringify(this.totals);
        return isComplete ? { kind, totals } : 'its contents do not match the totals in the end frame';
      }
      default:
        return assertNever(kind);
    }
  }

  private checkRevisionTimes(revisionTimes: readonly RevisionTime[]): string | undefined {
    const invalid = revisionTimes.find(({ revision }) => revision > this.revision);
    this.totals = { ...this.totals, revisionTimes: this.totals.revisionTimes + revisionTimes.length };
    return invalid && `it has a timestamp for revision ${invalid.revision}, which is newer than the backup`;
  }
}

/** Decodes a backup's first frame, for a reader that skips the versions. Throws `CORRUPT`. */
export function decodeHeaderFrame(frame: Frame): BackupHeader {
  if (frame.kind !== 'header') throw corruptBackupError(frame.offset, 'it does not begin with a header');
  return decodeBody(frame, decodeHeader);
}

/** Throws `CORRUPT`. */
export function decodeRevisionTimeFrame(frame: Frame): RevisionTime[] {
  return decodeBody(frame, decodeRevisionTimes);
}

/** Far more timestamps than a store keeps. */
const collectedTimesMax = 65_536;

/** Appends a frame's timestamps to those of the earlier frames. Throws `CORRUPT` if there are too many. */
export function collectRevisionTimes(collected: RevisionTime[], more: readonly RevisionTime[]): void {
  if (collected.length + more.length > collectedTimesMax) {
    throw incompleteBackupError(`it has more than ${collectedTimesMax} revision timestamps`);
  }
  for (const time of more) collected.push(time);
}

function decodeBody<Decoded extends object>(frame: Frame, decode: (body: Buffer) => Decoded | string): Decoded {
  const body = unpackBody(frame);
  const decoded = typeof body === 'string' ? body : decode(body);
  if (typeof decoded === 'string') throw corruptBackupError(frame.offset, decoded);
  return decoded;
}

function unpackBody({ compression, body }: Frame): Buffer | string {
  if (compression === 'plain') return asBuffer(body);
  try {
    // A body that fits in one chunk is not copied. Few bodies shrink more than a thousandfold.
    const chunkSize = Math.min(bodyBytesTarget, 1_024 * body.length) + 64;
    const decompress = compression === 'brotli' ? brotliDecompressSync : inflateRawSync;
    return decompress(body, { maxOutputLength: bodyBytesMax, chunkSize });
  } catch {
    return 'a compressed frame cannot be decompressed';
  }
}
