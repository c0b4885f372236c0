// Retries a commit whose outcome is unknown. This is safe only for a commit with a compare that its own
// success makes false, so that it is applied at most once however often it is sent. This file has no Node
// imports.

import { errorCodes, KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../../client/index.js';
import { backoffMs } from './backoff.js';

/**
 * How long a commit is retried. It is far below the shortest `keepMs`, so that a retry still finds the record
 * that the first attempt wrote.
 */
const retryMsMax = 60_000;

export interface SendResult<Response> {
  readonly response: Response;
  /**
   * An earlier attempt may have been applied. If the compares failed, read the state to learn whether it was.
   */
  readonly wasRetried: boolean;
}

/** Whether the same request may succeed later, whatever its outcome was. */
export function isTransient(error: unknown): boolean {
  if (!KvorumError.is(error)) return false;
  return error.code === 'SESSION_EXPIRED' || error.code === 'RESULT_GONE' || errorCodes[error.code]?.retryable;
}

/**
 * Calls `send` until it has a response. An error with the outcome `none` on the first try is thrown at once.
 * After a minute, or when `signal` aborts, it throws the first error, whose outcome is not `none`.
 */
export async function retryUntilResponse<Response>(
  kv: Pick<Kvorum, 'clock'>,
  send: () => Promise<Response>,
  signal?: AbortSignal,
): Promise<SendResult<Response>> {
  const deadlineMs = kv.clock.nowMs() + retryMsMax;
  let uncertain: KvorumError | undefined;
  for (let failures = 1; ; failures++) {
    try {
      return { response: await send(), wasRetried: uncertain !== undefined };
    } catch (error) {
      if (KvorumError.is(error) && error.outcome !== 'none') uncertain ??= error;
      if (uncertain === undefined) throw error;
      if (!isTransient(error) || kv.clock.nowMs() >= deadlineMs) throw uncertain;
    }
    try {
      await kv.clock.sleep(backoffMs(kv.clock, failures, 20, 1_000), { signal });
    } catch {
      throw uncertain;
    }
    // The process may have been paused for longer than the first attempt's record is kept.
    if (kv.clock.nowMs() >= deadlineMs) throw uncertain;
  }
}
