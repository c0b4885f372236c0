// Encodes the TTL leases of a backup. They are in its header.
//
//   lease:  u56 id, u32 ttlMs, u32 remainingMs, big-endian, as 20 characters of base64
//
// The header of a cluster with `kvLimits.leasesMax` leases therefore fits into one frame.

import { KvorumError } from '../../base/errors.js';
import { kvLimits, type LeaseId } from '../commands.js';

export interface SavedTtlLease {
  readonly id: LeaseId;
  /** The time that a renewal gives the lease. */
  readonly ttlMs: number;
  /** The time left at the last entry of the backup. */
  readonly remainingMs: number;
}

export interface BackupTimes {
  /** The latest time that a leader has logged. */
  readonly wallTimeMs: number;
  /** When the backup was saved, by the clock of the machine that saved it. */
  readonly savedMs?: number;
}

const leaseBytes = 15;

/**
 * The time that a restore at `nowMs` subtracts from each `remainingMs`. It counts from the last entry, which on an idle or
 * stopped cluster is much older than the file.
 *
 * Logged time never goes back, so it stays in the future after a leader's clock was ahead. `savedMs` replaces it only if
 * both other clocks show this, because a saver whose clock is behind would otherwise make the restore delete live keys.
 */
export function backupAgeMs({ wallTimeMs, savedMs = wallTimeMs }: BackupTimes, nowMs: number): number {
  const isLoggedTimeAhead = savedMs < wallTimeMs && nowMs < wallTimeMs;
  return Math.max(0, nowMs - (isLoggedTimeAhead ? savedMs : wallTimeMs));
}

/** The encodings of consecutive lists can be concatenated. */
export function encodeTtlLeases(leases: readonly SavedTtlLease[]): string {
  const bytes = Buffer.allocUnsafe(leases.length * leaseBytes);
  for (const [position, { id, ttlMs, remainingMs }] of leases.entries()) {
    const at = position * leaseBytes;
    bytes.writeUIntBE(Math.floor(id / 2 ** 32), at, 3);
    bytes.writeUInt32BE(id % 2 ** 32, at + 3);
    bytes.writeUInt32BE(ttlMs, at + 7);
    bytes.writeUInt32BE(remainingMs, at + 11);
  }
  return bytes.toString('base64');
}

/** Throws `CORRUPT`. */
export function decodeTtlLeases(text = ''): SavedTtlLease[] {
  const bytes = Buffer.from(text, 'base64');
  if (bytes.length % leaseBytes !== 0 || bytes.toString('base64') !== text) {
    throw new KvorumError('CORRUPT', `the backup is corrupt: ttlLeases is not base64 of ${leaseBytes} bytes per lease`);
  }
  const leases: SavedTtlLease[] = [];
  for (let at = 0; at < bytes.length; at += leaseBytes) {
    const id = bytes.readUIntBE(at, 3) * 2 ** 32 + bytes.readUInt32BE(at + 3);
    const ttlMs = bytes.readUInt32BE(at + 7);
    const remainingMs = bytes.readUInt32BE(at + 11);
    const isInOrder = Number.isSafeInteger(id) && id > (leases.at(-1)?.id ?? 0);
    if (!isInOrder || ttlMs > kvLimits.leaseTtlMsMax || remainingMs > ttlMs) {
      throw new KvorumError('CORRUPT', `the backup is corrupt: lease ${id} is out of order or has an invalid TTL`);
    }
    leases.push({ id, ttlMs, remainingMs });
  }
  return leases;
}
