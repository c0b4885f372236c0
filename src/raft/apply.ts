// Hands committed entries to the state machine in order and exactly once, from memory or through
// `entryReadRequests`, with at most `applyBytesMax` outstanding. Only locally durable entries are handed over, even
// on a leader whose followers committed them first: recovery compares the store with this node's log, so the
// store must never be ahead of it. Source: Figure 2, "If commitIndex > lastApplied: increment lastApplied,
// apply log[lastApplied] to state machine".

import { assert } from '../base/assert.js';
import type { RaftState } from './state.js';
import type { LogEntry, LogIndex } from './types.js';

/** The state machine has applied everything through `index`. */
export function onApplied(state: RaftState, index: LogIndex): void {
  const { applyQueue } = state;
  assert(
    index <= applyQueue.applyingIndex,
    () =>
      `entry ${index} was reported as applied, but entries were handed to the state machine only up to ${applyQueue.applyingIndex}`,
  );
  applyQueue.appliedIndex = Math.max(applyQueue.appliedIndex, index);
  applyQueue.unappliedBatches.releaseThrough(index);
}

/** Hands over the committed, locally durable entries that fit the limit, or requests them from disk. */
export function emitCommitted(state: RaftState): void {
  const { applyQueue, log, config } = state;
  const endIndex = Math.min(state.commitIndex, log.durableIndex);
  if (applyQueue.applyingIndex >= endIndex || applyQueue.isReading) return;
  const availableBytes = config.applyBytesMax - applyQueue.unappliedBatches.bytes;
  if (availableBytes <= 0 && applyQueue.unappliedBatches.count > 0) return;
  const firstIndex = applyQueue.applyingIndex + 1;
  if (firstIndex < log.cacheFirstIndex) {
    if (applyQueue.retryReadAtMs !== Infinity) return;
    applyQueue.isReading = true;
    const lastIndex = Math.min(endIndex, log.cacheFirstIndex - 1);
    state.output.requestEntries({
      reader: { for: 'apply' },
      firstIndex,
      lastIndex,
      bytesMax: Math.max(1, availableBytes),
    });
    return;
  }
  const firstBytes = log.entry(firstIndex)?.payload.length ?? 0;
  if (applyQueue.unappliedBatches.count > 0 && firstBytes > availableBytes) return;
  emitEntries(state, log.slice(firstIndex, endIndex, { entriesMax: Infinity, bytesMax: availableBytes }));
}

/** Handles the result of a `ReadEntriesRequest` for the state machine. */
export function receiveEntriesToApply(state: RaftState, entries: readonly LogEntry[]): void {
  const { applyQueue, log } = state;
  applyQueue.isReading = false;
  if (entries.length === 0) {
    applyQueue.retryReadAtMs = state.nowMs + state.config.heartbeatIntervalMs;
    return;
  }
  // Committed entries are never truncated, so the result must be exactly the requested entries.
  const endIndex = Math.min(state.commitIndex, log.durableIndex);
  let index = applyQueue.applyingIndex;
  for (const entry of entries) {
    index++;
    const isExpected = entry.index === index && index <= endIndex && entry.term === log.termAt(index);
    assert(
      isExpected,
      () =>
        `the disk returned entry ${entry.index} of term ${entry.term} instead of entry ${index}, the next one to apply`,
    );
  }
  emitEntries(state, entries);
}

function emitEntries(state: RaftState, entries: readonly LogEntry[]): void {
  const { applyQueue, output } = state;
  let bytes = 0;
  for (const entry of entries) bytes += entry.payload.length;
  applyQueue.applyingIndex += entries.length;
  applyQueue.unappliedBatches.push(applyQueue.applyingIndex, bytes);
  output.commit(entries);
}
