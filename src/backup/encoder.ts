// Encodes a backup from the parts that a store reader yields. It works chunk by chunk, so memory use is
// bounded.

import type { SavedPart, SavedVersion } from '../kv/backup/types.js';
import { encodeAccessItems } from './access-body.js';
import {
  addVersionsToTotals,
  encodeRevisionTimes,
  encodeTotals,
  encodeVersions,
  zeroTotals,
  versionBytes,
  versionsBodyBytes,
  type BackupTotals,
} from './bodies.js';
import { bodyBytesMax, bodyBytesTarget, FrameWriter, largeHeaderFormatVersion } from './frames.js';
import { requiredFormatVersion, encodeHeader, type BackupHeader } from './header.js';

export class BackupEncoder {
  private readonly frameWriter = new FrameWriter();
  private totals: BackupTotals = zeroTotals;

  /** Encodes the header frame. Call this first. */
  encodePreamble(header: BackupHeader): Uint8Array {
    const body = encodeHeader(header);
    this.frameWriter.formatVersion =
      body.length > bodyBytesMax ? largeHeaderFormatVersion : requiredFormatVersion(header);
    return this.frameWriter.write('header', body);
  }

  /**
   * Encodes a part as frames of about 256 KiB. A key version that is larger than that gets a frame of its
   * own.
   */
  encodePart(part: SavedPart): Uint8Array[] {
    if (part.kind === 'access') return [this.frameWriter.write('access', encodeAccessItems(part.items))];
    if (part.kind === 'revisionTimes') {
      this.totals = { ...this.totals, revisionTimes: this.totals.revisionTimes + part.revisionTimes.length };
      return [this.frameWriter.write('revisionTimes', encodeRevisionTimes(part.revisionTimes))];
    }
    this.totals = addVersionsToTotals(this.totals, part.versions);
    return splitIntoChunks(part.versions).map((versions) =>
      this.frameWriter.writeInPlace('versions', versionsBodyBytes(versions), (body) => encodeVersions(versions, body)),
    );
  }

  /** Encodes the end frame. Call this last: a backup without it is rejected. */
  end(): Uint8Array {
    return this.frameWriter.write('end', encodeTotals(this.totals));
  }
}

function splitIntoChunks(versions: readonly SavedVersion[]): SavedVersion[][] {
  const chunks: SavedVersion[][] = [];
  let bytes = Infinity;
  for (const version of versions) {
    bytes += versionBytes(version);
    if (bytes > bodyBytesTarget) {
      chunks.push([]);
      bytes = versionBytes(version);
    }
    chunks.at(-1)?.push(version);
  }
  return chunks;
}
