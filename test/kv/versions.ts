// Builds valid history records for tests of their readers.

import type { HistoryPosition, Version } from '../../src/kv/records/schema.js';
import { hashRecord } from '../../src/kv/state-hash.js';

const value = Buffer.from('value');

export function creationAt({ revision, sub }: HistoryPosition): Version {
  const key = `key/${sub}`;
  const [hashHigh, hashLow] = hashRecord(key, value, revision, revision, 1, 0);
  const links = { headLinks: [], skipLinks: [], previousRevision: 0, previousSub: 0, previousValueBytes: 0 };
  const fields = { key, value, createRevision: revision, modRevision: revision, sub, version: 1, leaseId: 0 };
  return { ...fields, ...links, deleted: false, valueBytes: value.length, hashHigh, hashLow, historyLength: 1 };
}
