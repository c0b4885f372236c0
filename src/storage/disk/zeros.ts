// Fills a file of the log with zeros, a new one or one that is used again. Must never hold up the syncs of
// the log for long.

import type { DiskFile, Done } from '../../base/env.js';

/**
 * Zeros are written in small pieces: Linux keeps a file in units as large as the writes that made it, and
 * goes over a whole unit for each append to it. 30 µs for an append and its sync, 40 to 60 with pieces of 2
 * MiB.
 */
const zeroPieceBytes = 65_536;
/** They are synced after so many, so that one sync never has to wait for very much. */
const zeroSyncBytes = 16 * zeroPieceBytes;

/** Makes the first `bytes` of a new file zeros, durably. `done` gets the first failure. */
export function writeZeros(file: DiskFile, bytes: number, done: Done): void {
  writeInPieces(file, bytes, zeroPieceBytes, done);
}

/**
 * The same for all of a file that was in use. The system has its units already, so larger pieces do no harm,
 * and save the loop fifteen of sixteen calls.
 */
export function overwriteWithZeros(file: DiskFile, done: Done): void {
  writeInPieces(file, file.sizeSync(), zeroSyncBytes, done);
}

function writeInPieces(file: DiskFile, bytes: number, pieceBytes: number, done: Done): void {
  const zeros = Buffer.alloc(Math.min(pieceBytes, bytes));
  const fill = (offset: number): void => {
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
