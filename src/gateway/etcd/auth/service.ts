// etcd's Auth service, on the users, roles and tokens of access control.

import { KvorumError } from '../../../base/errors.js';
import { identityUri } from '../../../certificates/identity.js';
import { rootRole, type AccessChange } from '../../../kv/access/model.js';
import { commandLevels } from '../../../kv/format-level.js';
import type { EtcdContext } from '../context.js';
import { etcdErrors } from '../errors.js';
import type { EtcdCall, Handlers } from '../service.js';
import { roleHandlers } from './roles.js';
import { authErrors, changeAuthTable, readAuthState, type AuthTable } from './table.js';
import { rootUser, userHandlers } from './users.js';

/**
 * Only a root user may enable access control, but an etcd client cannot log in before it is on. The call acts
 * as the user `root` instead. That gives no caller a new right: while access control is off, any client can
 * create a token for that user.
 */
const etcdRootPrincipal = { name: identityUri({ cluster: 'etcd', kind: 'user', name: rootUser }) };

/** etcd's clients do not retry a login that is refused, so it waits behind others until its deadline or this. */
const loginWaitMsMax = 120_000;

export function authService(context: EtcdContext): Handlers {
  return {
    ...userHandlers(context),
    ...roleHandlers(context),
    'Auth.AuthEnable': (_request, call) => changeAuthTable(context, call, enableAuthChanges, etcdRootPrincipal),
    'Auth.AuthDisable': (_request, call) =>
      changeAuthTable(context, call, ({ isEnabled }) => (isEnabled ? [{ kind: 'disable' }] : [])),
    'Auth.AuthStatus': async (_request, call) => {
      const { isEnabled, version } = await readAuthState(context, call);
      if (!isEnabled && context.cluster().revision === 0) await context.ensureNonZeroRevision(call);
      return { header: context.buildHeader(), enabled: isEnabled, authRevision: version };
    },
    'Auth.Authenticate': async ({ name, password }, call) => {
      const token = await logIn(context, call, name, password);
      return { header: context.buildHeader(), token };
    },
  };
}

async function logIn(context: EtcdContext, call: EtcdCall, name: string, password: string): Promise<string> {
  const { backend } = context;
  // On "authentication is not enabled", a client with credentials continues without a token. So catch up with
  // the leader before returning that error. A node that has missed an upgrade must catch up too, or the login
  // would not be extended.
  if (backend.isAccessEnabled() !== true || context.cluster().formatLevel < commandLevels.slidingLogin)
    await context.waitForEarlierWrites(call);
  if (backend.isAccessEnabled() === false) throw etcdErrors.authNotEnabled;
  const { timeoutMs } = context.backendCallOptions(call, loginWaitMsMax);
  const { token } = await backend
    .login(name, password, call.address, { isSliding: true, timeoutMs })
    .catch((error: unknown) => {
      throw KvorumError.is(error, 'DENIED') ? etcdErrors.authFailed : error;
    });
  if (context.cluster().revision === 0) {
    call.principal = await backend.authenticate(token, call.address);
    await context.ensureNonZeroRevision(call);
  }
  return token;
}

function enableAuthChanges({ isEnabled, users }: AuthTable): AccessChange[] {
  if (isEnabled) return [];
  const root = users.find(({ name }) => name === rootUser);
  if (root === undefined) throw authErrors.rootUserMissing;
  if (!root.roles.includes(rootRole)) throw authErrors.rootRoleMissing;
  return [{ kind: 'enable' }];
}
