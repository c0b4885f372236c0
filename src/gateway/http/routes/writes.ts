// What the routes that write have in common.

import { defined } from '../../../base/assert.js';
import type { WriteOptions } from '../../../client/options.js';
import type { Guard } from '../../../kv/commands.js';
import type { Call } from '../../backend.js';
import { textOf } from '../reply.js';

export const idempotencyErrors = {
  422: { description: 'The Idempotency-Key was used for a different request.' },
};

/** The options for the same write through the client library. The guard's key must be UTF-8. */
export function clientOptionsOf({ timeoutMs }: Call, guard: Guard | undefined): WriteOptions {
  if (guard === undefined) return { timeoutMs };
  return {
    timeoutMs,
    guard: { key: defined(textOf(guard.key), "a guard's key"), token: guard.createRevision },
  };
}
