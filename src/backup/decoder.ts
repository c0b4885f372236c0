// Reads a backup and trusts nothing of it: what comes out was written as it stands, in this order, and is all
// there is once the totals have come. Whoever acts on a part before them must be able to take that back.

import { inflateRawSync } from 'node:zlib';
import { assertNever } from '../base/assert.js';
import { asBuffer } from '../base/bytes.js';
import type { SavedPart } from '../kv/saved/types.js';
import type { HistoryPlace } from '../kv/records/schema.js';
import type { Moment } from '../kv/tables/moments.js';
import {
  checkVersions,
  decodeMoments,
  decodeTotals,
  decodeVersions,
  noTotals,
  type BackupTotals,
} from './bodies.js';
import { bodyBytesMax, damagedBackup, FrameReader, type Frame, type FrameKind } from './frames.js';
import { decodeHeader, type BackupHeader } from './header.js';

export type BackupPart =
  | { readonly kind: 'header'; readonly header: BackupHeader }
  | SavedPart
  | { readonly kind: 'end'; readonly totals: BackupTotals };

/** A part of which versions are still bytes. */
type CheckedPart =
  Exclude<BackupPart, { kind: 'versions' }> | { readonly kind: 'versions'; readonly body: Buffer };

/** What may come behind a frame of each kind. */
const followers: Readonly<Record<FrameKind | 'nothing', readonly FrameKind[]>> = {
  nothing: ['header'],
  header: ['versions', 'moments', 'end'],
  versions: ['versions', 'moments', 'end'],
  moments: ['moments', 'end'],
  end: [],
};

export class BackupDecoder {
  private readonly frames = new FrameReader();
  private last: FrameKind | 'nothing' = 'nothing';
  private revision = 0;
  private place: HistoryPlace = { revision: 0, sub: 0 };
  private totals: BackupTotals = noTotals;

  /** Bytes of the file that were understood. */
  get bytesRead(): number {
    return this.frames.bytesRead;
  }

  /** Of the last version that was read; 0 before the first. */
  get revisionRead(): number {
    return this.place.revision;
  }

  /** What was read so far, to be compared with what the end says. */
  get found(): BackupTotals {
    return this.totals;
  }

  /**
   * The parts that are whole with these bytes, which follow on those before. Throws `CORRUPT`, with
   * `details.offset`, and `FORMAT` for a newer backup; then nothing more is to be read.
   */
  *push(bytes: Uint8Array): Generator<BackupPart> {
    for (const frame of this.frames.push(bytes)) {
      const part = this.checked(frame);
      yield part.kind === 'versions' ? { kind: 'versions', versions: decodeVersions(part.body) } : part;
    }
  }

  /** In place of `push`, with all its checks, for whoever only passes the frames on. */
  *check(bytes: Uint8Array): Generator<Frame> {
    for (const frame of this.frames.push(bytes)) {
      this.checked(frame);
      yield frame;
    }
  }

  /** The file ends here. Throws `CORRUPT` when a part of it is missing. */
  end(): void {
    this.frames.end();
  }

  private checked(frame: Frame): CheckedPart {
    const part = this.partOf(frame);
    if (typeof part === 'string') throw damagedBackup(frame.offset, part);
    return part;
  }

  private partOf(frame: Frame): CheckedPart | string {
    const { kind } = frame;
    if (!followers[this.last].includes(kind)) return `${kind} comes after ${this.last}`;
    this.last = kind;
    const body = bodyOf(frame);
    if (typeof body === 'string') return body;
    switch (kind) {
      case 'header': {
        const header = decodeHeader(body);
        if (typeof header === 'string') return header;
        this.revision = header.revision;
        return { kind, header };
      }
      case 'versions': {
        const read = checkVersions(body, { place: this.place, totals: this.totals }, this.revision);
        if (typeof read === 'string') return read;
        this.place = read.place;
        this.totals = read.totals;
        return { kind, body };
      }
      case 'moments': {
        const moments = decodeMoments(body);
        if (typeof moments === 'string') return moments;
        return this.misplacedMoment(moments) ?? { kind, moments };
      }
      case 'end': {
        const totals = decodeTotals(body);
        if (typeof totals === 'string') return totals;
        const isWhole = JSON.stringify(totals) === JSON.stringify(this.totals);
        return isWhole ? { kind, totals } : 'it does not hold as much as its end says';
      }
      default:
        return assertNever(kind);
    }
  }

  private misplacedMoment(moments: readonly Moment[]): string | undefined {
    const wrong = moments.find(({ revision }) => revision > this.revision);
    this.totals = { ...this.totals, moments: this.totals.moments + moments.length };
    return wrong && `it tells when revision ${wrong.revision} was written, and ends before it`;
  }
}

function bodyOf({ packing, body }: Frame): Buffer | string {
  if (packing === 'plain') return asBuffer(body);
  try {
    return inflateRawSync(body, { maxOutputLength: bodyBytesMax });
  } catch {
    return 'what was packed cannot be unpacked';
  }
}
