// Applies the initial access of a cluster that starts closed to the access table of a backup.

import { assert } from '../../base/assert.js';
import { Hash64 } from '../../base/hash.js';
import type { AccessChange } from '../access/model.js';
import { initializeAccess } from '../operations/access/initialize.js';
import { accessRecord, itemStoreKey, type AccessItem } from '../records/access-record.js';
import type { StoreRecord } from '../store.js';
import { AccessTable } from '../tables/access.js';

/** All records of the resulting table. An empty table must accept `changes`. */
export function withInitialAccess(saved: readonly StoreRecord[], changes: readonly AccessChange[]): StoreRecord[] {
  const table = new AccessTable();
  for (const { key, value } of saved) table.loadRecord(key, value);
  const rejection = initializeAccess(table, changes, new Hash64(0, 0));
  assert(rejection === undefined, () => `the initial access of the restore was rejected: ${rejection}`);
  const items: AccessItem[] = [
    { kind: 'state', state: table.state },
    ...[...table.roles.values()].map((role) => ({ kind: 'role', role }) as const),
    ...[...table.users.values()].map((user) => ({ kind: 'user', user }) as const),
    ...[...table.tokens.values()].map((token) => ({ kind: 'token', token }) as const),
  ];
  return items.map((item) => ({ key: itemStoreKey(item), value: accessRecord.encode(item) }));
}
