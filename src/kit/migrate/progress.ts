// Decides whether the stored progress of a half-done migration belongs to the code that wants to continue it. A
// cursor means nothing in another range, and a call that is skipped as finished must be the one that finished.

import { toByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { RangeSelection } from '../../client/index.js';
import { parseRangeStep } from '../../client/internal.js';
import { fingerprint } from '../common/ids.js';
import type { Progress } from './layout.js';
import type { Migration } from './types.js';

/** Identifies one call of `each` within a run of `up`. */
export interface EachCallIdentity {
  /** The number of earlier calls. */
  readonly index: number;
  readonly range: RangeSelection;
  /** A hash of the ranges of the earlier calls, in order; empty for the first call. */
  readonly earlierRangesHash: string;
  /** The same hash, including this call. */
  readonly cumulativeRangesHash: string;
}

/** Throws INVALID_ARGUMENT for an invalid range. Two spellings of the same range are equal. */
export function identifyEachCall(range: RangeSelection, previous: EachCallIdentity | undefined): EachCallIdentity {
  const { start, end } = parseRangeStep(range, 'the range of each');
  const earlierRangesHash = previous?.cumulativeRangesHash ?? '';
  return {
    index: (previous?.index ?? -1) + 1,
    range,
    earlierRangesHash,
    cumulativeRangesHash: fingerprint([earlierRangesHash, start, end]),
  };
}

/** Whether the finished calls are those of this run, which has made as many and reached the hash `hash`. */
export function hasSameFinishedCalls({ finished }: Progress, hash: string): boolean {
  return finished === undefined || finished === hash;
}

/** Whether `call`, the first that is not finished, may continue from the stored progress. */
export function canContinue(progress: Progress, call: EachCallIdentity): boolean {
  if (!hasSameFinishedCalls(progress, call.earlierRangesHash)) return false;
  if (progress.after === undefined) return true;
  if (progress.begun !== undefined) return progress.begun === call.cumulativeRangesHash;
  // Release 0.2.0 recorded no ranges, so the cursor itself is the only evidence.
  const { start, end } = parseRangeStep(call.range, 'the range of each');
  const key = toByteString(Buffer.from(progress.after, 'hex'));
  return key >= start && (end === undefined || key < end);
}

export function hasOtherChecksum(progress: Progress, { checksum }: Migration): boolean {
  return progress.checksum !== undefined && checksum !== undefined && progress.checksum !== checksum;
}

export function changedChecksumError({ id, checksum }: Progress, listed: Migration): KvorumError {
  const message = `the migration ${id} has the checksum ${listed.checksum}, but is partly applied with ${checksum}; give it ifChanged: 'resume' to keep the committed pages, or 'restart' to visit every entry again`;
  return new KvorumError('CONFLICT', message, { details: { id, checksum } });
}

export function changedRangesError(id: string): KvorumError {
  const message = `the migration ${id} is partly applied, and its calls of each() now have other ranges; restore their ranges and order, or give it ifChanged: 'restart' to visit every entry again`;
  return new KvorumError('CONFLICT', message, { details: { id } });
}
