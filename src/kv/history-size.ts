// Estimates the size of all stored versions, which is what a snapshot or backup moves. For display only.

import type { StateMachine } from './state-machine.js';

export type SizedState = Pick<
  StateMachine,
  'dataBytes' | 'sizeEstimate' | 'supersededBytes' | 'compactedRevision' | 'latestRevisionTime'
>;

export interface HistorySize {
  /** All versions that were ever written. It never falls. */
  readonly writtenBytes: number;
  /** The part of them that was compacted. */
  readonly compactedBytes: number;
}

export function estimateHistorySize(state: SizedState): HistorySize {
  const { staleSavedSizeBytes, growthBytes } = state.sizeEstimate;
  return {
    writtenBytes: (state.dataBytes ?? staleSavedSizeBytes + growthBytes) + state.supersededBytes,
    compactedBytes: state.latestRevisionTime(Infinity, state.compactedRevision)?.supersededBytes ?? 0,
  };
}
