// Reads and changes the access table for etcd's Auth service. Each change is a compare-and-set on the table's
// version, so what a call has checked still holds when the change is applied.

import type { AccessChange } from '../../../kv/access/model.js';
import type { AccessPage } from '../../../wire/clients/responses.js';
import { checkAccessChange } from '../../../kv/access/validation.js';
import type { Principal } from '../../backend.js';
import { gatewayPrincipal } from '../../context.js';
import type { EtcdContext, Header } from '../context.js';
import { serverError } from '../errors.js';
import type { EtcdCall } from '../service.js';

export type AuthTable = Pick<AccessPage, 'version' | 'isEnabled' | 'users' | 'roles'>;

const lastPossibleName = 'z'.repeat(64);

export const authErrors = {
  userExists: serverError('FAILED_PRECONDITION', 'user name already exists'),
  userNotFound: serverError('FAILED_PRECONDITION', 'user name not found'),
  roleExists: serverError('FAILED_PRECONDITION', 'role name already exists'),
  roleNotFound: serverError('FAILED_PRECONDITION', 'role name not found'),
  roleEmpty: serverError('INVALID_ARGUMENT', 'role name is empty'),
  roleNotGranted: serverError('FAILED_PRECONDITION', 'role is not granted to the user'),
  permissionNotGiven: serverError('INVALID_ARGUMENT', 'permission not given'),
  permissionNotGranted: serverError('FAILED_PRECONDITION', 'permission is not granted to the role'),
  rootUserMissing: serverError('FAILED_PRECONDITION', 'root user does not exist'),
  rootRoleMissing: serverError('FAILED_PRECONDITION', 'root user does not have root role'),
  invalidManagement: serverError('INVALID_ARGUMENT', 'invalid auth management'),
} as const;

/** Whether access control is on, and the table's version. Any caller may know these, so no user is read. */
export function readAuthState(context: EtcdContext, call: EtcdCall): Promise<Pick<AuthTable, 'version' | 'isEnabled'>> {
  const query = { kind: 'listAccess', section: 'users', after: lastPossibleName, user: undefined } as const;
  return context.backend.query(query, { ...context.backendCallOptions(call), principal: gatewayPrincipal });
}

/** All users and roles of one version, each in order of name. With access control on, only root may read them. */
export async function readAuthTable(context: EtcdContext, call: EtcdCall): Promise<AuthTable> {
  for (;;) {
    const pages: Omit<AccessPage, 'requestId'>[] = [];
    for (const section of ['users', 'roles'] as const) {
      for (let after: string | undefined, more = true; more;) {
        const page = await context.backend.query(
          { kind: 'listAccess', section, after, user: undefined },
          context.backendCallOptions(call),
        );
        pages.push(page);
        [after, more] = [page[section].at(-1)?.name, page.more];
      }
    }
    const { version = 0, isEnabled = false } = pages[0] ?? {};
    if (pages.some((page) => page.version !== version)) continue;
    return {
      version,
      isEnabled,
      users: pages.flatMap(({ users }) => users),
      roles: pages.flatMap(({ roles }) => roles),
    };
  }
}

/** Applies the changes that `decide` derives from the table, and derives them again if the table has changed. */
export async function changeAuthTable(
  context: EtcdContext,
  call: EtcdCall,
  decide: (table: AuthTable) => readonly AccessChange[] | Promise<readonly AccessChange[]>,
  principal: Principal = call.principal,
): Promise<{ readonly header: Header }> {
  for (;;) {
    const table = await readAuthTable(context, call);
    const changes = await decide(table);
    if (changes.length === 0) return { header: context.buildHeader() };
    changes.forEach(checkAccessChange);
    const operation = { kind: 'changeAccess', changes, ifVersion: table.version } as const;
    const step = { ...context.backendCallOptions(call), principal };
    const { code, revision } = await context.backend.execute({ kind: 'write', operation }, step);
    if (code === 'CONFLICT') continue;
    // Wait until this node has applied the change, so that the client's next call here sees the new rules.
    // The change stands even if the wait fails.
    await context.backend.readIndex(step).catch(() => undefined);
    return { header: context.buildHeader(revision) };
  }
}
