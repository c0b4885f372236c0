// The table of operations and the rights that they need. Each call touches only keys under `t/`.

import type { AccessRoleDefinition, AccessVerb, Kvorum, Step, KvorumClient } from '../../src/client/index.js';
import { leaseTimes } from '../../src/client/leases/lease-times.js';
import { formatLevels } from '../../src/kv/format-level.js';

export type Need = 'read' | 'write' | AccessVerb | 'root';

export interface Row {
  readonly name: string;
  /** Besides being a user. */
  readonly needs: readonly Need[];
  readonly call: (kv: Kvorum) => PromiseLike<unknown>;
}

/** Each user lacks exactly one thing. All may read and write the neighbors of `t/`. */
export const tableUsers: Readonly<Record<string, readonly Need[]>> = {
  noRead: ['write', 'backup', 'operate'],
  noWrite: ['read', 'backup', 'operate'],
  noBackup: ['read', 'write', 'operate'],
  noOperate: ['read', 'write', 'backup'],
};

export function roleOf(has: readonly Need[]): Omit<AccessRoleDefinition, 'name'> {
  const both = { read: true, write: true };
  return {
    grants: [
      { prefix: 't/', read: has.includes('read'), write: has.includes('write') },
      { start: 'l', end: 't/', ...both },
      { start: 't0', ...both },
    ],
    verbs: has.filter((need) => need === 'backup' || need === 'operate'),
  };
}

const key = 't/key';
const prefix = 't/';
const put = { put: key, value: '1' };
const row = (name: string, needs: readonly Need[], call: Row['call']): Row => ({ name, needs, call });
const step = (name: string, needs: readonly Need[], one: Step): Row =>
  row(name, needs, (kv) => kv.txn({ success: [one] }));

export const rightsTable: readonly Row[] = [
  row('get', ['read'], (kv) => kv.get(key)),
  row('serializable get', ['read'], (kv) => kv.get(key, { consistency: 'serializable', readFrom: 'nearest' })),
  row('getMany', ['read'], (kv) => kv.getMany([key])),
  row('range', ['read'], (kv) => kv.range({ prefix }).all()),
  row('count', ['read'], (kv) => kv.count({ prefix })),
  row('history', ['read'], (kv) => kv.history(key)),
  row('diff', ['read'], async (kv) => kv.diff((await kv.getWithRevision('\0')).revision, undefined, { prefix })),
  row('watch', ['read'], async (kv) => {
    await using watch = kv.watch({ prefix });
    await watch.started;
  }),
  row('put', ['write'], (kv) => kv.put(key, '1')),
  row('getTtl', ['read'], (kv) => kv.getTtl(key)),
  row('time left of a lease', ['read'], (kv) =>
    (kv as KvorumClient)[leaseTimes]().readTtlLeases([{ leaseId: 1, key }], {}),
  ),
  row('setTtl', ['read', 'write'], (kv) => kv.setTtl(key, null)),
  row('delete', ['write'], (kv) => kv.delete(key)),
  row('delete of a range', ['write'], (kv) => kv.delete({ prefix })),
  row('put with a condition', ['read', 'write'], (kv) => kv.put(key, '1', { ifRevision: 1 })),
  row('delete with a condition', ['read', 'write'], (kv) => kv.delete(key, { ifRevision: 1 })),
  row('put with a guard', ['read', 'write'], (kv) => kv.put(key, '1', { guard: { key, token: 1 } })),
  row('increment', ['read', 'write'], (kv) => kv.increment(key)),
  step('append', ['read', 'write'], { append: key, value: '' }),
  step('put step', ['write'], put),
  step('sequential put', ['write'], { putStamped: prefix, value: '1' }),
  step('put that returns the previous entry', ['read', 'write'], { ...put, previous: true }),
  step('nested get', ['read', 'write'], { transaction: { success: [put], failure: [{ get: key }] } }),
  row('range step', ['read', 'write'], (kv) => kv.txn({ success: [put, { range: { prefix } }] })),
  row('compare', ['read', 'write'], (kv) => kv.txn({ compare: [{ key, exists: true }], success: [put] })),
  row('write in the branch not taken', ['read', 'write'], (kv) => kv.txn({ success: [{ get: key }], failure: [put] })),
  row('lock', ['read', 'write'], (kv) => kv.withLock('t', () => undefined)),
  row('grantLease', [], (kv) => kv.grantLease({ ttlMs: 1_000 })),
  row('leases', [], (kv) => kv.leases()),
  row('members', [], (kv) => kv.members.list()),
  row('revisionAt', [], (kv) => kv.revisionAt(0)),
  row('whoami', [], (kv) => kv.access.whoami()),
  row('explain for the caller', [], (kv) => kv.access.explain({ right: 'backup' })),
  row('backup', ['backup'], async (kv) => {
    for await (const chunk of await kv.backup({ currentOnly: true })) void chunk;
  }),
  row('compact', ['operate'], (kv) => kv.compact(1)),
  row('raiseRevision', ['operate'], (kv) => kv.raiseRevision(1)),
  row('raiseFormat', ['operate'], (kv) => kv.raiseFormat(formatLevels.max)),
  row('change of a member', ['operate'], async (kv) => {
    const members = await kv.members.list();
    await kv.members.transfer(members.find(({ isLeader }) => isLeader)?.id ?? '');
  }),
  row('change of access', ['root'], (kv) => kv.access.putUser({ name: 'new' })),
  row('list of users', ['root'], (kv) => kv.access.users()),
  row('explain for another user', ['root'], (kv) => kv.access.explain({ user: 'admin', right: 'backup' })),
];
