// The rules of the store quota that the leader and the client share: what a key costs, and how the shape of a write
// shows its purpose. The leader gives a write more of the quota's reserve if it deletes a key, has a fence, or is small
// and leased (`server/resources/quota-reserve.ts`). The upkeep of indexes would have all of these effects by accident,
// so a client shapes a commit with index keys as follows (`client/transactions/index-upkeep.ts`):
//
// - It writes a fence on an index key as two compares that together mean the same (`toUnfencedCompares`).
// - It adds `indexMarker`, unless the caller deletes a key of its own. The leader then ignores the commit's deletions,
//   and does not require a lease of its index entries (`isIndexEntry`).
//
// Released clients and nodes rely on these rules, so the shapes must keep their meaning. An explicit field in the
// transaction would be simpler, but needs a new format level. It should replace them when another change needs one.

import type { ByteString } from '../base/bytes.js';
import type { Compare, CompareNumber, PutOperation } from './commands.js';

/** Bytes charged for a key's metadata, so that many small keys count too. */
const keyOverheadBytes = 64;

/** Up to this size, a write with a lease counts as small. It is enough for the key of a lock or of a worker's registration. */
export const smallLeasedWriteBytesMax = 1_024;

/** A compare that always holds, on any key, so nodes that do not know its purpose are not affected. */
export const indexMarker = { kind: 'version', relation: '!=', number: Number.MAX_SAFE_INTEGER } as const;

/** In the key of an index entry, this ends the indexed parts. */
export const indexPartsEnd = '!!';

/** What the quota counts for a live key. */
export function entryDataBytes(key: ByteString, valueBytes: number): number {
  return keyOverheadBytes + key.length + valueBytes;
}

/** Whether the compare requires the revision of an existing key, such as the claim of a task. */
export function isFence(compare: Compare): compare is CompareNumber & { readonly relation: '=' } {
  return compare.kind === 'modRevision' && compare.relation === '=' && compare.number > 0;
}

/** Compares that hold exactly when the fence does, and are no fence. */
export function toUnfencedCompares(fence: CompareNumber): Compare[] {
  return [
    { ...fence, relation: '>', number: fence.number - 1 },
    { ...fence, relation: '<', number: fence.number + 1 },
  ];
}

export function isIndexMarker(compare: Compare): boolean {
  const { kind, relation, number } = indexMarker;
  return compare.kind === kind && compare.relation === relation && compare.number === number;
}

/** Whether a put in a transaction with `indexMarker` writes an index entry. */
export function isIndexEntry({ key, value }: PutOperation): boolean {
  return value.length === 0 && key.includes(indexPartsEnd);
}
