// The command that adds a login token after the leader has verified a password. It names the hash that was
// checked, so a login that races with a password change fails.

import type { LoginCommand } from '../../commands.js';
import type { LeaderCommandRule } from '../rule.js';
import { AccessEdit } from './edit.js';

export const login: LeaderCommandRule<LoginCommand> = {
  apply({ txn, tables: { access }, formatSupport }, { effectsHash, wallTimeMs, formatLevel }, { token, passwordHash }) {
    if (access.users.get(token.user)?.passwordHash !== passwordHash) return txn.buildResult('DENIED', 0);
    const edit = new AccessEdit(access, token.user, wallTimeMs);
    const hasFleetLogins = formatSupport.commandLevels.fleetLogins <= formatLevel;
    if ((edit.addToken(token, hasFleetLogins) ?? edit.finish(effectsHash)) === undefined)
      return txn.buildResult('OK', 0);
    access.rollBack();
    return txn.buildResult('TOO_LARGE', 0);
  },
};
