// Validates the name, handlers and options of an event log's follower, and bundles them as its
// settings.

import { KvorumError } from '../../base/errors.js';
import { describeArgument, invalidArgumentError, checkTtl } from '../../client/internal.js';
import { checkInteger, checkName } from '../common/arguments.js';
import type { BatchHandler } from './batch.js';
import type { PageEvent } from './event-reader.js';
import type { Cursor } from './layout.js';
import type { LogStore } from './store.js';
import type { FollowOptions } from './types.js';

export const followerBounds = { from: 'begin at the oldest event' };

const batchEventsMax = 256;
const ttlMsDefault = 10_000;

/** The settings of one follower. */
export interface FollowerSettings {
  readonly store: LogStore;
  readonly name: string;
  readonly kind: 'follow' | 'on';
  readonly from: 'first' | 'now';
  /** The types that have a handler, sorted. */
  readonly types: readonly string[];
  /** The types that were given as `undefined`. */
  readonly droppedTypes: readonly string[];
  readonly batchSize: number;
  readonly ttlMs: number;
  readonly handler: BatchHandler;
}

/**
 * The types that a cursor should list while this software follows. Those of other releases stay unless they are dropped,
 * so that their events are not passed over.
 */
export function subscribedTypes({ types, droppedTypes }: FollowerSettings, cursor: Cursor): string[] {
  return [...new Set([...cursor.types.filter((type) => !droppedTypes.includes(type)), ...types])].sort();
}

/** Says why an event needs other software than this, if it does. */
export function incompatibleEventError(
  { store, name, types }: FollowerSettings,
  { type, record }: PageEvent,
): KvorumError | undefined {
  if (record === undefined || record instanceof KvorumError) return undefined;
  if (!types.includes(type)) {
    const message = `the follower ${name} also handles ${type}, so events of that type wait for a process with the handler; add it, or give it as undefined to drop the type`;
    return new KvorumError('CONFLICT', message, { details: { missing: [type] } });
  }
  if (!store.formats.hasNewerSchemaVersion(record)) return undefined;
  const message = `an event of the type ${type} has a newer version than this process knows, so it waits for a process of the follower ${name} that knows that version`;
  return new KvorumError('INVALID_VALUE', message, { details: { id: record.header.id, type } });
}

export function checkFollowerName(name: unknown): string {
  const checked = checkName(name, "a follower's name");
  if (!checked.includes('/')) return checked;
  throw invalidArgumentError(`a follower's name must not contain a slash, but it is ${describeArgument(name)}`);
}

export function createFollowerSettings(
  store: LogStore,
  kind: FollowerSettings['kind'],
  name: string,
  handlers: ReadonlyMap<string, unknown>,
  { from = 'first', batch = batchEventsMax, ttlMs = ttlMsDefault }: FollowOptions,
  handler: BatchHandler,
): FollowerSettings {
  if (from !== 'first' && from !== 'now')
    throw invalidArgumentError(`from must be 'first' or 'now', not ${describeArgument(from)}`);
  const named = [...handlers.keys()].sort();
  return {
    store,
    name,
    kind,
    from,
    types: named.filter((type) => handlers.get(type) !== undefined),
    droppedTypes: named.filter((type) => handlers.get(type) === undefined),
    batchSize: checkInteger(batch, 'batch', 1, batchEventsMax),
    ttlMs: checkTtl(ttlMs),
    handler,
  };
}
