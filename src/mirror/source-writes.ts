// Detects writes to the mirrored keys of the source, which a switch-over would leave behind. Leased keys do not
// count: they are not mirrored, and idle clients still take and release locks.

import type { WatchBatch } from '../client/index.js';
import { splitIntoTransactions, type BacklogBatch } from './backlog.js';
import { isMirrored } from './copy.js';
import { SourceFollower, type FollowOptions } from './follow.js';
import type { OutageRetrier } from './outages.js';

export interface SourceWriteOptions extends Pick<FollowOptions, 'source' | 'range' | 'env' | 'signal'> {
  readonly retrier: OutageRetrier;
  /** Creates the error for the first key that was written. */
  readonly createError: (key: Uint8Array) => Error;
}

/** Rejects if a mirrored key was put or deleted after `fromRevision`, up to at least `untilRevision`. */
export async function expectNoSourceWrites(
  { source, range, env, signal, retrier, createError }: SourceWriteOptions,
  fromRevision: number,
  untilRevision: number,
): Promise<void> {
  if (untilRevision <= fromRevision) return;
  // Puts are checked before the backlog merges them, which would hide a key that is put and deleted again.
  const onBatch = ({ events }: WatchBatch): void => {
    const put = events.find(({ entry }) => entry !== undefined && isMirrored(entry));
    if (put !== undefined) throw createError(put.key);
  };
  const expectNotMirrored = async (key: Uint8Array): Promise<void> => {
    const entry = await retrier.retry('source', () => source.get(key, { revision: fromRevision, signal }));
    if (entry !== undefined && isMirrored(entry)) throw createError(key);
  };
  const write = async ({ writes }: BacklogBatch): Promise<void> => {
    // Revision 0 is the empty store, and cannot be read.
    if (fromRevision === 0) return;
    for (const piece of splitIntoTransactions(writes)) {
      await Promise.all(
        piece.flatMap((step) => ('delete' in step ? expectNotMirrored(step.delete as Uint8Array) : [])),
      );
    }
  };
  await new SourceFollower({ source, range, fromRevision, untilRevision, env, signal, write, onBatch }).run();
}
