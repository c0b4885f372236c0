// The public types of the rate limiter.

import type { CallOptions } from '../../client/index.js';

/** Options of `rateLimiter`. */
export interface RateLimiterOptions {
  /** How many calls one id may make in a window. At least 1. */
  readonly limit: number;
  /** The length of a window, which begins with an id's first call. 100 ms to 366 days. */
  readonly windowMs: number;
}

/** Options of `take`. `timeoutMs` applies to each request. */
export interface TakeOptions extends CallOptions {
  /** How much of the limit this call uses, from 1 to the limit. Default 1. */
  readonly cost?: number;
  /** Replaces the limiter's `limit` for this call, as for a tenant's plan. */
  readonly limit?: number;
}

/** The result of `take`. */
export interface RateDecision {
  /** Whether the call may proceed. Only then has it been counted. */
  readonly allowed: boolean;
  /** What is left of the limit in this window. */
  readonly remaining: number;
  /** 0 for an allowed call, and otherwise the time until the window ends. */
  readonly retryAfterMs: number;
}

/** Limits the calls of each id, across all processes that use the same prefix. */
export interface RateLimiter {
  readonly prefix: string;
  /**
   * Counts a call of `id` if it fits into the current window. A refusal is a result, not an error. Fails as `txn` does,
   * and the call has then been counted at most once.
   *
   * @example
   * ```ts
   * import { rateLimiter } from 'kvorum/kit';
   *
   * const exports = rateLimiter(kv, 'rates/exports/', { limit: 1_000, windowMs: 3_600_000 });
   * const { allowed, remaining } = await exports.take('tenant-7', { cost: 50 });
   * ```
   */
  take(id: string, options?: TakeOptions): Promise<RateDecision>;
  /**
   * Deletes the window of `id`, so that its next call begins a new one.
   *
   * @example
   * ```ts
   * import { rateLimiter } from 'kvorum/kit';
   *
   * await rateLimiter(kv, 'rates/logins/', { limit: 5, windowMs: 900_000 }).reset('ada');
   * ```
   */
  reset(id: string, options?: CallOptions): Promise<void>;
}
