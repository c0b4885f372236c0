// Refuses an access change after which no root user could sign in. The leader decides this, because the log does not
// record how the sender has authenticated. Every change that takes a root user's credential away increments the access
// revision, so a change that was checked against an older table is checked again.

import { KvorumError } from '../../base/errors.js';
import { isExpired, principalToUserName, rootRole, type AccessChange, type AccessView } from '../../kv/access/model.js';
import type { ChangeAccessOperation } from '../../kv/commands.js';
import type { Principal } from './caller.js';

const lockoutMessage =
  'the change would leave no root user with a password or an unexpired token; nothing was changed. Give a root user one first, or send the change as a root user with a certificate or a JWT. The client and the HTTP API also take the option force';

/** Returns `INVALID_ARGUMENT` if the change must be refused. */
export function checkLockout(
  table: AccessView,
  { changes, force }: ChangeAccessOperation,
  sender: Principal,
  wallMs: number,
): KvorumError | undefined {
  if (force === true || !changes.some(mayLockOut)) return undefined;
  const { isEnabled, roots, usersWithCredentials } = forecast(table, changes, wallMs);
  // The state machine rejects a table without a root user, and that cannot be forced.
  if (!isEnabled || roots.size === 0 || !roots.isDisjointFrom(usersWithCredentials)) return undefined;
  const usesStoredToken = sender.tokenId !== undefined && sender.jwt === undefined;
  if (!usesStoredToken && roots.has(principalToUserName(sender.name) ?? '')) return undefined;
  return new KvorumError('INVALID_ARGUMENT', lockoutMessage);
}

function mayLockOut(change: AccessChange): boolean {
  if (change.kind === 'putUser') return !change.roles.includes(rootRole);
  if (change.kind === 'setPassword') return change.passwordHash === undefined;
  return change.kind === 'removeUser' || change.kind === 'revokeToken';
}

interface Forecast {
  readonly isEnabled: boolean;
  readonly roots: ReadonlySet<string>;
  readonly usersWithCredentials: ReadonlySet<string>;
}

/** Logins do not count, because they end with their user's password. */
function forecast({ state, users, tokens }: AccessView, changes: readonly AccessChange[], wallMs: number): Forecast {
  let { isEnabled } = state;
  const roots = new Set<string>();
  /** By user: the ids of its tokens, and `password`. */
  const credentials = new Map<string, Set<string>>();
  const usersByToken = new Map<string, string>();
  const credentialsOf = (user: string): Set<string> => credentials.getOrInsertComputed(user, () => new Set());
  const apply = (change: AccessChange): void => {
    if (change.kind === 'enable' || change.kind === 'disable') isEnabled = change.kind === 'enable';
    if (change.kind === 'putUser') roots[change.roles.includes(rootRole) ? 'add' : 'delete'](change.name);
    if (change.kind === 'setPassword') credentialsOf(change.name)[change.passwordHash ? 'add' : 'delete']('password');
    if (change.kind === 'createToken' && !change.token.isLogin && !isExpired(change.token, wallMs))
      credentialsOf(change.token.user).add(change.token.id);
    if (change.kind === 'createToken') usersByToken.set(change.token.id, change.token.user);
    if (change.kind === 'revokeToken') credentials.get(usersByToken.get(change.id) ?? '')?.delete(change.id);
    if (change.kind !== 'removeUser') return;
    roots.delete(change.name);
    credentials.delete(change.name);
  };
  for (const user of users.values()) {
    apply({ kind: 'putUser', ...user });
    apply({ kind: 'setPassword', ...user });
  }
  for (const token of tokens.values()) apply({ kind: 'createToken', token });
  changes.forEach(apply);
  const usersWithCredentials = new Set(credentials.keys().filter((user) => credentialsOf(user).size > 0));
  return { isEnabled, roots, usersWithCredentials };
}
