// A handler in the short form, such as `(mails) => Promise.all(mails.map(send))`, returns a value by accident. It has
// done its work, so without an `output` schema, a value that cannot be stored does not fail its task.

import { platform } from '../../../client/internal.js';
import { schemalessSerializer } from '../../common/values.js';
import type { QueueContext } from '../queue/settings.js';

const warnedQueues = new WeakSet<QueueContext>();

/** Warns once for each queue, and returns the encoding of no result. */
export function dropResult(queue: QueueContext, error: unknown): Uint8Array {
  const { prefix } = queue.layout;
  if (!warnedQueues.has(queue)) {
    warnedQueues.add(queue);
    const message = error instanceof Error ? error.message : String(error);
    // MessagePack is only the fallback after JSON here, and the user has chosen neither.
    const reason = message.replace('MessagePack cannot hold', 'a result cannot hold');
    platform.warn(
      `a handler of ${prefix} returned a value that cannot be stored, so its task succeeds without a result (${reason}); return nothing, or only plain data`,
    );
  }
  return schemalessSerializer.encode('the result of task', prefix, undefined);
}
