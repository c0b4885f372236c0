// Fills a new or recycled WAL segment with zeros, in steps small enough not to delay WAL syncs.

import type { DiskFile, DoneCallback } from '../../base/env.js';

/**
 * Zeros are written in small pieces. Linux caches a file in folios as large as the writes that created them,
 * and processes a whole folio on each append. An append and its sync take 30 µs this way, and 40 to 60 µs
 * with 2 MiB pieces.
 */
const zeroPieceBytes = 65_536;
/** Sync after this many bytes, so that no single sync takes long. */
const zeroSyncBytes = 16 * zeroPieceBytes;

/** Durably fills the first `bytes` of a new file with zeros. `done` gets the first error. */
export function writeZeros(file: DiskFile, bytes: number, done: DoneCallback, onProgress?: () => void): void {
  writeInPieces(file, bytes, zeroPieceBytes, done, onProgress);
}

/**
 * Durably zeroes a whole recycled file. Its folios already exist, so larger pieces are harmless and need a
 * sixteenth of the calls.
 */
export function overwriteWithZeros(file: DiskFile, done: DoneCallback): void {
  writeInPieces(file, file.sizeSync(), zeroSyncBytes, done);
}

function writeInPieces(
  file: DiskFile,
  bytes: number,
  pieceBytes: number,
  done: DoneCallback,
  onProgress?: () => void,
): void {
  const zeros = Buffer.alloc(Math.min(pieceBytes, bytes));
  const fill = (offset: number): void => {
    onProgress?.();
    const piece = zeros.subarray(0, Math.min(zeros.length, bytes - offset));
    file.write(offset, [piece], (writeError) => {
      const end = offset + piece.length;
      if (writeError !== undefined) done(writeError);
      else if (end < bytes && end % zeroSyncBytes !== 0) fill(end);
      else file.sync((syncError) => (syncError === undefined && end < bytes ? fill(end) : done(syncError)));
    });
  };
  fill(0);
}

/** Writes zeros from `from` to `to`, without a sync. */
export function zeroFill(file: DiskFile, from: number, to: number): void {
  const zeros = Buffer.alloc(Math.min(zeroPieceBytes, Math.max(0, to - from)));
  for (let offset = from; offset < to; offset += zeros.length) {
    file.writeSync(offset, zeros.subarray(0, Math.min(zeros.length, to - offset)));
  }
}
