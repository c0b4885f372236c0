// Point reads, now and at a revision. Both are synchronous: a key's newest state and its value are two reads
// of the store at most, an older version a few more on the way back along the key's own history. Must never
// show an effect of an entry that is applied only in part.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { KeyRecord, Revision } from '../commands.js';
import type { Layers } from '../layers.js';
import type { Head } from '../records/schema.js';
import { firstBack, nextBack, toRecord } from '../records/version-record.js';

const noBytes = new Uint8Array(0);

/** The record of `key` as it was at `revision`, which is not above the newest one. Throws CORRUPT. */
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

/** More than a read may take at once: it is to be done in pieces, in its turn. */
export type Heavy = 'heavy';

/** Versions that a point read of the past reads at once. */
const stepsMax = 9;

/**
 * As `readAt`, unless that would read more than so many bytes of values, or step back far: what it costs is
 * known before it is read.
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

/** Why nothing can be read at this revision; `undefined`: it can. */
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
    `revision ${asked} is above the newest one, ${newest}: read without a revision, or wait for it`,
    { details: { revision: asked, newestRevision: newest } },
  );
}
