// Replays a read-only log onto a store for an offline backup, with the same applier and store writer that a
// running member uses.

import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { currentFormatSupport } from '../../kv/format-level.js';
import type { ReadOnlyWal } from '../../storage/wal/read-only-wal.js';
import { defaultNodeConfig } from '../config/node-config.js';
import { guardTimers, type ErrorBoundary } from '../error-boundary.js';
import type { OpenedStore } from '../lifecycle/storage.js';
import { systemClock, systemTimers } from '../platform.js';
import { Applier } from '../replica/applier.js';
import { StoreWriter } from '../replica/store-writer.js';

/** Bytes of log entries held in memory at once. */
const pageBytes = 8 * 1_048_576;

/**
 * Applies every entry after the store's applied index, committed or not, and writes the result to the store.
 * `done` receives `CORRUPT`, `FORMAT` or `DISK` on failure. Exceptions thrown in timer callbacks go to
 * `runGuarded`.
 */
export function applyLog(
  { store, stateMachine }: OpenedStore,
  log: ReadOnlyWal,
  runGuarded: ErrorBoundary,
  done: DoneCallback,
): void {
  if (log.baseIndex > stateMachine.appliedIndex) {
    const message = `the log begins after entry ${log.baseIndex}, but the store ends at ${stateMachine.appliedIndex}: the entries in between are missing`;
    done(new KvorumError('CORRUPT', message));
    return;
  }
  const context = {
    env: { clock: systemClock, timers: guardTimers(systemTimers, runGuarded) },
    config: defaultNodeConfig,
    formatSupport: currentFormatSupport,
    stateMachine,
    store,
    fail: done,
  };
  const writer: StoreWriter = new StoreWriter(context, {
    mayFreezeMemtable: () => !applier.isMidEntry,
    onProgress: () => applier.resume(),
    mayCollectGarbage: () => false,
  });
  const applier: Applier = new Applier(context, {
    proposedEntries: { findBatch: () => undefined },
    isStoreBehind: () => writer.mustPauseApplying,
    onEntryApplied: () => undefined,
    onSliceApplied: (index) => {
      writer.onEntriesApplied();
      if (index === enqueuedIndex) applyNextPage();
    },
  });
  let enqueuedIndex = stateMachine.appliedIndex;
  const applyNextPage = (): void => {
    const entries = enqueuedIndex < log.lastIndex ? log.entriesFrom(enqueuedIndex + 1, pageBytes) : [];
    enqueuedIndex += entries.length;
    if (entries.length > 0) applier.enqueue(entries);
    else writer.drain(() => done(undefined));
  };
  applyNextPage();
}
