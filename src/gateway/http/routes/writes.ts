// Parameters and responses shared by the HTTP routes that write.

import { assertDefined } from '../../../base/assert.js';
import type { WriteOptions } from '../../../client/index.js';
import type { Guard } from '../../../kv/commands.js';
import { disconnectSignal } from '../parse-queue.js';
import { decodeUtf8 } from '../reply.js';
import type { RouteContext } from '../route.js';

export const idempotencyErrors = {
  422: { description: 'The Idempotency-Key was used for a different request.' },
};

/** The options for the same write through the client library. The guard's key must be UTF-8. */
export function toClientOptions(
  { callOptions, request, bodyBytes }: RouteContext,
  guard: Guard | undefined,
): WriteOptions {
  const options = { timeoutMs: callOptions.timeoutMs, signal: disconnectSignal(request, bodyBytes) };
  if (guard === undefined) return options;
  return {
    ...options,
    guard: { key: assertDefined(decodeUtf8(guard.key), "a guard's key"), token: guard.createRevision },
  };
}
