// Validates the name, handlers and options of an event log consumer (follower), and bundles them as its
// settings.

import { describeArgument, invalid, ttlOf } from '../../client/internal.js';
import { checkInteger, checkName } from '../common/arguments.js';
import type { BatchWork } from './batch.js';
import type { Cursor } from './layout.js';
import type { LogStore } from './store.js';
import type { FollowOptions } from './types.js';

const batchEventsMax = 256;
const ttlMsDefault = 10_000;

/** The settings of one follower. */
export interface FollowerPlan {
  readonly store: LogStore;
  readonly name: string;
  readonly kind: 'follow' | 'on';
  readonly from: 'first' | 'now';
  /** The types that have a handler, sorted. */
  readonly types: readonly string[];
  /** The types that were given as `undefined`. */
  readonly dropped: readonly string[];
  readonly batch: number;
  readonly ttlMs: number;
  readonly work: BatchWork;
}

/** The types of a cursor that this software neither handles nor has dropped. */
export function missingTypes({ types, dropped }: FollowerPlan, cursor: Cursor): string[] {
  return cursor.types.filter((type) => !types.includes(type) && !dropped.includes(type));
}

export function checkFollowerName(name: unknown): string {
  const checked = checkName(name, "a follower's name");
  if (!checked.includes('/')) return checked;
  throw invalid(`a follower's name must not contain a slash, but it is ${describeArgument(name)}`);
}

export function planOf(
  store: LogStore,
  kind: FollowerPlan['kind'],
  name: string,
  handlers: ReadonlyMap<string, unknown>,
  { from = 'first', batch = batchEventsMax, ttlMs = ttlMsDefault }: FollowOptions,
  work: BatchWork,
): FollowerPlan {
  if (from !== 'first' && from !== 'now')
    throw invalid(`from must be 'first' or 'now', not ${describeArgument(from)}`);
  const named = [...handlers.keys()].sort();
  return {
    store,
    name,
    kind,
    from,
    types: named.filter((type) => handlers.get(type) !== undefined),
    dropped: named.filter((type) => handlers.get(type) === undefined),
    batch: checkInteger(batch, 'batch', 1, batchEventsMax),
    ttlMs: ttlOf(ttlMs),
    work,
  };
}
