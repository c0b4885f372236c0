// Decides how far a write may take the data beyond the store quota. Draining a queue needs writes that add a
// little before they free more, so a reserve above the quota is set aside for writes of that shape. The rule
// looks only at the shape, so it holds for every protocol and client version. `kv/quota-rules.ts` defines the
// shapes that clients rely on.

import type { DataGrowthEstimate } from '../../kv/growth.js';
import { smallLeasedWriteBytesMax } from '../../kv/quota-rules.js';

const reserveFraction = 0.1;
const reserveBytesMin = 524_288;

/**
 * The part of the reserve that each kind of write may fill. A kind cannot use up the space of those below it,
 * which are closer to freeing data.
 */
const reserveShareByWriteKind = {
  /** Any write that is admitted below the quota. */
  ordinary: 0.5,
  /** Records the progress of claimed work, such as a step of a saga. */
  fenced: 0.75,
  /** Registers a worker or takes a lock. */
  leased: 0.875,
  /** Replaces keys with others, such as a claim or a completion, or does not grow the data. */
  move: 1,
} as const;

export type WriteKind = keyof typeof reserveShareByWriteKind;

export function reserveBytes(quotaBytes: number): number {
  return Math.max(reserveBytesMin, Math.floor(quotaBytes * reserveFraction));
}

export function classifyWrite({
  bytes,
  hasDeletes,
  areAllWritesLeased,
  hasGuardCompare,
}: DataGrowthEstimate): WriteKind {
  if (bytes <= 0 || hasDeletes) return 'move';
  if (areAllWritesLeased && bytes <= smallLeasedWriteBytesMax) return 'leased';
  return hasGuardCompare ? 'fenced' : 'ordinary';
}

/** The bytes of the reserve that writes of this kind may fill. */
export function reserveBytesFor(kind: WriteKind, quotaBytes: number): number {
  return Math.floor(reserveShareByWriteKind[kind] * reserveBytes(quotaBytes));
}
