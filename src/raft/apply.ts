// Hands committed entries to the state machine in order and exactly once, from memory or through
// `readEntries`, with at most `applyBytesMax` outstanding. Only locally durable entries are handed over, even
// on a leader whose followers committed them first: recovery compares the store with this node's log, so the
// store must never be ahead of it. Source: Figure 2, "If commitIndex > lastApplied: increment lastApplied,
// apply log[lastApplied] to state machine".

import { assert } from '../base/assert.js';
import type { RaftState } from './state.js';
import type { LogEntry, LogIndex } from './types.js';

/** The state machine has applied everything through `index`. */
export function noteApplied(state: RaftState, index: LogIndex): void {
  const { apply } = state;
  assert(
    index <= apply.applyingIndex,
    () =>
      `entry ${index} was reported as applied, but entries were handed to the state machine only up to ${apply.applyingIndex}`,
  );
  apply.appliedIndex = Math.max(apply.appliedIndex, index);
  apply.pending.releaseThrough(index);
}

/** Hands over the committed, locally durable entries that fit the limit, or requests them from disk. */
export function emitCommitted(state: RaftState): void {
  const { apply, log, config } = state;
  const endIndex = Math.min(state.commitIndex, log.durableIndex);
  if (apply.applyingIndex >= endIndex || apply.isReading) return;
  const availableBytes = config.applyBytesMax - apply.pending.bytes;
  if (availableBytes <= 0 && apply.pending.count > 0) return;
  const firstIndex = apply.applyingIndex + 1;
  if (firstIndex < log.cacheFirstIndex) {
    if (apply.retryReadMs !== Infinity) return;
    apply.isReading = true;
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
  if (apply.pending.count > 0 && firstBytes > availableBytes) return;
  emitEntries(state, log.slice(firstIndex, endIndex, { entriesMax: Infinity, bytesMax: availableBytes }));
}

/** Handles the result of a `readEntries` for the state machine. */
export function receiveEntriesToApply(state: RaftState, entries: readonly LogEntry[]): void {
  const { apply, log } = state;
  apply.isReading = false;
  if (entries.length === 0) {
    apply.retryReadMs = state.now + state.config.heartbeatIntervalMs;
    return;
  }
  // Committed entries are never truncated, so the result must be exactly the requested entries.
  const endIndex = Math.min(state.commitIndex, log.durableIndex);
  let index = apply.applyingIndex;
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
  const { apply, output } = state;
  let bytes = 0;
  for (const entry of entries) bytes += entry.payload.length;
  apply.applyingIndex += entries.length;
  apply.pending.push(apply.applyingIndex, bytes);
  output.commit(entries);
}
