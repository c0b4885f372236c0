// The watches of a task queue. A gap in history needs no replay, because the keys are then read again.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Kvorum, RangeSelection, WatchEvent } from '../../../client/index.js';
import { omitUndefined } from '../../../client/internal.js';

export interface WatchKeysOptions {
  /** A string stands for the keys with that prefix. */
  readonly prefixes: readonly (string | RangeSelection)[];
  readonly filter?: 'puts' | 'deletes';
  readonly hasValues?: boolean;
  /** Called once the watch has started, and after every gap: any key may have changed before. */
  readonly onStart: () => void;
  readonly onEvent: (event: WatchEvent) => void;
}

/** Runs until `signal` aborts. Fails as a watch does, and with CLOSED when the client is closed. */
export async function watchKeys(kv: Kvorum, wanted: WatchKeysOptions, signal: AbortSignal): Promise<void> {
  const ranges = wanted.prefixes.map((prefix) => (typeof prefix === 'string' ? { prefix } : prefix));
  try {
    for (let hasGap = true; hasGap;) {
      hasGap = false;
      const watch = kv.watch(
        omitUndefined({ ranges, filter: wanted.filter, keysOnly: wanted.hasValues !== true, signal }),
      );
      await watch.started;
      signal.throwIfAborted();
      wanted.onStart();
      for await (const { kind, events } of watch) {
        signal.throwIfAborted();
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

export interface MirrorKeysOptions {
  readonly ranges: readonly RangeSelection[];
  readonly keysOnly: boolean;
  /** Receives all changes of one revision or, if `isSnapshot`, all keys. The first call is a snapshot. */
  readonly onChanges: (changes: readonly KeyChange[], isSnapshot: boolean, revision: number) => void;
}

export interface KeyChange {
  readonly keyText: string;
  /** `undefined` if the key was deleted. */
  readonly entry: Entry | undefined;
}

/** Lets the caller keep a copy of a few keys, which always shows one revision. It ends like `watchKeys`. */
export async function mirrorKeys(kv: Kvorum, wanted: MirrorKeysOptions, signal: AbortSignal): Promise<void> {
  const { ranges, keysOnly, onChanges } = wanted;
  let changes: readonly KeyChange[] = [];
  try {
    for await (const { kind, events, isFirst, more, revision } of kv.watch({
      ranges,
      keysOnly,
      current: true,
      signal,
    })) {
      changes = isFirst ? events : changes.concat(events);
      if (!more && !signal.aborted) onChanges(changes, kind === 'resync', revision);
    }
    throw new KvorumError('CLOSED', 'the client was closed');
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
