// The calls of etcd's Auth service that manage users.

import { toBytes, type ByteString } from '../../../base/bytes.js';
import { hashPassword, saltBytes } from '../../../certificates/passwords.js';
import { accessLimits, rootRole, principalToUserName, type AccessChange } from '../../../kv/access/model.js';
import type { EtcdContext } from '../context.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import type { Handlers } from '../service.js';
import { authErrors, changeAuthTable, readAuthTable, type AuthTable } from './table.js';

export const rootUser = 'root';
const queuedHashJobsMax = 16;
const hashedPasswordError = new EtcdError(
  grpcCodes.INVALID_ARGUMENT,
  'kvorum: hashed passwords are not supported; send the password itself',
);
const passwordTooLongError = new EtcdError(
  grpcCodes.INVALID_ARGUMENT,
  `kvorum: a password may have at most ${accessLimits.passwordBytesMax} bytes`,
);

export function userHandlers(context: EtcdContext): Handlers {
  const hasher = new PasswordHasher(context);
  return {
    'Auth.UserAdd': (request, call) =>
      changeAuthTable(context, call, async ({ users }) => {
        const { name } = request;
        if (name === '') throw etcdErrors.userEmpty;
        if (users.some((user) => user.name === name)) throw authErrors.userExists;
        const add = { kind: 'putUser', name, roles: [], limits: {} } as const;
        const passwordHash = request.options?.no_password === true ? undefined : await hasher.hash(request);
        return passwordHash === undefined ? [add] : [add, { kind: 'setPassword', name, passwordHash }];
      }),
    'Auth.UserChangePassword': (request, call) =>
      changeAuthTable(context, call, async (table) => [
        {
          kind: 'setPassword',
          name: requireUser(table, request.name).name,
          passwordHash: await hasher.hash(request),
        },
      ]),
    'Auth.UserDelete': ({ name }, call) =>
      changeAuthTable(context, call, (table) => {
        if (table.isEnabled && name === rootUser) throw authErrors.invalidManagement;
        return [{ kind: 'removeUser', name: requireUser(table, name).name }];
      }),
    'Auth.UserGrantRole': ({ user: name, role }, call) =>
      changeAuthTable(context, call, (table) => {
        const user = requireUser(table, name);
        if (role !== rootRole && !table.roles.some((one) => one.name === role)) throw authErrors.roleNotFound;
        return user.roles.includes(role) ? [] : [withRoles(user, [...user.roles, role].sort())];
      }),
    'Auth.UserRevokeRole': ({ name, role }, call) =>
      changeAuthTable(context, call, (table) => {
        if (table.isEnabled && name === rootUser && role === rootRole) throw authErrors.invalidManagement;
        const user = requireUser(table, name);
        if (!user.roles.includes(role)) throw authErrors.roleNotGranted;
        return [withoutRole(user, role)];
      }),
    'Auth.UserGet': async ({ name }, call) => {
      // As in etcd, every user may read its own roles.
      const isSelf = name === principalToUserName(call.principal.name);
      const self = isSelf
        ? await context.backend.query({ kind: 'whoami' }, context.backendCallOptions(call))
        : undefined;
      const { roles } = self?.exists === true ? self : requireUser(await readAuthTable(context, call), name);
      return { header: context.buildHeader(), roles };
    },
    'Auth.UserList': async (_request, call) => {
      const { users } = await readAuthTable(context, call);
      return { header: context.buildHeader(), users: users.map(({ name }) => name) };
    },
  };
}

type User = AuthTable['users'][number];

function requireUser({ users }: AuthTable, name: string): User {
  const user = users.find((one) => one.name === name);
  if (user === undefined) throw authErrors.userNotFound;
  return user;
}

function withRoles({ name, limits }: User, roles: readonly string[]): AccessChange {
  return { kind: 'putUser', name, roles, limits };
}

export function withoutRole(user: User, role: string): AccessChange {
  return withRoles(
    user,
    user.roles.filter((one) => one !== role),
  );
}

/** Hashes one password at a time, because the log's syncs use the same thread pool. */
class PasswordHasher {
  private readonly context: EtcdContext;
  private lastHashJob: Promise<unknown> = Promise.resolve();
  private waitingCount = 0;

  constructor(context: EtcdContext) {
    this.context = context;
  }

  /** Resolves with `undefined` for an empty password, with which no login is possible. */
  async hash(request: { readonly password: string; readonly hashedPassword: string }): Promise<ByteString | undefined> {
    const password = toBytes(request.password);
    if (request.hashedPassword !== '') throw hashedPasswordError;
    if (password.length > accessLimits.passwordBytesMax) throw passwordTooLongError;
    if (password.length === 0) return undefined;
    if (this.waitingCount >= queuedHashJobsMax) throw etcdErrors.tooManyRequests;
    this.waitingCount++;
    const hashing = this.lastHashJob.then(() =>
      hashPassword(password, this.context.backend.env.entropy.bytes(saltBytes)),
    );
    this.lastHashJob = hashing.catch(() => undefined).then(() => this.waitingCount--);
    return hashing;
  }
}
