// The part of `update` inside a transaction that plain and indexed collections share.

import * as check from '../arguments.js';
import { withKeyContext } from '../calls/call-errors.js';
import { Entry } from '../entry.js';
import type { UpdateOptions } from '../options.js';
import { requireScopeControl } from '../transactions/control.js';
import type { PutExpiry, TransactionScope } from '../transactions/types.js';
import type { CollectionEntry } from './entry.js';

export type UpdateRecord<Value, Input> = (entry: CollectionEntry<Value> | undefined) => Input | undefined;

export interface ScopeUpdate<Value, Input> {
  readonly key: string;
  readonly fn: UpdateRecord<Value, Input>;
  readonly options: Pick<UpdateOptions, 'ttlMs'> | undefined;
  entryOf(stored: Entry): CollectionEntry<Value>;
  /** Calls `fn`, and encodes its result unless that is `undefined`. */
  apply(before: Entry | undefined): string | Uint8Array | undefined;
  put(bytes: Uint8Array, expiry: PutExpiry): void | Promise<unknown>;
}

/** For each transaction, the number of updates of each key whose function has not run yet. */
const pendingUpdatesByScope = new WeakMap<TransactionScope, Map<string, number>>();

function countPendingUpdate(scope: TransactionScope, key: string, change: 1 | -1): void {
  const counts = pendingUpdatesByScope.get(scope) ?? new Map<string, number>();
  const count = (counts.get(key) ?? 0) + change;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
  pendingUpdatesByScope.set(scope, counts);
}

/** A synchronous write cannot wait for an earlier update of its key, which would then overwrite it. */
export function rejectPendingUpdate(scope: TransactionScope, operation: string, key: string): void {
  if (pendingUpdatesByScope.get(scope)?.has(key) !== true) return;
  const error = check.invalidArgumentError('an update of this record is pending in the transaction; await it first');
  throw withKeyContext(operation, check.checkKey(key), error);
}

/** Reads the record. The returned function changes it, and returns it as the transaction then sees it. */
export async function prepareUpdate<Value, Input>(
  scope: TransactionScope,
  update: ScopeUpdate<Value, Input>,
): Promise<() => Promise<CollectionEntry<Value> | undefined>> {
  const { key, fn } = update;
  check.checkUpdateFunction(fn);
  const { ttlMs } = check.copyOptions(update.options ?? {}, 'update in a transaction', ['ttlMs']);
  const control = requireScopeControl(scope);
  countPendingUpdate(scope, key, 1);
  const currentEntries = await control.readTogether([key], []).catch((error: unknown) => {
    countPendingUpdate(scope, key, -1);
    throw error;
  });
  return async () => {
    countPendingUpdate(scope, key, -1);
    const before = currentEntries().get(key)?.[0];
    const encoded = update.apply(before);
    // The function may have modified its entry, so the stored value is decoded again.
    if (encoded === undefined) return before && update.entryOf(before);
    const value = check.checkValue(encoded);
    // An entry that this transaction has written does not show its lease.
    const mayHaveLease = before !== undefined && (before.leaseId > 0 || before.modRevision === 0);
    await update.put(value, ttlMs === undefined && mayHaveLease ? { keepLease: true } : { ttlMs });
    const { createRevision = 0, version = 0, modRevision } = before ?? {};
    const meta = { createRevision, modRevision: 0, version: modRevision === 0 ? version : version + 1, leaseId: 0 };
    return update.entryOf(new Entry({ key: check.checkKey(key), value, ...meta }));
  };
}
