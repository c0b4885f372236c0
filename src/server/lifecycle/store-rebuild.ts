// Replaces a store that an older release has opened with a verified copy. Older releases could trigger the
// LevelDB bug google/leveldb#320 (see storage/leveldb/snapshot-gate.ts). An affected store may return old
// values now or after any later compaction, so checking it in place is not enough.
//
// The copy is written to the staging store, which otherwise receives Raft snapshots, and takes effect when
// `current.json` is updated. A crash at any step leaves a directory that both this release and older ones can
// start from.

import type { DoneCallback } from '../../base/env.js';
import { KvorumError } from '../../base/errors.js';
import { appliedKey } from '../../kv/records/schema.js';
import { copyVerified } from '../../kv/snapshot/copy.js';
import type { ClosableStore, StoreManager } from '../../kv/store.js';
import { tableKinds } from '../../kv/tables/index.js';
import { isNoSpace } from '../../storage/disk/errno.js';
import { stagingStoreName, writeCurrentFile, type CurrentFile } from '../../storage/data-dir/current.js';
import type { BootOptions } from './data-dir.js';

type CopyOptions = Pick<BootOptions, 'formatSupport'> & { readonly stores: StoreManager };
type RebuildOptions = CopyOptions & Pick<BootOptions, 'env'>;

/**
 * Whether the store must be rebuilt. A store that has no record of an applied index is exempt: it has never
 * been read and written at the same time, so the bug cannot have affected it.
 */
export function mustRebuildStore(store: ClosableStore): boolean {
  return store.needsRebuild === true && store.getSync(appliedKey) !== undefined;
}

/**
 * Copies `source`, the open store that `current` names, and switches to the copy. `source` is closed before
 * `done` is called. `done` gets the new `CurrentFile`, or an error if nothing has changed: `CORRUPT` (naming the
 * store) if verification fails, `FORMAT` or `DISK`. Throws `DISK` if `current.json` cannot be written.
 */
export function rebuildStore(
  options: RebuildOptions,
  current: CurrentFile,
  source: ClosableStore,
  done: (error: Error | undefined, rebuilt: CurrentFile | undefined) => void,
): void {
  const { env, stores } = options;
  const next = { ...current, store: stagingStoreName(current) };
  const startedMs = env.clock.nowMs();
  env.report({ kind: 'storeRebuildStarted', store: current.store, bytes: source.bytesOnDisk() });
  copyOlderStore(options, source, current.store, next.store, (error) => {
    if (error !== undefined) return done(error, undefined);
    writeCurrentFile(env.disk, next);
    env.report({
      kind: 'storeRebuilt',
      store: next.store,
      tookMs: Math.round(env.clock.nowMs() - startedMs),
    });
    stores.remove(current.store, (removeError) => {
      if (removeError !== undefined) env.report({ kind: 'unusedStoreNotRemoved', error: removeError.message });
      done(undefined, next);
    });
  });
}

/**
 * Makes a verified copy of `source` and closes both stores. Fails with the same errors as `rebuildStore`, and
 * removes the copy on failure.
 */
export function copyOlderStore(
  options: CopyOptions,
  source: ClosableStore,
  sourceName: string,
  targetName: string,
  done: DoneCallback,
): void {
  const bytes = source.bytesOnDisk();
  const copied: DoneCallback = (copyError) => {
    source.close((closeError) => {
      const error = copyError ?? closeError;
      if (error === undefined) done(undefined);
      else options.stores.remove(targetName, () => done(explainRebuildError(error, sourceName, bytes)));
    });
  };
  copyIntoNewStore(options, source, targetName, true, (error) => {
    // The first attempt leaves out compacted history, and consults the records of live keys to decide what
    // that is. The bug may have made those records stale, so after a mismatch copy again and keep that
    // history.
    if (isInvalidDataError(error)) copyIntoNewStore(options, source, targetName, false, copied);
    else copied(error);
  });
}

function copyIntoNewStore(
  { stores, formatSupport }: CopyOptions,
  source: ClosableStore,
  name: string,
  dropsCompacted: boolean,
  done: DoneCallback,
): void {
  // The target may hold the remains of an interrupted rebuild or a partial snapshot.
  stores.remove(name, (removeError) => {
    if (removeError !== undefined) return done(removeError);
    stores.open(name, (openError, target) => {
      if (target === undefined)
        return done(openError ?? new KvorumError('INTERNAL', `the store ${name} was not opened`));
      copyVerified({ source, target, formatSupport, tableKinds, dropsCompacted }, (error) => {
        target.close((closeError) => done(error ?? closeError));
      });
    });
  });
}

function isInvalidDataError(error: Error | undefined): boolean {
  if (KvorumError.is(error, 'CORRUPT')) return error.details['newerFormat'] !== true;
  return KvorumError.is(error, 'PROTOCOL');
}

function explainRebuildError(cause: Error, store: string, bytes: number): Error {
  if (isInvalidDataError(cause)) {
    const message = `the store ${store}, written by an older release, failed its verification: ${cause.message}`;
    return new KvorumError('CORRUPT', message, { details: { store }, cause });
  }
  if (!isNoSpace(cause)) return cause;
  const message = `the disk is too full to rebuild the store ${store}, which an older release wrote; nothing was changed: free up to ${bytes} bytes and try again`;
  return new KvorumError('DISK', message, { details: { store, errno: 'ENOSPC' }, cause });
}
