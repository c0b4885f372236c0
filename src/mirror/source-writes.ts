// Detects writes to the mirrored keys of the source, which a switch-over would leave behind. Keys on ordinary leases
// do not count, because idle clients still take and release locks. Neither do expiries, which the target repeats itself.

import type { Entry, WatchBatch } from '../client/index.js';
import { splitIntoTransactions, type BacklogBatch } from './backlog.js';
import { SourceFollower, type FollowOptions } from './follow.js';
import { isPermanentKey, MirroredKeys, type MirroredKeysOptions } from './mirrored-keys.js';

export interface SourceWriteOptions extends MirroredKeysOptions, Pick<FollowOptions, 'range'> {
  /** Creates the error for the first key that was written. */
  readonly createError: (key: Uint8Array) => Error;
}

/** Rejects if a mirrored key was put or deleted after `fromRevision`, up to at least `untilRevision`. */
export async function expectNoSourceWrites(
  { source, target, range, env, signal, retrier, createError }: SourceWriteOptions,
  fromRevision: number,
  untilRevision: number,
): Promise<void> {
  if (untilRevision <= fromRevision) return;
  const keys = new MirroredKeys({ source, target, retrier, env, signal });
  // Puts are checked before the backlog merges them, which would hide a key that is put and deleted again.
  const onBatch = ({ events }: WatchBatch): void => {
    const put = events.find(({ entry }) => entry !== undefined && isPermanentKey(entry));
    if (put !== undefined) throw createError(put.key);
  };
  const readBefore = (key: Uint8Array): Promise<Entry | undefined> =>
    retrier.retry('source', () => source.get(key, { revision: fromRevision, signal }));
  const write = async (step: BacklogBatch): Promise<void> => {
    const writes = await keys.resolveLeases(step.writes);
    const put = writes.find((one) => 'put' in one);
    if (put !== undefined) throw createError(put.put as Uint8Array);
    // Revision 0 is the empty store, and cannot be read.
    if (fromRevision === 0) return;
    for (const piece of splitIntoTransactions(writes)) {
      const deleted = await Promise.all(
        piece.flatMap((one) => ('delete' in one ? readBefore(one.delete as Uint8Array) : [])),
      );
      // The lease of an expired key has ended, so the scan omits that key.
      const existing = deleted.filter((entry) => entry !== undefined);
      for await (const { entry } of keys.scan('source', existing)) throw createError(entry.key);
    }
  };
  await new SourceFollower({ source, range, fromRevision, untilRevision, env, signal, write, onBatch }).run();
}
