// Encodes the leases of a backup (kv/copied-leases.ts). They are in two fields of its header, as base64 of big-endian
// records:
//
//   ttlLeases    u56 id, u32 ttlMs, u32 remainingMs
//   longLeases   u56 id, u48 ttlMs, u48 remainingMs, u8 kind (0: etcd lease, 1: TTL lease), u8 zero
//
// TTL leases of up to 30 days are in `ttlLeases`, because release 0.9.0 reads only those, and only that field.

import { KvorumError } from '../../base/errors.js';
import { kvLimits, type LeaseId } from '../commands.js';
import type { SavedState } from './state.js';

export interface SavedLease {
  readonly id: LeaseId;
  /** False for an etcd lease. */
  readonly holdsTtlKeys: boolean;
  /** The time that a renewal gives the lease. */
  readonly ttlMs: number;
  /** The time left at the last entry of the backup. */
  readonly remainingMs: number;
}

export type EncodedLeases = Pick<SavedState, 'ttlLeases' | 'longLeases'>;

export interface BackupTimes {
  /** The latest time that a leader has logged. */
  readonly wallTimeMs: number;
  /** When the backup was saved, by the clock of the machine that saved it. */
  readonly savedMs?: number;
}

const idBytes = 7;
const layouts = {
  ttlLeases: { recordBytes: 15, timeBytes: 4 },
  longLeases: { recordBytes: 21, timeBytes: 6 },
} as const;
const kindOffset = 19;
const fieldNames = ['ttlLeases', 'longLeases'] as const;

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

/** Omits a field without leases. */
export function encodeLeases(leases: readonly SavedLease[]): EncodedLeases {
  const byField = Map.groupBy(leases, ({ holdsTtlKeys, ttlMs }) =>
    holdsTtlKeys && ttlMs <= kvLimits.leaseTtlMsMax ? 'ttlLeases' : 'longLeases',
  );
  return Object.fromEntries([...byField].map(([field, group]) => [field, encodeField(field, group)]));
}

/** Throws `CORRUPT`. */
export function decodeLeases(encoded: EncodedLeases): Map<LeaseId, SavedLease> {
  const leases = new Map<LeaseId, SavedLease>();
  for (const lease of fieldNames.flatMap((field) => decodeField(field, encoded[field]))) {
    const { id, ttlMs, remainingMs } = lease;
    if (
      !Number.isSafeInteger(id) ||
      id === 0 ||
      leases.has(id) ||
      ttlMs > kvLimits.longLeaseTtlMsMax ||
      remainingMs > ttlMs
    ) {
      throw new KvorumError('CORRUPT', `the backup is corrupt: lease ${id} is repeated, or has an invalid ID or TTL`);
    }
    leases.set(id, lease);
  }
  return leases;
}

function encodeField(field: keyof EncodedLeases, leases: readonly SavedLease[]): string {
  const { recordBytes, timeBytes } = layouts[field];
  const bytes = Buffer.alloc(leases.length * recordBytes);
  for (const [position, { id, holdsTtlKeys, ttlMs, remainingMs }] of leases.toSorted((a, b) => a.id - b.id).entries()) {
    const at = position * recordBytes;
    bytes.writeUIntBE(Math.floor(id / 2 ** 32), at, 3);
    bytes.writeUInt32BE(id % 2 ** 32, at + 3);
    bytes.writeUIntBE(ttlMs, at + idBytes, timeBytes);
    bytes.writeUIntBE(remainingMs, at + idBytes + timeBytes, timeBytes);
    if (field === 'longLeases' && holdsTtlKeys) bytes[at + kindOffset] = 1;
  }
  return bytes.toString('base64');
}

function decodeField(field: keyof EncodedLeases, text = ''): SavedLease[] {
  const { recordBytes, timeBytes } = layouts[field];
  const bytes = Buffer.from(text, 'base64');
  if (bytes.length % recordBytes !== 0 || bytes.toString('base64') !== text) {
    throw new KvorumError('CORRUPT', `the backup is corrupt: ${field} is not base64 of ${recordBytes} bytes per lease`);
  }
  return Array.from({ length: bytes.length / recordBytes }, (_, position) => {
    const at = position * recordBytes;
    return {
      id: bytes.readUIntBE(at, 3) * 2 ** 32 + bytes.readUInt32BE(at + 3),
      holdsTtlKeys: field === 'ttlLeases' || bytes[at + kindOffset] === 1,
      ttlMs: bytes.readUIntBE(at + idBytes, timeBytes),
      remainingMs: bytes.readUIntBE(at + idBytes + timeBytes, timeBytes),
    };
  });
}
