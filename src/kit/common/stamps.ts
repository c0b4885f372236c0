// Helpers for stamps, the 20 hexadecimal digits that `putStamped` appends to a key to make it sequential. The
// first 16 are the revision of the commit. This file has no Node imports.

import { KvorumError } from '../../base/errors.js';

export const stampLength = 20;
const revisionDigits = 16;

export function isStamp(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{20}$/.test(value);
}

export function extractStamp(key: string): string {
  return key.slice(-stampLength);
}

export function stampRevision(stamp: string): number {
  return Number.parseInt(stamp.slice(0, revisionDigits), 16);
}

/** How many keys the commit had changed before it wrote the stamped one. */
export function stampIndex(stamp: string): number {
  return Number.parseInt(stamp.slice(revisionDigits), 16);
}

export function buildStamp(revision: number, index: number): string {
  return (
    revision.toString(16).padStart(revisionDigits, '0') + index.toString(16).padStart(stampLength - revisionDigits, '0')
  );
}

/** A stamp that sorts after all those of `revision`, and before those of later revisions. */
export function stampAfterRevision(revision: number): string {
  return revision.toString(16).padStart(revisionDigits, '0').padEnd(stampLength, 'f');
}

/**
 * Throws FUTURE_REVISION if the store has not reached a stamp's revision. New keys would then sort before the
 * stamp, where a reader that has passed it never sees them. `what` names the owner of the stamp.
 */
export function checkStampNotInFuture(what: string, stamp: string, storeRevision: number): void {
  const revision = isStamp(stamp) ? stampRevision(stamp) : 0;
  if (revision <= storeRevision) return;
  const message = `${what} has a position from revision ${revision}, but the store is only at ${storeRevision}; its keys were copied from another cluster, so run: kvorum raise-revision ${revision}`;
  throw new KvorumError('FUTURE_REVISION', message, { details: { revision, storeRevision } });
}
