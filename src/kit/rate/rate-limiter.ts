// The entry point of the rate limiter. It validates arguments and delegates.

import type { Kvorum } from '../../client/index.js';
import { checkArgumentCount, rejectExtraArguments } from '../../client/internal.js';
import { checkClient, checkInteger, checkName, checkOptions, checkPrefix } from '../common/arguments.js';
import type { RateLimiter, RateLimiterOptions } from './types.js';
import { RateWindows } from './windows.js';

const windowMsMin = 100;
const windowMsMax = 366 * 86_400_000;

/**
 * Opens the rate limiter whose windows are stored below `prefix`. Sends no request. It needs format level 14.
 *
 * @example
 * ```ts
 * import { rateLimiter } from 'kvorum/kit';
 *
 * const requests = rateLimiter(kv, 'rates/api/', { limit: 100, windowMs: 60_000 });
 * const { allowed, retryAfterMs } = await requests.take('tenant-7');
 * if (!allowed) console.log(`retry in ${retryAfterMs} ms`);
 * ```
 */
export function rateLimiter(kv: Kvorum, prefix: string, options: RateLimiterOptions): RateLimiter {
  // eslint-disable-next-line prefer-rest-params
  checkArgumentCount('rateLimiter', 3, arguments, true);
  checkClient(kv, 'rateLimiter');
  checkPrefix(prefix);
  const given = checkOptions(options, 'rateLimiter', ['limit', 'windowMs']);
  const defaultLimit = checkLimit(given.limit);
  const windows = new RateWindows(kv, prefix, checkInteger(given.windowMs, 'windowMs', windowMsMin, windowMsMax));
  const narrowing = { cost: 'count as 1', limit: `be limited to ${defaultLimit}` };
  const methods: RateLimiter = {
    prefix,
    async take(id, takeOptions = {}) {
      const names = ['cost', 'limit', 'timeoutMs', 'signal'] as const;
      const { cost = 1, limit = defaultLimit, ...call } = checkOptions(takeOptions, 'take', names, narrowing);
      checkInteger(cost, 'cost', 1, checkLimit(limit));
      return windows.take({ id: checkName(id, 'id'), cost, limit }, call);
    },
    async reset(id, resetOptions = {}) {
      await windows.reset(checkName(id, 'id'), checkOptions(resetOptions, 'reset', ['timeoutMs', 'signal']));
    },
  };
  rejectExtraArguments(methods, { take: 2, reset: 2 });
  return methods;
}

function checkLimit(limit: unknown): number {
  return checkInteger(limit, 'limit', 1, Number.MAX_SAFE_INTEGER);
}
