// Loads all tables from the store at startup, page by page.

import type { ByteString } from '../../base/bytes.js';
import type { DoneCallback } from '../../base/env.js';
import { catchKvorumError } from '../records/failure.js';
import { prefixRange } from '../records/schema.js';
import type { OrderedStore } from '../store.js';
import type { Tables } from './index.js';

const pageRecordsMax = 256;

/** The tables must be empty. `done` gets CORRUPT or a store error. */
export function loadTables(store: OrderedStore, tables: Tables, done: DoneCallback): void {
  loadFrom(store, tables, 0, '', done);
}

/** `position` is the index of the table, and `after` the last store key read from it. */
function loadFrom(store: OrderedStore, tables: Tables, position: number, after: ByteString, done: DoneCallback): void {
  const kind = tables.kinds[position];
  const table = tables.allTables[position];
  if (kind === undefined || table === undefined) return done(undefined);
  store.fetchRange(prefixRange(kind.recordKind.keyOrPrefix, after, pageRecordsMax), (error, records) => {
    if (error !== undefined) return done(error);
    const failure = catchKvorumError(() => {
      for (const { key, value } of records) table.loadRecord(key, value);
    });
    if (failure !== undefined) return done(failure);
    const last = records.at(-1);
    if (last === undefined || records.length < pageRecordsMax) loadFrom(store, tables, position + 1, '', done);
    else loadFrom(store, tables, position, last.key, done);
  });
}
