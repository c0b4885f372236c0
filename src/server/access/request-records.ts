// What a user may write without a grant: the records of its idempotent HTTP requests (gateway/http/idempotency.ts).
// The leader cannot tell which protocol a relayed write came from, so it recognizes a record by its form. A record
// is small, and is deleted after a few hours, so it cannot be used to store data.

import type { ByteString } from '../../base/bytes.js';
import { idempotencyRecordSpan } from '../../kv/access/model.js';
import type { UserPermissions } from '../../kv/access/permissions.js';
import type { KeySpan, PutOperation } from '../../kv/commands.js';

export interface WrittenSpan extends KeySpan {
  /** Set if the write deletes request records or puts one, which may need no grant. */
  readonly requestRecordWrite?: 'put' | 'delete';
}

export const requestRecordsPrefix = 'kvorum/requests/';

const recordKeyPattern = /^kvorum\/requests\/[^/]+\/(\d{1,7})\/[0-9a-f]{64}$/;
/** Enough for the largest response that a route of the kit records (gateway/http/kit-work.ts). */
const recordBytesMax = 256;
/** A record is kept until its hour has passed. This allows for a node whose clock runs ahead. */
const recordExpiryHoursAheadMax = 24;

export function isRequestRecordPut({ key, value, leaseId, keepValue }: PutOperation): boolean {
  return recordKeyPattern.test(key) && value.length <= recordBytesMax && leaseId === undefined && keepValue !== true;
}

/**
 * Whether a write needs no grant: it deletes the user's own records, or adds one to a transaction. A user that may
 * write no key has no write to record.
 */
export function isOwnRecordWrite(
  { user, write }: UserPermissions,
  { operation, keys }: { readonly operation: string; readonly keys: readonly WrittenSpan[] },
  { start, end, requestRecordWrite }: WrittenSpan,
  wallMs: () => number,
): boolean {
  if (requestRecordWrite === undefined) return false;
  const own = idempotencyRecordSpan(user.name);
  if (start < own.start || end === undefined || end > own.end) return false;
  if (requestRecordWrite === 'delete') return true;
  const isOnlyRecord = keys.find((other) => other.requestRecordWrite === 'put')?.start === start;
  return operation === 'transaction' && write.size > 0 && isOnlyRecord && isRecordExpiryHourAllowed(start, wallMs());
}

function isRecordExpiryHourAllowed(key: ByteString, wallMs: number): boolean {
  return Number(recordKeyPattern.exec(key)?.[1]) <= wallMs / 3_600_000 + recordExpiryHoursAheadMax;
}
