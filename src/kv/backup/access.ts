// Converts between the records of the access table and their form in a backup. Tokens are left out: a token
// that was revoked after the backup must not work again after a restore.

import { concatBytes, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { accessKey, accessRecord } from '../records/access-record.js';
import { checksumBytes, writeChecksum } from '../records/checksum.js';
import { catchKvorumError } from '../records/failure.js';
import { accessPrefix, prefixRange } from '../records/schema.js';
import type { StoreRecord, StoreView } from '../store.js';
import type { SavedAccessItem } from './types.js';

/** The access table of a backup. */
export interface SavedAccess {
  readonly isEnabled: boolean;
  /** In ascending order, in pages that fit a frame. There are none if access control is not in use. */
  readonly pages: SavedAccessItem[][];
}

const pageRecordsMax = 1_024;
const pageBytesMax = 262_144;

/** Reads and verifies the whole table, which is bounded. Fails with `CORRUPT` or a store error. */
export function readSavedAccess(
  view: Pick<StoreView, 'fetchRange'>,
  done: (error: Error | undefined, access: SavedAccess) => void,
): void {
  const pages: SavedAccessItem[][] = [];
  let isEnabled = false;
  let hasDefinitions = false;
  let lastPageBytes = Infinity;
  const take = ({ key, value }: StoreRecord): void => {
    if (key.startsWith(accessKey('token'))) return;
    const item = accessRecord.decode(key, value);
    if (item.kind === 'state') isEnabled = item.state.isEnabled;
    else hasDefinitions = true;
    lastPageBytes += value.length;
    if (lastPageBytes > pageBytesMax) {
      pages.push([]);
      lastPageBytes = value.length;
    }
    const bytes = Uint8Array.from(value.subarray(0, -checksumBytes));
    pages.at(-1)?.push({ name: key.slice(accessPrefix.length), bytes });
  };
  const readAfter = (after: ByteString): void =>
    view.fetchRange(
      { ...prefixRange(accessPrefix, after, pageRecordsMax), bytesMax: pageBytesMax },
      (error, records) => {
        const failure = error ?? catchKvorumError(() => records.forEach(take));
        const last = records.at(-1);
        if (failure === undefined && last !== undefined) readAfter(last.key);
        else done(failure, { isEnabled, pages: hasDefinitions ? pages : [] });
      },
    );
  readAfter('');
}

/** The store record of an item. `after` is the key of the previous record. Throws `CORRUPT`. */
export function toRestoredAccessRecord({ name, bytes }: SavedAccessItem, after: ByteString): StoreRecord {
  const key = accessPrefix + name;
  const value = writeChecksum(Buffer.from(concatBytes([bytes, new Uint8Array(checksumBytes)])));
  if (accessRecord.decode(key, value).kind !== 'token' && key > after) return { key, value };
  throw new KvorumError('CORRUPT', `the backup is corrupt: the access item ${name} is a token or out of order`);
}
