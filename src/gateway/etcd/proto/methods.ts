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

function defineMethod<Kind extends MethodKind, Stem extends string>(
  kind: Kind,
  stem: Stem,
  ...jsonPaths: string[]
): Method<Kind, Stem> {
  return { kind, request: `${stem}Request`, response: `${stem}Response`, jsonPaths };
}

export const methods = {
  'KV.Range': defineMethod('unary', 'Range', 'kv/range'),
  'KV.RangeStream': { ...defineMethod('serverStream', 'RangeStream'), request: 'RangeRequest' },
  'KV.Put': defineMethod('unary', 'Put', 'kv/put'),
  'KV.DeleteRange': defineMethod('unary', 'DeleteRange', 'kv/deleterange'),
  'KV.Txn': defineMethod('unary', 'Txn', 'kv/txn'),
  'KV.Compact': defineMethod('unary', 'Compaction', 'kv/compaction'),
  'Watch.Watch': defineMethod('bidi', 'Watch', 'watch'),
  'Lease.LeaseGrant': defineMethod('unary', 'LeaseGrant', 'lease/grant'),
  'Lease.LeaseRevoke': defineMethod('unary', 'LeaseRevoke', 'lease/revoke', 'kv/lease/revoke'),
  'Lease.LeaseKeepAlive': defineMethod('bidi', 'LeaseKeepAlive', 'lease/keepalive'),
  'Lease.LeaseTimeToLive': defineMethod('unary', 'LeaseTimeToLive', 'lease/timetolive', 'kv/lease/timetolive'),
  'Lease.LeaseLeases': defineMethod('unary', 'LeaseLeases', 'lease/leases', 'kv/lease/leases'),
  'Cluster.MemberAdd': defineMethod('unary', 'MemberAdd', 'cluster/member/add'),
  'Cluster.MemberRemove': defineMethod('unary', 'MemberRemove', 'cluster/member/remove'),
  'Cluster.MemberUpdate': defineMethod('unary', 'MemberUpdate', 'cluster/member/update'),
  'Cluster.MemberList': defineMethod('unary', 'MemberList', 'cluster/member/list'),
  'Cluster.MemberPromote': defineMethod('unary', 'MemberPromote', 'cluster/member/promote'),
  'Maintenance.Alarm': defineMethod('unary', 'Alarm', 'maintenance/alarm'),
  'Maintenance.Status': defineMethod('unary', 'Status', 'maintenance/status'),
  'Maintenance.Defragment': defineMethod('unary', 'Defragment', 'maintenance/defragment'),
  'Maintenance.Hash': defineMethod('unary', 'Hash', 'maintenance/hash'),
  'Maintenance.HashKV': defineMethod('unary', 'HashKV', 'maintenance/hashkv'),
  'Maintenance.Snapshot': defineMethod('serverStream', 'Snapshot', 'maintenance/snapshot'),
  'Maintenance.MoveLeader': defineMethod('unary', 'MoveLeader', 'maintenance/transfer-leadership'),
  'Maintenance.Downgrade': defineMethod('unary', 'Downgrade', 'maintenance/downgrade'),
  'Auth.AuthEnable': defineMethod('unary', 'AuthEnable', 'auth/enable'),
  'Auth.AuthDisable': defineMethod('unary', 'AuthDisable', 'auth/disable'),
  'Auth.AuthStatus': defineMethod('unary', 'AuthStatus', 'auth/status'),
  'Auth.Authenticate': defineMethod('unary', 'Authenticate', 'auth/authenticate'),
  'Auth.UserAdd': defineMethod('unary', 'AuthUserAdd', 'auth/user/add'),
  'Auth.UserGet': defineMethod('unary', 'AuthUserGet', 'auth/user/get'),
  'Auth.UserList': defineMethod('unary', 'AuthUserList', 'auth/user/list'),
  'Auth.UserDelete': defineMethod('unary', 'AuthUserDelete', 'auth/user/delete'),
  'Auth.UserChangePassword': defineMethod('unary', 'AuthUserChangePassword', 'auth/user/changepw'),
  'Auth.UserGrantRole': defineMethod('unary', 'AuthUserGrantRole', 'auth/user/grant'),
  'Auth.UserRevokeRole': defineMethod('unary', 'AuthUserRevokeRole', 'auth/user/revoke'),
  'Auth.RoleAdd': defineMethod('unary', 'AuthRoleAdd', 'auth/role/add'),
  'Auth.RoleGet': defineMethod('unary', 'AuthRoleGet', 'auth/role/get'),
  'Auth.RoleList': defineMethod('unary', 'AuthRoleList', 'auth/role/list'),
  'Auth.RoleDelete': defineMethod('unary', 'AuthRoleDelete', 'auth/role/delete'),
  'Auth.RoleGrantPermission': defineMethod('unary', 'AuthRoleGrantPermission', 'auth/role/grant'),
  'Auth.RoleRevokePermission': defineMethod('unary', 'AuthRoleRevokePermission', 'auth/role/revoke'),
  'Lock.Lock': defineMethod('unary', 'Lock', 'lock/lock'),
  'Lock.Unlock': defineMethod('unary', 'Unlock', 'lock/unlock'),
  'Election.Campaign': defineMethod('unary', 'Campaign', 'election/campaign'),
  'Election.Proclaim': defineMethod('unary', 'Proclaim', 'election/proclaim'),
  'Election.Leader': defineMethod('unary', 'Leader', 'election/leader'),
  'Election.Observe': defineMethod('serverStream', 'Leader', 'election/observe'),
  'Election.Resign': defineMethod('unary', 'Resign', 'election/resign'),
  'Health.Check': defineMethod('unary', 'HealthCheck'),
  'Health.Watch': defineMethod('serverStream', 'HealthCheck'),
} as const;

export type MethodName = keyof typeof methods;
export type MethodRequest<Name extends MethodName> = Message<(typeof methods)[Name]['request']>;
export type MethodResponse<Name extends MethodName> = MessageInit<(typeof methods)[Name]['response']>;

export const methodNames = Object.keys(methods) as readonly MethodName[];

/** The protobuf packages of the services that are not in `etcdserverpb`. */
const packageByService: Readonly<Record<string, string>> = {
  Lock: 'v3lockpb',
  Election: 'v3electionpb',
  Health: 'grpc.health.v1',
};

/** The `:path` of a method, such as `/etcdserverpb.KV/Range`. */
export function grpcPath(name: MethodName): string {
  const [service = '', call = ''] = name.split('.');
  return `/${packageByService[service] ?? 'etcdserverpb'}.${service}/${call}`;
}
