// The calls of etcd's Auth service that manage roles and their permissions. The role `root` is built in: it
// always exists and allows everything.

import { prefixEnd } from '../../../base/bytes.js';
import { rootRole, type Grant, type Role } from '../../../kv/access/model.js';
import type { EtcdContext } from '../context.js';
import type { Message } from '../proto/schema.js';
import type { Handlers } from '../service.js';
import { authErrors, changeAuthTable, readAuthTable, type AuthTable } from './table.js';
import { withoutRole } from './users.js';

type Permission = Message<'Permission'>;
type Range = Pick<Permission, 'key' | 'range_end'>;

const rootPermission: Permission = { permType: 'READWRITE', key: '', range_end: '\0' };

export function roleHandlers(context: EtcdContext): Handlers {
  return {
    'Auth.RoleAdd': ({ name }, call) =>
      changeAuthTable(context, call, ({ roles }) => {
        if (name === '') throw authErrors.roleEmpty;
        if (roles.some((role) => role.name === name)) throw authErrors.roleExists;
        return name === rootRole ? [] : [{ kind: 'putRole', name, grants: [], verbs: [] }];
      }),
    'Auth.RoleDelete': ({ role }, call) =>
      changeAuthTable(context, call, (table) => {
        if (role !== rootRole) return [{ kind: 'removeRole', name: requireRole(table, role).name }];
        if (table.isEnabled) throw authErrors.invalidManagement;
        return rootUsers(table).map((user) => withoutRole(user, rootRole));
      }),
    'Auth.RoleGrantPermission': ({ name, perm }, call) =>
      changeAuthTable(context, call, (table) => {
        if (perm === undefined) throw authErrors.permissionNotGiven;
        const grant = toGrant(perm);
        if (name === rootRole) return [];
        const role = requireRole(table, name);
        return [{ kind: 'putRole', ...role, grants: [...grantsExcept(role, perm), grant] }];
      }),
    'Auth.RoleRevokePermission': (request, call) =>
      changeAuthTable(context, call, (table) => {
        if (request.role === rootRole) throw authErrors.invalidManagement;
        const role = requireRole(table, request.role);
        const grants = grantsExcept(role, request);
        if (grants.length === role.grants.length) throw authErrors.permissionNotGranted;
        return [{ kind: 'putRole', ...role, grants }];
      }),
    'Auth.RoleGet': async ({ role }, call) => {
      const table = await readAuthTable(context, call);
      const perm = role === rootRole ? [rootPermission] : requireRole(table, role).grants.map(toPermission);
      return {
        header: context.buildHeader(),
        perm: perm.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)),
      };
    },
    'Auth.RoleList': async (_request, call) => {
      const table = await readAuthTable(context, call);
      const names = table.roles.map(({ name }) => name);
      return {
        header: context.buildHeader(),
        roles: rootUsers(table).length > 0 ? [...names, rootRole].sort() : names,
      };
    },
  };
}

function requireRole({ roles }: AuthTable, name: string): Role {
  const role = roles.find((one) => one.name === name);
  if (role === undefined) throw authErrors.roleNotFound;
  return role;
}

function rootUsers({ users }: AuthTable): AuthTable['users'] {
  return users.filter(({ roles }) => roles.includes(rootRole));
}

function toGrant({ permType, key, range_end: end }: Permission): Grant {
  const rights = {
    read: permType === 'READ' || permType === 'READWRITE',
    write: permType === 'WRITE' || permType === 'READWRITE',
  };
  if (end === '') return { form: 'key', start: key, end: undefined, ...rights };
  // etcd's clients write "all keys" as the range from `\0`, because a key is never empty.
  if (end === '\0') return { form: 'range', start: key === '\0' ? '' : key, end: undefined, ...rights };
  return { form: 'range', start: key, end, ...rights };
}

function toPermission({ form, start, end, read, write }: Grant): Permission {
  const permType = read && write ? 'READWRITE' : read ? 'READ' : 'WRITE';
  if (form === 'key') return { permType, key: start, range_end: '' };
  return { permType, key: start || '\0', range_end: (form === 'prefix' ? prefixEnd(start) : end) ?? '\0' };
}

/** The role's grants, without those on exactly this range. */
function grantsExcept({ grants }: Role, { key, range_end: end }: Range): Grant[] {
  return grants.filter((grant) => {
    const other = toPermission(grant);
    return other.key !== (key || '\0') || other.range_end !== end;
  });
}
