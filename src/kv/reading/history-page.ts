// Reads and decodes one page of history from the store.
//
// LevelDB's binding spends as much on a buffer for each key as on the value, so the page is first read with inexact
// keys. That suffices because history has no gaps after the compacted revision: each record is either the next of its
// revision or the first of the next revision, and the last bytes of its key show which. The record's checksum covers
// its revision. If anything does not fit, as after revisions were skipped on purpose, the page is read again with
// exact keys, and only that read reports corruption.

import type { ByteString } from '../../base/bytes.js';
import type { Revision } from '../commands.js';
import { catchKvorumError } from '../records/failure.js';
import { historyPageRange, parseHistoryKey, type HistoryPosition, type Version } from '../records/schema.js';
import { decodeVersion } from '../records/version-record.js';
import type { StoreRecord } from '../store.js';
import type { ScanSource } from './scan.js';

/** How the key of a revision's first record ends. */
const firstSubBytes = '\0\0\0\0';

/**
 * Reads versions after `position`, through revision `through`. Only an empty page marks the end. `isBulk` is faster, but each
 * value then keeps its whole page in memory, so it does not suit a caller that collects a few versions from many pages.
 */
export function readHistoryPage(
  store: Pick<ScanSource['store'], 'fetchRange'>,
  position: HistoryPosition,
  through: Revision,
  done: (error: Error | undefined, versions: readonly Version[]) => void,
  isBulk = false,
): void {
  const range = historyPageRange(position, through);
  store.fetchRange({ ...range, inexactKeys: true, isBulk }, (error, inexactRecords) => {
    if (error !== undefined) return done(error, []);
    const consecutive = tryDecodeConsecutive(inexactRecords, position);
    if (consecutive !== undefined) return done(undefined, consecutive);
    store.fetchRange(range, (readError, records) => {
      let versions: Version[] = [];
      const corruption = catchKvorumError(() => {
        versions = records.map(({ key, value }) => {
          const { revision, sub } = parseHistoryKey(key) ?? position;
          return decodeVersion(value, undefined, revision, sub);
        });
      });
      done(readError ?? corruption, versions);
    });
  });
}

/** Returns `undefined` unless the records are intact and follow `after` without a gap. */
function tryDecodeConsecutive(records: readonly StoreRecord[], after: HistoryPosition): Version[] | undefined {
  const versions: Version[] = [];
  catchKvorumError(() => {
    let { revision, sub } = after;
    for (const { key, value } of records) {
      if (key.endsWith(firstSubBytes)) {
        revision++;
        sub = 0;
      } else if (!mayEndWithByte(key, ++sub & 0xff)) {
        return;
      }
      versions.push(decodeVersion(value, undefined, revision, sub));
    }
  });
  return versions.length === records.length ? versions : undefined;
}

function mayEndWithByte(inexactKey: ByteString, byte: number): boolean {
  const last = inexactKey.charCodeAt(inexactKey.length - 1);
  return byte < 0x80 ? last === byte : last >= 0x80;
}
