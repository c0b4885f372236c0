// Classifies the exits of a simulated node. A node may exit by itself because of an injected disk fault,
// because it is no longer part of the cluster, or because its software is too old. Any other exit is a bug.

import { KvorumError, type ErrorCode } from '../../../base/errors.js';
import type { DivergenceKind } from '../../../server/replica/divergence.js';

export type ExitReason =
  | 'by a newer format'
  | 'without its identity'
  | 'as removed'
  | 'by what it read'
  | `by another ${DivergenceKind}`
  | 'by its disk';

/** The injected faults that have affected the node. */
export interface ExitContext {
  /** The cluster has data in a format that the node's software cannot read. */
  readonly isSoftwareTooOld: boolean;
  readonly isWiped: boolean;
  readonly isRemoved: boolean;
  /** A record in the node's store was corrupted. */
  readonly hasCorruptedRecord: boolean;
  /** The node's data may conflict with its peers' data. */
  readonly mayDiverge: boolean;
  /** The node was asked to shut down gracefully. */
  readonly isStopping: boolean;
}

/**
 * Maps each error code to a function that decides whether the exit was expected. An exit with any other code
 * is unexpected.
 */
const exitClassifierByCode: {
  readonly [Code in ErrorCode]?: (context: ExitContext, error: KvorumError) => ExitReason | undefined;
} = {
  // The node and its disk are fine; it stays down until it gets newer software.
  FORMAT: ({ isSoftwareTooOld }) => (isSoftwareTooOld ? 'by a newer format' : undefined),
  IDENTITY: ({ isWiped, isRemoved }) => {
    if (isWiped) return 'without its identity';
    return isRemoved ? 'as removed' : undefined;
  },
  CORRUPT: ({ hasCorruptedRecord }) => (hasCorruptedRecord ? 'by what it read' : undefined),
  DIVERGED: ({ mayDiverge }, { details }) =>
    mayDiverge ? `by another ${details['diverged'] as DivergenceKind}` : undefined,
  // Injected faults cause only EIO and ENOSPC. Any other disk error means that the node misused the disk.
  DISK: (_about, { details: { errno } }) => (errno === 'EIO' || errno === 'ENOSPC' ? 'by its disk' : undefined),
  // A node may report this if it shuts down while its log waits for space. Those entries were never
  // acknowledged.
  NO_SPACE: ({ isStopping }) => (isStopping ? 'by its disk' : undefined),
};

/** Classifies an exit. Returns `undefined` if it was unexpected. */
export function classifyExit(error: Error, context: ExitContext): ExitReason | undefined {
  return KvorumError.is(error) ? exitClassifierByCode[error.code]?.(context, error) : undefined;
}
