// Synchronous point reads, at the current or a past revision. The latest state and value take at most two
// store reads; an older version takes a few more along the key's history. A read never sees a partly applied
// entry.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { KeyRecord, Revision } from '../commands.js';
import type { Layers } from '../layers.js';
import type { Head } from '../records/schema.js';
import { firstBack, nextBack, toRecord } from '../records/version-record.js';

const noBytes = new Uint8Array(0);

/** The record of `key` at `revision`, which must not be in the future. Throws CORRUPT. */
export function readAt(layers: Layers, key: ByteString, revision: Revision): KeyRecord | undefined {
  const head = layers.head(key);
  if (head === undefined) return undefined;
  if (head.modRevision <= revision) return head.deleted ? undefined : layers.current(key, head);
  let place = firstBack(head, revision);
  while (place.revision !== 0) {
    const version = layers.version(key, place.revision, place.sub);
    if (version.modRevision <= revision) return version.deleted ? undefined : toRecord(version);
    place = nextBack(version, revision);
  }
  return undefined;
}

/** Marks a read that is too expensive to run synchronously. It must be scheduled and run in slices. */
export type Heavy = 'heavy';

/** The number of versions that a synchronous read of a past revision may visit. */
const stepsMax = 9;

/**
 * Like `readAt`, but returns `'heavy'` instead of reading more than `bytesMax` of values or more than
 * `stepsMax` versions. Each version's size is known before it is read.
 */
export function readWithin(
  layers: Layers,
  key: ByteString,
  revision: Revision,
  bytesMax: number,
): KeyRecord | undefined | Heavy {
  const head = layers.head(key);
  if (head === undefined) return undefined;
  if (head.modRevision <= revision) {
    if (head.deleted) return undefined;
    return head.valueBytes > bytesMax ? 'heavy' : layers.current(key, head);
  }
  let bytes = 0;
  let place = firstBack(head, revision);
  for (let steps = 0; steps < stepsMax; steps++) {
    if (place.revision === 0) return undefined;
    bytes += place.valueBytes;
    if (bytes > bytesMax) return 'heavy';
    const version = layers.version(key, place.revision, place.sub);
    if (version.modRevision <= revision) return version.deleted ? undefined : toRecord(version);
    place = nextBack(version, revision);
  }
  return 'heavy';
}

/** A record without its value. */
export function toKeyOnly(key: ByteString, head: Head): KeyRecord {
  return {
    key,
    value: noBytes,
    createRevision: head.createRevision,
    modRevision: head.modRevision,
    version: head.version,
    leaseId: head.leaseId,
  };
}

/** The error for a future or compacted revision, or `undefined` if the revision is readable. */
export function unreadable(
  revision: Revision,
  newest: Revision,
  compacted: Revision,
): KvorumError | undefined {
  if (revision > newest) return futureRevision(revision, newest);
  return revision < compacted ? compactedError(revision, compacted) : undefined;
}

function compactedError(asked: Revision, compacted: Revision): KvorumError {
  return new KvorumError(
    'COMPACTED',
    `revision ${asked} was compacted: history is kept from revision ${compacted} on; read without a revision`,
    { details: { revision: asked, compactedRevision: compacted } },
  );
}

function futureRevision(asked: Revision, newest: Revision): KvorumError {
  return new KvorumError(
    'FUTURE_REVISION',
    `revision ${asked} is in the future (the current revision is ${newest}): read without a revision, or wait for it`,
    { details: { revision: asked, newestRevision: newest } },
  );
}
