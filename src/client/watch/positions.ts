// Ties watch positions to the cluster that issued them. Revisions of different clusters are unrelated, so resuming at
// a position of another cluster would skip changes.

import { KvorumError } from '../../base/errors.js';
import type { KeySpan } from '../../kv/commands.js';
import type { EngineRange } from '../engine/requests.js';
import { readFieldsAtRevision } from '../keys/read-requests.js';
import type { WatchPosition } from '../options.js';

export function inCluster(position: WatchPosition, clusterId: string | undefined): WatchPosition {
  if (clusterId === undefined) return position;
  const { revision, sub } = position;
  return sub === undefined ? { revision, clusterId } : { revision, sub, clusterId };
}

/** False if either id is unknown, as for a bare revision. */
export function isOfOtherCluster({ clusterId }: WatchPosition, ownId: string | undefined): boolean {
  return clusterId !== undefined && ownId !== undefined && clusterId !== ownId;
}

/** It has the code of a compacted position, because the remedy is the same. */
export function foreignPositionError({ revision, clusterId }: WatchPosition): KvorumError {
  const origin =
    clusterId === undefined
      ? 'is ahead of this cluster, so it is of another one'
      : `is of another cluster, ${clusterId}`;
  const message = `the position at revision ${revision} ${origin}; read the current state, and continue at its revision`;
  return new KvorumError('COMPACTED', message, { details: { reason: 'otherCluster' } });
}

/** A small read that shows the store's revision, and needs no other rights than the watch. */
export function buildRevisionRead({ ranges }: { readonly ranges: readonly KeySpan[] }): EngineRange {
  const [span = { start: '', end: undefined }] = ranges;
  return { kind: 'range', ...span, limit: 1, reverse: false, keysOnly: true, ...readFieldsAtRevision(0) };
}
