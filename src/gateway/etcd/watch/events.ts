// Converts the changes of a watch to etcd's events, and cuts large responses into fragments.

import type { Revision } from '../../../kv/commands.js';
import type { WatchedChange } from '../../../wire/clients/watches.js';
import { keyValueOf } from '../kv/keys.js';
import { shareEvent } from '../proto/binary.js';
import type { MessageInit } from '../proto/schema.js';
import { requestBytesMax } from '../service.js';

export type Event = MessageInit<'Event'>;

/** Watches of the same keys receive the same change objects, and so share one event and its encoding. */
const events = new WeakMap<WatchedChange, Event>();

export function eventOf(change: WatchedChange, revision: Revision): Event {
  let event = events.get(change);
  if (event !== undefined) {
    shareEvent(event);
    return event;
  }
  const { key, value, createRevision, version, leaseId, previous } = change;
  const prev_kv = previous === undefined ? undefined : keyValueOf(previous);
  event =
    version === 0
      ? { type: 'DELETE', kv: { key, mod_revision: revision }, prev_kv }
      : {
          kv: {
            key,
            create_revision: createRevision,
            mod_revision: revision,
            version,
            value,
            lease: leaseId,
          },
          prev_kv,
        };
  events.set(change, event);
  return event;
}

/** An upper bound of the event's encoded size. */
export function eventBytesOf({ kv, prev_kv }: Event): number {
  let bytes = 0;
  for (const one of [kv, prev_kv])
    if (one !== undefined) bytes += (one.key?.length ?? 0) + (one.value?.length ?? 0) + 64;
  return bytes;
}

/** Each fragment has at most 1.5 MiB, or one larger event. */
export function fragmentsOf(all: readonly Event[]): Event[][] {
  const fragments: Event[][] = [];
  let fragment: Event[] = [];
  let bytes = Infinity;
  for (const event of all) {
    const size = eventBytesOf(event);
    if (bytes + size > requestBytesMax) {
      fragments.push((fragment = []));
      bytes = 0;
    }
    fragment.push(event);
    bytes += size;
  }
  return fragments;
}
