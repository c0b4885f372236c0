// Declares every method of the etcd API with its messages, and its paths in gRPC and in the JSON gateway.

import type { Message, MessageInit } from './schema.js';

/** `serverStream`: one request and many responses. `bidi`: many of both. */
export type MethodKind = 'unary' | 'serverStream' | 'bidi';

interface Method<Kind extends MethodKind, Stem extends string> {
  readonly kind: Kind;
  readonly request: `${Stem}Request`;
  readonly response: `${Stem}Response`;
  /** Relative to `/v3/`. */
  readonly jsonPaths: readonly string[];
}

function method<Kind extends MethodKind, Stem extends string>(
  kind: Kind,
  stem: Stem,
  ...jsonPaths: string[]
): Method<Kind, Stem> {
  return { kind, request: `${stem}Request`, response: `${stem}Response`, jsonPaths };
}

export const methods = {
  'KV.Range': method('unary', 'Range', 'kv/range'),
  'KV.Put': method('unary', 'Put', 'kv/put'),
  'KV.DeleteRange': method('unary', 'DeleteRange', 'kv/deleterange'),
  'KV.Txn': method('unary', 'Txn', 'kv/txn'),
  'KV.Compact': method('unary', 'Compaction', 'kv/compaction'),
  'Watch.Watch': method('bidi', 'Watch', 'watch'),
  'Lease.LeaseGrant': method('unary', 'LeaseGrant', 'lease/grant'),
  'Lease.LeaseRevoke': method('unary', 'LeaseRevoke', 'lease/revoke', 'kv/lease/revoke'),
  'Lease.LeaseKeepAlive': method('bidi', 'LeaseKeepAlive', 'lease/keepalive'),
  'Lease.LeaseTimeToLive': method('unary', 'LeaseTimeToLive', 'lease/timetolive', 'kv/lease/timetolive'),
  'Lease.LeaseLeases': method('unary', 'LeaseLeases', 'lease/leases', 'kv/lease/leases'),
  'Cluster.MemberAdd': method('unary', 'MemberAdd', 'cluster/member/add'),
  'Cluster.MemberRemove': method('unary', 'MemberRemove', 'cluster/member/remove'),
  'Cluster.MemberUpdate': method('unary', 'MemberUpdate', 'cluster/member/update'),
  'Cluster.MemberList': method('unary', 'MemberList', 'cluster/member/list'),
  'Cluster.MemberPromote': method('unary', 'MemberPromote', 'cluster/member/promote'),
  'Maintenance.Alarm': method('unary', 'Alarm', 'maintenance/alarm'),
  'Maintenance.Status': method('unary', 'Status', 'maintenance/status'),
  'Maintenance.Defragment': method('unary', 'Defragment', 'maintenance/defragment'),
  'Maintenance.Hash': method('unary', 'Hash', 'maintenance/hash'),
  'Maintenance.HashKV': method('unary', 'HashKV', 'maintenance/hashkv'),
  'Maintenance.Snapshot': method('serverStream', 'Snapshot', 'maintenance/snapshot'),
  'Maintenance.MoveLeader': method('unary', 'MoveLeader', 'maintenance/transfer-leadership'),
  'Maintenance.Downgrade': method('unary', 'Downgrade', 'maintenance/downgrade'),
  'Auth.AuthEnable': method('unary', 'AuthEnable', 'auth/enable'),
  'Auth.AuthDisable': method('unary', 'AuthDisable', 'auth/disable'),
  'Auth.AuthStatus': method('unary', 'AuthStatus', 'auth/status'),
  'Auth.Authenticate': method('unary', 'Authenticate', 'auth/authenticate'),
  'Auth.UserAdd': method('unary', 'AuthUserAdd', 'auth/user/add'),
  'Auth.UserGet': method('unary', 'AuthUserGet', 'auth/user/get'),
  'Auth.UserList': method('unary', 'AuthUserList', 'auth/user/list'),
  'Auth.UserDelete': method('unary', 'AuthUserDelete', 'auth/user/delete'),
  'Auth.UserChangePassword': method('unary', 'AuthUserChangePassword', 'auth/user/changepw'),
  'Auth.UserGrantRole': method('unary', 'AuthUserGrantRole', 'auth/user/grant'),
  'Auth.UserRevokeRole': method('unary', 'AuthUserRevokeRole', 'auth/user/revoke'),
  'Auth.RoleAdd': method('unary', 'AuthRoleAdd', 'auth/role/add'),
  'Auth.RoleGet': method('unary', 'AuthRoleGet', 'auth/role/get'),
  'Auth.RoleList': method('unary', 'AuthRoleList', 'auth/role/list'),
  'Auth.RoleDelete': method('unary', 'AuthRoleDelete', 'auth/role/delete'),
  'Auth.RoleGrantPermission': method('unary', 'AuthRoleGrantPermission', 'auth/role/grant'),
  'Auth.RoleRevokePermission': method('unary', 'AuthRoleRevokePermission', 'auth/role/revoke'),
  'Lock.Lock': method('unary', 'Lock', 'lock/lock'),
  'Lock.Unlock': method('unary', 'Unlock', 'lock/unlock'),
  'Election.Campaign': method('unary', 'Campaign', 'election/campaign'),
  'Election.Proclaim': method('unary', 'Proclaim', 'election/proclaim'),
  'Election.Leader': method('unary', 'Leader', 'election/leader'),
  'Election.Observe': method('serverStream', 'Leader', 'election/observe'),
  'Election.Resign': method('unary', 'Resign', 'election/resign'),
  'Health.Check': method('unary', 'HealthCheck'),
  'Health.Watch': method('serverStream', 'HealthCheck'),
} as const;

export type MethodName = keyof typeof methods;
export type RequestOf<Name extends MethodName> = Message<(typeof methods)[Name]['request']>;
export type ResponseOf<Name extends MethodName> = MessageInit<(typeof methods)[Name]['response']>;

export const methodNames = Object.keys(methods) as readonly MethodName[];

/** The protobuf packages of the services that are not in `etcdserverpb`. */
const packages: Readonly<Record<string, string>> = {
  Lock: 'v3lockpb',
  Election: 'v3electionpb',
  Health: 'grpc.health.v1',
};

/** The `:path` of a method, such as `/etcdserverpb.KV/Range`. */
export function grpcPath(name: MethodName): string {
  const [service = '', call = ''] = name.split('.');
  return `/${packages[service] ?? 'etcdserverpb'}.${service}/${call}`;
}
