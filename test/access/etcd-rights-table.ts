// The methods of the etcd API and the rights that they need. Each call touches only keys under `t/`.

import type { MethodName } from '../../src/gateway/etcd/proto/methods.js';
import type { Given } from '../gateway/etcd/harness.js';
import type { Need } from './rights-table.js';

export interface EtcdRow {
  readonly method: MethodName;
  /** Besides being a user. */
  readonly needs: readonly Need[];
  readonly request: Given<MethodName>;
  /** It would break the cluster, so only callers without the rights make it. */
  readonly isDestructive?: true;
}

const row = <Name extends MethodName>(method: Name, needs: readonly Need[], request: Given<Name> = {}): EtcdRow => ({
  method,
  needs,
  request,
});

const key = 't/key';
const range = { key: 't/', range_end: 't0' };
/** It leaves `key`, so that the election `t` has a leader to observe. */
const deleted = { key: 't/x', range_end: 't/y' };
const put = { request_put: { key, value: Buffer.from('1') } };
const both = ['read', 'write'] as const;
const absent = { name: 'absent', role: 'absent', user: 'absent' };
const lease = 999;
const leader = { name: 't', key: 't/leader', rev: 1, lease };

/** `leaderId` is etcd's id of the current leader. */
export function etcdRightsTable(leaderId: bigint): readonly EtcdRow[] {
  return [
    row('KV.Range', ['read'], range),
    row('KV.Range', ['read'], { key, serializable: true }),
    row('KV.Range', ['read'], { ...range, count_only: true }),
    row('KV.RangeStream', ['read'], range),
    row('KV.RangeStream', ['read'], { ...range, count_only: true }),
    row('KV.Put', ['write'], put.request_put),
    row('KV.Put', both, { ...put.request_put, prev_kv: true }),
    row('KV.DeleteRange', ['write'], deleted),
    row('KV.DeleteRange', both, { ...deleted, prev_kv: true }),
    row('KV.Txn', ['write'], { success: [put] }),
    row('KV.Txn', ['read'], { success: [{ request_range: range }] }),
    row('KV.Txn', both, { compare: [{ key, target: 'VERSION', version: 0 }], success: [put] }),
    row('KV.Txn', both, { success: [{ request_range: { key } }], failure: [put] }),
    row('KV.Txn', both, {
      success: [put],
      failure: [{ request_txn: { success: [{ request_range: range }] } }],
    }),
    row('KV.Txn', both, { success: [{ request_delete_range: { ...deleted, prev_kv: true } }] }),
    row('KV.Compact', ['operate'], { revision: 1 }),
    row('Watch.Watch', ['read'], { create_request: range }),
    row('Lease.LeaseGrant', [], { TTL: 5 }),
    row('Lease.LeaseRevoke', [], { ID: BigInt(lease) }),
    row('Lease.LeaseKeepAlive', [], { ID: BigInt(lease) }),
    row('Lease.LeaseTimeToLive', [], { ID: BigInt(lease), keys: true }),
    row('Lease.LeaseLeases', []),
    row('Lock.Lock', both, { name: 't', lease }),
    row('Lock.Unlock', ['write'], { key: 't/lock' }),
    row('Election.Campaign', both, { name: 't', lease }),
    row('Election.Proclaim', both, { leader }),
    row('Election.Resign', both, { leader }),
    row('Election.Leader', ['read'], { name: 't' }),
    row('Election.Observe', ['read'], { name: 't' }),
    row('Cluster.MemberList', []),
    { ...row('Cluster.MemberRemove', ['operate'], { ID: leaderId }), isDestructive: true },
    row('Maintenance.MoveLeader', ['operate'], { targetID: leaderId }),
    row('Maintenance.Status', []),
    row('Maintenance.Alarm', []),
    row('Maintenance.Defragment', []),
    // These read all keys.
    row('Maintenance.Hash', ['root']),
    row('Maintenance.HashKV', ['root']),
    row('Maintenance.Snapshot', ['backup']),
    // These fail for every user: they are not supported, or the member is not a learner.
    row('Cluster.MemberAdd', []),
    row('Cluster.MemberUpdate', []),
    row('Cluster.MemberPromote', [], { ID: leaderId }),
    row('Maintenance.Downgrade', []),
    { ...row('Auth.AuthDisable', ['root']), isDestructive: true },
    row('Auth.AuthEnable', ['root']),
    row('Auth.UserAdd', ['root'], { name: 'admin', options: { no_password: true } }),
    row('Auth.UserList', ['root']),
    row('Auth.RoleAdd', ['root'], { name: 'root' }),
    row('Auth.RoleList', ['root']),
    row('Auth.UserChangePassword', ['root'], { ...absent, password: 'p' }),
    ...(['Get', 'Delete', 'GrantRole', 'RevokeRole'] as const).map((call) => row(`Auth.User${call}`, ['root'], absent)),
    ...(['Get', 'Delete', 'GrantPermission', 'RevokePermission'] as const).map((call) =>
      row(`Auth.Role${call}`, ['root'], absent),
    ),
  ];
}
