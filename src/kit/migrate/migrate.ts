// `migrate`: compares the list with what is applied, takes the lock, and applies the rest in order. After a lost
// lock or a commit with an unknown outcome, it starts over by reading what is applied.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum, Lock } from '../../client/index.js';
import {
  checkArgumentCount,
  describeArgument,
  checkBooleanOption,
  invalidArgumentError,
  isArray,
  checkSignal,
  checkTtl,
} from '../../client/internal.js';
import { checkFunction, checkName, checkOptions, checkPrefix, checkClient } from '../common/arguments.js';
import { sleepUnlessAborted } from '../common/backoff.js';
import { singleKeyRange, waitForChange } from '../common/changes.js';
import { toErrorRecord } from '../common/errors.js';
import { MigrationKeys, migrationStatus, type MigrationFailure, type MigrationStatus } from './layout.js';
import { changedChecksumError, hasOtherChecksum } from './progress.js';
import { MigrationRun } from './run.js';
import type { MigrateOptions, MigrateResult, Migration } from './types.js';

/** How many times one call starts over before it gives up. */
const restartsMax = 16;

/**
 * Applies the migrations that are not yet recorded below `prefix`, in order and each exactly once. Every process may
 * call it when it starts: one does the work, and the others wait until their own lists are applied.
 *
 * Fails with the exception from an `up`, after which that migration is not recorded and later ones have not run;
 * with CONFLICT if the list differs from what is applied, as far as both go, or a half-done migration has changed
 * (see `ifChanged`); with ABORTED; and as `transact` does.
 *
 * @example
 * ```ts
 * import { migrate } from 'kvorum/kit';
 *
 * await migrate(kv, 'migrations/', [
 *   { id: 'default-currency', up: ({ tx }) => tx.put('settings/currency', 'EUR') },
 *   {
 *     id: 'index-users',
 *     up: ({ each }) => each({ prefix: 'users/' }, (user, { tx }) => tx.put(`names/${user.text()}`, user.key)),
 *   },
 * ]);
 * ```
 */
export async function migrate(
  kv: Kvorum,
  prefix: string,
  migrations: readonly Migration[],
  options: MigrateOptions = {},
): Promise<MigrateResult> {
  // eslint-disable-next-line prefer-rest-params
  checkArgumentCount('migrate', 4, arguments);
  checkClient(kv, 'migrate');
  const keys = new MigrationKeys(checkPrefix(prefix));
  const list = checkMigrations(migrations);
  const { dryRun, ttlMs, signal } = checkOptions(options, 'migrate', ['dryRun', 'ttlMs', 'signal']);
  checkSignal(signal);
  if (ttlMs !== undefined) checkTtl(ttlMs);
  if (checkBooleanOption(dryRun, 'dryRun')) {
    const done = countApplied(await migrationStatus(kv, prefix, { signal }), list);
    return { applied: [], pending: list.slice(done).map(({ id }) => id) };
  }
  const applied = new Set<string>();
  for (let restarts = 0; ; restarts++) {
    const lock = await lockUnlessApplied(kv, keys, list, { ttlMs, signal });
    if (lock === undefined) break;
    try {
      await applyPending({ kv, keys, lock, signal }, list, applied);
      break;
    } catch (error) {
      if (!isInterruption(error, lock) || signal?.aborted === true || restarts === restartsMax) throw error;
    } finally {
      await lock[Symbol.asyncDispose]();
    }
  }
  return { applied: list.map(({ id }) => id).filter((id) => applied.has(id)), pending: [] };
}

/**
 * Waits for the lock, or returns `undefined` as soon as the whole list is applied. The holder may be a newer release
 * that goes on with migrations which this process does not need.
 */
async function lockUnlessApplied(
  kv: Kvorum,
  keys: MigrationKeys,
  list: readonly Migration[],
  { ttlMs, signal }: MigrateOptions,
): Promise<Lock | undefined> {
  const isApplied = async (): Promise<boolean> =>
    countApplied(await migrationStatus(kv, keys.prefix, { signal }), list) >= list.length;
  if (await isApplied()) return undefined;
  const waiting = new AbortController();
  const onAbort = (): void => waiting.abort(signal?.reason);
  signal?.addEventListener('abort', onAbort);
  if (signal?.aborted === true) onAbort();
  let isRecorded = false;
  void waitUntilKeyExists(kv, keys.appliedKey(list.length - 1), waiting.signal).then((exists) => {
    isRecorded = exists;
    if (exists) waiting.abort();
  });
  try {
    return await kv.lock(keys.lockName, { ttlMs, signal: waiting.signal });
  } catch (error) {
    if (!isRecorded) throw error;
  } finally {
    signal?.removeEventListener('abort', onAbort);
    waiting.abort();
  }
  // The records may differ from the list, or a restore may have removed them again.
  return lockUnlessApplied(kv, keys, list, { ttlMs, signal });
}

/** Returns false if `signal` aborts or the client is closed first. */
async function waitUntilKeyExists(kv: Kvorum, key: string, signal: AbortSignal): Promise<boolean> {
  for (;;) {
    try {
      const { entry, revision } = await kv.getWithRevision(key, { signal });
      if (entry !== undefined) return true;
      await waitForChange(kv, [singleKeyRange(key)], revision, signal);
    } catch {
      // The wait for the lock reports whatever is wrong with the cluster.
      if (!(await sleepUnlessAborted(kv.clock, 1_000, signal))) return false;
    }
  }
}

interface MigrationLockContext {
  readonly kv: Kvorum;
  readonly keys: MigrationKeys;
  readonly lock: Lock;
  readonly signal: AbortSignal | undefined;
}

/** Adds to `applied` the migrations whose commit has succeeded, or may have. */
async function applyPending(
  holder: MigrationLockContext,
  list: readonly Migration[],
  applied: Set<string>,
): Promise<void> {
  const { kv, keys, lock } = holder;
  const stop = new AbortController();
  const sources = holder.signal === undefined ? [lock.signal] : [lock.signal, holder.signal];
  const onAbort = (): void => stop.abort(sources.find(({ aborted }) => aborted)?.reason);
  for (const source of sources) source.addEventListener('abort', onAbort);
  if (sources.some(({ aborted }) => aborted)) onAbort();
  try {
    const done = countApplied(await migrationStatus(kv, keys.prefix, { signal: stop.signal }), list);
    for (const [index, migration] of list.entries()) {
      if (index < done) continue;
      const run = new MigrationRun(kv, keys, migration, lock, stop.signal);
      try {
        await run.apply(index);
        applied.add(migration.id);
      } catch (error) {
        if (run.isCommitting && KvorumError.is(error) && error.outcome !== 'none') applied.add(migration.id);
        if (!isInterruption(error, lock) && !stop.signal.aborted) await recordFailure(holder, migration.id, error);
        throw error;
      }
    }
  } finally {
    for (const source of sources) source.removeEventListener('abort', onAbort);
  }
}

function isInterruption(error: unknown, lock: Lock): boolean {
  return !lock.isHeld || (KvorumError.is(error) && error.outcome !== 'none');
}

/** The record is only for operators, so the caller gets the migration's error even if this write fails. */
async function recordFailure({ kv, keys, lock }: MigrationLockContext, id: string, error: unknown): Promise<void> {
  const failure: MigrationFailure = {
    id,
    error: toErrorRecord(error),
    timeMs: Math.floor(kv.clock.wallMs()),
  };
  await kv.put(keys.failureKey, JSON.stringify(failure), { guard: lock }).catch(() => undefined);
}

/** Returns how many migrations are applied. Throws CONFLICT if the list disagrees with them. */
function countApplied({ applied, progress }: MigrationStatus, list: readonly Migration[]): number {
  const recorded: readonly Pick<Migration, 'id' | 'checksum'>[] =
    progress === undefined ? applied : [...applied, { id: progress.id }];
  for (const [index, { id, checksum }] of recorded.entries()) {
    const listed = list[index];
    if (listed === undefined) break;
    const state = index < applied.length ? 'applied' : 'partly applied';
    if (listed.id !== id) {
      const message = `migration ${index + 1} is ${listed.id} in the list, but ${id} is ${state} at that index; keep the order, and add new migrations at the end`;
      throw new KvorumError('CONFLICT', message, { details: { index, id, listed: listed.id } });
    }
    if (checksum !== undefined && listed.checksum !== undefined && checksum !== listed.checksum) {
      const message = `the migration ${id} has the checksum ${listed.checksum}, but was applied with ${checksum}; revert it, and add the change as a new migration`;
      throw new KvorumError('CONFLICT', message, { details: { index, id, checksum } });
    }
  }
  const next = list[applied.length];
  if (progress !== undefined && next?.ifChanged === 'refuse' && hasOtherChecksum(progress, next))
    throw changedChecksumError(progress, next);
  return applied.length;
}

function checkMigrations(given: readonly Migration[]): Migration[] {
  if (!isArray(given))
    throw invalidArgumentError(`migrate takes an array of migrations, not ${describeArgument(given)}`);
  const ids = new Set<string>();
  return Array.from(given as readonly Migration[], (migration, index) => {
    const known = ['id', 'up', 'checksum', 'ifChanged'] as const;
    const { id, up, checksum, ifChanged = 'refuse' } = checkOptions(migration, `migration ${index + 1}`, known);
    if (ids.has(checkName(id, `the id of migration ${index + 1}`)))
      throw invalidArgumentError(`two migrations have the id ${id}`);
    ids.add(id);
    if (checksum !== undefined) checkName(checksum, `the checksum of ${id}`);
    if (!['refuse', 'resume', 'restart'].includes(ifChanged)) {
      throw invalidArgumentError(
        `ifChanged of ${id} must be 'refuse', 'resume' or 'restart', not ${describeArgument(ifChanged)}`,
      );
    }
    return { id, checksum, ifChanged, up: checkFunction(up, `up of ${id}`).bind(migration) };
  });
}
