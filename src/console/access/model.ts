// The responses of the routes under `/v1/access`, and what saving an edited table does beyond its diff.

import { pluralize } from '../text/format.js';

export interface Grant {
  readonly read?: boolean;
  readonly write?: boolean;
}

export interface AccessTable {
  readonly version: number;
  readonly users: readonly { name: string; roles: string[]; limits: object; hasPassword: boolean }[];
  readonly roles: readonly { name: string; grants: Grant[]; verbs: string[] }[];
}

export interface Token {
  readonly id: string;
  readonly user: string;
  readonly note: string;
  readonly isLogin: boolean;
  readonly createdMs: number;
  readonly expiresMs?: number;
}

const listedUsersMax = 20;

/** One sentence for each user that `edited` deletes or takes the role root from. `edited` may be any JSON. */
export function describeLosses({ users }: AccessTable, tokens: readonly Token[], edited: unknown): string[] {
  const given = (edited as { users?: unknown } | null)?.users;
  const list = (Array.isArray(given) ? given : []) as ({ name?: unknown; roles?: unknown } | null)[];
  const rolesByName = new Map(list.map((user) => [user?.name, [user?.roles].flat()]));
  const tokenCounts = new Map<string, number>();
  for (const { user } of tokens) tokenCounts.set(user, (tokenCounts.get(user) ?? 0) + 1);
  const losses = users.flatMap(({ name, roles, hasPassword }) => {
    const kept = rolesByName.get(name);
    if (kept !== undefined)
      return roles.includes('root') && !kept.includes('root') ? [`The user ${name} loses the role root.`] : [];
    const tokenCount = tokenCounts.get(name) ?? 0;
    const credentials = [hasPassword && 'password', tokenCount > 0 && pluralize(tokenCount, 'token')].filter(Boolean);
    const rest = ` together with its ${credentials.join(' and ')}, which a renamed user does not keep`;
    return [`The user ${name} is deleted${credentials.length > 0 ? rest : ''}.`];
  });
  if (losses.length <= listedUsersMax) return losses;
  const others = pluralize(losses.length - listedUsersMax, 'more user');
  return [...losses.slice(0, listedUsersMax), `The same happens to ${others}.`];
}
