// Waits until a key in some ranges changes. It returns no data: the caller reads the keys again. If history
// was compacted or the cluster was restored, the wait simply ends too. This file has no Node imports.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum, RangeSelection } from '../../client/index.js';

export const singleKeyRange = (key: string): RangeSelection => ({ start: key, end: `${key}\0` });

/**
 * Resolves once a key in `ranges` may have changed after `revision`, or after `timeoutMs`. Fails with ABORTED,
 * and as a watch does. If the client closes, it resolves, and the caller's next read fails.
 */
export async function waitForChange(
  kv: Pick<Kvorum, 'watch' | 'clock'>,
  ranges: readonly RangeSelection[],
  revision: number,
  signal?: AbortSignal,
  timeoutMs?: number,
): Promise<void> {
  const watch = kv.watch({ ranges, startRevision: revision + 1, keysOnly: true, resync: false, signal });
  const cancel = timeoutMs === undefined ? undefined : kv.clock.setTimer(timeoutMs, () => watch.close());
  try {
    // A closing client ends its watches before it refuses reads, so yield to let it finish.
    if ((await watch.next()).done === true) await kv.clock.sleep(1, { signal });
  } catch (error) {
    if (!KvorumError.is(error, 'COMPACTED')) throw error;
  } finally {
    cancel?.();
    watch.close();
  }
}
