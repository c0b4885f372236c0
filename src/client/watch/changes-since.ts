// `changesSince`: the events of a watch, in the same order, read as pages.

import type { ChangesResponse } from '../../wire/clients/responses.js';
import { subRevisionMax } from '../../wire/limits.js';
import * as check from '../arguments.js';
import type { EngineRead } from '../engine/requests.js';
import { Entry } from '../entry.js';
import type { ChangesSinceOptions, WatchPosition } from '../options.js';
import { parseRanges } from './arguments.js';
import { inCluster } from './positions.js';
import { WatchEvent, type ChangesPage } from './types.js';

const defaultChangesLimit = 1_000;

/**
 * Validates the caller's `options`, and returns the request fields other than the revision.
 */
export function parseChangesRequest(
  { revision, sub = subRevisionMax }: WatchPosition,
  options: ChangesSinceOptions,
): Pick<EngineRead<'changes'>, 'start' | 'end' | 'afterRevision' | 'afterSub' | 'limit'> {
  const [span = { start: '', end: undefined }] = parseRanges(options);
  const limit = check.checkChangesLimit(options.limit, defaultChangesLimit);
  return { ...span, afterRevision: revision, afterSub: sub, limit };
}

export function toChangesPage(
  { revision, changes, more }: ChangesResponse,
  clusterId: string | undefined,
): ChangesPage {
  const events = changes.map((record) => {
    const entry = record.deleted ? undefined : new Entry(record);
    return new WatchEvent(record.key, record.modRevision, entry);
  });
  const last = changes.at(-1);
  const isPart = more && last !== undefined;
  const position = isPart ? { revision: last.modRevision, sub: last.sub } : { revision };
  return { events, position: inCluster(position, clusterId), more };
}
