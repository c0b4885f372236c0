// Reads the revision timestamps of a store view, for a backup.

import type { ByteString } from '../../base/bytes.js';
import { catchKvorumError } from '../records/failure.js';
import { prefixRange, revisionTimePrefix } from '../records/schema.js';
import type { StoreView } from '../store.js';
import { revisionTimeRecord, type RevisionTime } from '../tables/revision-times.js';

export const revisionTimePageRecords = 1_024;

/** Reads and verifies the whole table, which is bounded. Fails with `CORRUPT` or a store error. */
export function readRevisionTimes(
  view: Pick<StoreView, 'fetchRange'>,
  done: (error: Error | undefined, times: readonly RevisionTime[]) => void,
): void {
  const times: RevisionTime[] = [];
  const readAfter = (after: ByteString): void =>
    view.fetchRange(prefixRange(revisionTimePrefix, after, revisionTimePageRecords), (error, records) => {
      const failure =
        error ??
        catchKvorumError(() => {
          for (const { key, value } of records) times.push(revisionTimeRecord.decode(key, value));
        });
      const last = records.at(-1);
      if (failure === undefined && last !== undefined) readAfter(last.key);
      else done(failure, times);
    });
  readAfter('');
}
