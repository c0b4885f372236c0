// Synchronous point reads, at the current or a past revision. The latest state and value take at most two
// store reads; an older version takes a few more along the key's history. A read never sees a partly applied
// entry.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { KeyRecord, Revision } from '../commands.js';
import type { Memtables } from '../memtables.js';
import { stopIfSlow, type SlowRead } from '../point-reader.js';
import type { LatestKeyMeta } from '../records/schema.js';
import { firstLinkToward, nextLinkToward, toKeyRecord } from '../records/version-record.js';

const emptyBytes = new Uint8Array(0);

/** The record of `key` at `revision`, which must not be in the future. Throws CORRUPT. */
export function readAt(memtables: Memtables, key: ByteString, revision: Revision): KeyRecord | undefined {
  const head = memtables.latestMeta(key);
  if (head === undefined) return undefined;
  if (head.modRevision <= revision) return head.deleted ? undefined : stopIfSlow(memtables.tryReadRecord(key, head));
  let position = firstLinkToward(head, revision);
  while (position.revision !== 0) {
    const version = memtables.readVersion(key, position.revision, position.sub);
    if (version.modRevision <= revision) return version.deleted ? undefined : toKeyRecord(version);
    position = nextLinkToward(version, revision);
  }
  return undefined;
}

/** Marks a read that is too expensive to run synchronously. It must be scheduled and run in slices. */
export type HeavyRead = 'heavy';

/** The number of versions that a synchronous read of a past revision may visit. */
const syncVersionsVisitedMax = 9;

/**
 * Like `readAt`, but returns `'heavy'` instead of reading more than `bytesMax` of values or more than
 * `syncVersionsVisitedMax` versions. Each version's size is known before it is read. Returns `'slow'` instead of
 * waiting for the disk.
 */
export function readWithinBudget(
  memtables: Memtables,
  key: ByteString,
  revision: Revision,
  bytesMax: number,
): KeyRecord | undefined | HeavyRead | SlowRead {
  return memtables.reader.withoutBlocking(() => lookUpWithinBudget(memtables, key, revision, bytesMax));
}

function lookUpWithinBudget(
  memtables: Memtables,
  key: ByteString,
  revision: Revision,
  bytesMax: number,
): KeyRecord | undefined | HeavyRead | SlowRead {
  const head = memtables.tryLatestMeta(key);
  if (head === undefined || head === 'slow') return head;
  if (head.modRevision <= revision) {
    if (head.deleted) return undefined;
    return head.valueBytes > bytesMax ? 'heavy' : memtables.tryReadRecord(key, head);
  }
  let bytes = 0;
  let position = firstLinkToward(head, revision);
  for (let steps = 0; steps < syncVersionsVisitedMax; steps++) {
    if (position.revision === 0) return undefined;
    bytes += position.valueBytes;
    if (bytes > bytesMax) return 'heavy';
    const version = memtables.readVersion(key, position.revision, position.sub);
    if (version.modRevision <= revision) return version.deleted ? undefined : toKeyRecord(version);
    position = nextLinkToward(version, revision);
  }
  return 'heavy';
}

/** The record of a head. Without `value`, its value is empty. */
export function toRecord(key: ByteString, head: LatestKeyMeta, value: Uint8Array = emptyBytes): KeyRecord {
  return {
    key,
    value,
    createRevision: head.createRevision,
    modRevision: head.modRevision,
    version: head.version,
    leaseId: head.leaseId,
  };
}

/** The error for a future or compacted revision, or `undefined` if the revision is readable. */
export function findRevisionError(revision: Revision, newest: Revision, compacted: Revision): KvorumError | undefined {
  if (revision > newest) return futureRevisionError(revision, newest);
  return revision < compacted ? compactedError(revision, compacted) : undefined;
}

function compactedError(requested: Revision, compacted: Revision): KvorumError {
  return new KvorumError(
    'COMPACTED',
    `revision ${requested} was compacted: history is kept from revision ${compacted} on; read without a revision`,
    { details: { revision: requested, compactedRevision: compacted } },
  );
}

function futureRevisionError(requested: Revision, newest: Revision): KvorumError {
  return new KvorumError(
    'FUTURE_REVISION',
    `revision ${requested} is in the future (the current revision is ${newest}): read without a revision, or wait for it`,
    { details: { revision: requested, newestRevision: newest } },
  );
}
