// The limit on a user's logins, and how close the tokens are to their limits.

import { highestUsage, type TableUsage } from './usage.js';
import { accessLimits, isExpired, type Token } from '../access/model.js';

/**
 * How many logins of one kind a user may have while the table holds `tokenCount` tokens. `isFleetKind` is true for sliding
 * logins and, from the format level of `fleetLogins`, for all. This is part of the format.
 */
export function userLoginsMax(isFleetKind: boolean, tokenCount: number): number {
  const mayGrow = isFleetKind && tokenCount < accessLimits.tokensMax / 2;
  return mayGrow ? accessLimits.userFleetLoginsMax : accessLimits.userLoginsMax;
}

export interface TokenUsage {
  readonly usage: TableUsage;
  readonly hasFleetLogins: boolean;
  /** The next expiry of a token. */
  readonly validUntilMs: number;
}

/** Expired tokens do not count, because a new token replaces them. */
export function measureTokenUsage(
  tokensByUser: ReadonlyMap<string, Iterable<Token>>,
  hasFleetLogins: boolean,
  wallMs: number,
): TokenUsage {
  const loginCounts: { user: string; sliding: number; fixed: number }[] = [];
  let validCount = 0;
  let validUntilMs = Infinity;
  for (const [user, tokens] of tokensByUser) {
    const logins = { user, sliding: 0, fixed: 0 };
    for (const token of tokens) {
      if (isExpired(token, wallMs)) continue;
      validCount++;
      if (token.expiresMs !== 0) validUntilMs = Math.min(validUntilMs, token.expiresMs);
      if (token.isLogin) logins[token.isSliding === true ? 'sliding' : 'fixed']++;
    }
    loginCounts.push(logins);
  }
  const usages = loginCounts.flatMap(({ user, sliding, fixed }): TableUsage[] => [
    { used: sliding, limit: userLoginsMax(true, validCount), unit: 'logins', user },
    { used: fixed, limit: userLoginsMax(hasFleetLogins, validCount), unit: 'logins', user },
  ]);
  usages.push({ used: validCount, limit: accessLimits.tokensMax, unit: 'tokens' });
  return { usage: highestUsage(usages), hasFleetLogins, validUntilMs };
}
