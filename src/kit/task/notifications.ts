// Wakes the readers of a task queue when its keys change. They read the keys themselves, so a gap in history
// needs no replay.

import { KvorumError } from '../../base/errors.js';
import type { Kvorum, WatchEvent } from '../../client/index.js';

export interface WatchKeysOptions {
  readonly prefixes: readonly string[];
  readonly filter?: 'puts' | 'deletes';
  /** Called once the watch has started, and after every gap: any key may have changed before. */
  readonly onStart: () => void;
  readonly onEvent: (event: WatchEvent) => void;
}

/** Runs until `signal` aborts. Fails as a watch does, and with CLOSED when the client is closed. */
export async function watchKeys(kv: Kvorum, wanted: WatchKeysOptions, signal: AbortSignal): Promise<void> {
  const ranges = wanted.prefixes.map((prefix) => ({ prefix }));
  try {
    for (let hasGap = true; hasGap;) {
      hasGap = false;
      const watch = kv.watch({ ranges, filter: wanted.filter, keysOnly: true, signal });
      await watch.started;
      wanted.onStart();
      for await (const { kind, events } of watch) {
        // A resync would list the whole queue, so a new watch is cheaper.
        hasGap = kind === 'resync';
        if (hasGap) break;
        for (const event of events) wanted.onEvent(event);
      }
    }
    throw new KvorumError('CLOSED', 'the client was closed');
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
