// Converts the changes of a watch to etcd's events, once for all watches that receive them, and cuts large
// responses into fragments.

import { createObjectCache } from '../../../base/sharing.js';
import type { Revision } from '../../../kv/commands.js';
import type { WatchedChange } from '../../../wire/clients/watches.js';
import type { WatchEvent } from '../../backend.js';
import { toKeyValue } from '../kv/keys.js';
import type { MessageInit } from '../proto/schema.js';
import { requestBytesMax } from '../service.js';

type Event = MessageInit<'Event'>;

/** Consecutive events. Watches share a run, and so its encoding. */
export interface EventGroup {
  readonly message: { readonly events: Event[] };
  /** An upper bound of the encoded size. */
  sizeBytesMax: number;
  /** The revision of the last event. */
  revision: Revision;
  /** The last revision continues in the next run. */
  readonly isLastRevisionPartial: boolean;
  /** The number of watches that hold the run until its revision is complete. */
  refCount: number;
}

const groupOnce = createObjectCache<readonly WatchEvent[], readonly EventGroup[]>();

/** The changes among the frames: a run that ends with a revision, a run that does not, or both. */
export function groupEvents(frames: readonly WatchEvent[]): readonly EventGroup[] {
  return groupOnce(frames, buildGroups);
}

function buildGroups(frames: readonly WatchEvent[]): readonly EventGroup[] {
  const runs: EventGroup[] = [];
  for (const frame of frames) {
    if (frame.kind !== 'changes') continue;
    const { revision, more } = frame;
    let run = runs.at(-1);
    if (run?.isLastRevisionPartial !== more)
      runs.push(
        (run = { message: { events: [] }, sizeBytesMax: 0, revision, isLastRevisionPartial: more, refCount: 0 }),
      );
    run.revision = revision;
    for (const change of frame.changes) {
      run.message.events.push(toEvent(change, revision));
      run.sizeBytesMax += eventBytesMax(change) + (change.previous === undefined ? 0 : eventBytesMax(change.previous));
    }
  }
  return runs;
}

/** The frames without the previous values of the changes at `revision`. Other watches share the originals. */
export function omitPrevious(frames: readonly WatchEvent[], revision: Revision): readonly WatchEvent[] {
  if (!frames.some((frame) => frame.kind === 'changes' && frame.revision === revision)) return frames;
  return frames.map((frame) =>
    frame.kind === 'changes' && frame.revision === revision
      ? { ...frame, changes: frame.changes.map((change) => ({ ...change, previous: undefined })) }
      : frame,
  );
}

function toEvent(change: WatchedChange, revision: Revision): Event {
  const { key, value, createRevision, version, leaseId, previous } = change;
  const prev_kv = previous === undefined ? undefined : toKeyValue(previous);
  if (version === 0) return { type: 'DELETE', kv: { key, mod_revision: revision }, prev_kv };
  return {
    kv: { key, create_revision: createRevision, mod_revision: revision, version, value, lease: leaseId },
    prev_kv,
  };
}

function eventBytesMax({ key, value }: Pick<WatchedChange, 'key' | 'value'>): number {
  return key.length + value.length + 64;
}

/** Each fragment has at most 1.5 MiB, or one larger event. A run of several events is far smaller. */
export function splitIntoFragments(runs: readonly EventGroup[]): EventGroup[][] {
  const fragments: EventGroup[][] = [];
  let fragment: EventGroup[] = [];
  let bytes = Infinity;
  for (const run of runs) {
    if (bytes + run.sizeBytesMax > requestBytesMax) {
      fragments.push((fragment = []));
      bytes = 0;
    }
    fragment.push(run);
    bytes += run.sizeBytesMax;
  }
  return fragments;
}
