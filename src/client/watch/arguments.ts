// Validates the arguments of watches, as `../arguments.ts` does for other calls.

import { KvorumError } from '../../base/errors.js';
import type { KeySpan } from '../../kv/commands.js';
import { encodeWatchRequest } from '../../wire/clients/watches.js';
import { subRevisionMax, wireLimits } from '../../wire/limits.js';
import * as check from '../arguments.js';
import { fieldNames, selectionNames, type WatchOptions, type WatchPosition, type WatchSelection } from '../options.js';
import { inCluster } from './positions.js';
import type { WatchQuery } from './subscription.js';

export function parseWatchQuery(options: WatchOptions): WatchQuery {
  const { startRevision, startAfter, filter } = options;
  const current = check.checkBooleanOption(options.current, 'current');
  const starts = [startRevision !== undefined, startAfter !== undefined, current].filter(Boolean).length;
  if (starts > 1) {
    throw check.invalidArgumentError('startRevision, startAfter and current exclude each other; give one of them');
  }
  let position: WatchPosition = { revision: 0 };
  if (startRevision !== undefined) {
    position = { revision: check.checkRevision(startRevision, 'startRevision', 1) - 1 };
  } else if (startAfter !== undefined) {
    position = checkPosition(startAfter, 'startAfter');
  }
  if (filter !== undefined && filter !== 'puts' && filter !== 'deletes') {
    throw check.invalidArgumentError(`filter must be 'puts' or 'deletes', not ${check.describeArgument(filter)}`);
  }
  const query: WatchQuery = {
    ranges: parseRanges(options),
    from: current ? 'current' : starts === 0 ? 'now' : 'place',
    position,
    only: filter ?? 'all',
    keysOnly: check.checkBooleanOption(options.keysOnly, 'keysOnly'),
    previous: check.checkBooleanOption(options.previous, 'previous'),
    resync: options.resync === undefined || check.checkBooleanOption(options.resync, 'resync'),
    readFrom: options.readFrom === undefined ? 'nearest' : check.checkReadFrom(options.readFrom),
  };
  checkSize(query);
  return query;
}

/** Throws TOO_LARGE if the query could exceed a stream's argument limit at any resume position. */
function checkSize(query: WatchQuery): void {
  const furthest = { from: 'place', revision: Number.MAX_SAFE_INTEGER, sub: subRevisionMax } as const;
  const bytes = encodeWatchRequest({ ...query, ...furthest }).length;
  const { streamArgumentBytesMax: bytesMax } = wireLimits;
  if (bytes <= bytesMax) return;
  const message = `the ranges of the watch take ${bytes} bytes, the limit is ${bytesMax}; split them across several watches`;
  throw new KvorumError('TOO_LARGE', message, { details: { bytes, bytesMax } });
}

const positionFieldNames = fieldNames<WatchPosition>({ revision: true, sub: true, clusterId: true });

function isPlainObject(given: unknown): given is object {
  return typeof given === 'object' && given !== null && !check.isArray(given) && !ArrayBuffer.isView(given);
}

export function checkPosition(given: unknown, name: string): WatchPosition {
  if (typeof given === 'number') return { revision: check.checkRevision(given, name, 0) };
  if (!isPlainObject(given)) {
    throw check.invalidArgumentError(
      `${name} must be the position of a batch, or a revision, not ${check.describeArgument(given)}`,
    );
  }
  const { revision, sub, clusterId } = check.checkFields<Partial<WatchPosition>>(
    given,
    positionFieldNames,
    name,
    (field) =>
      check.invalidArgumentError(
        `${field} is not a field of a position; its fields are ${positionFieldNames.join(', ')}`,
      ),
  );
  if (clusterId !== undefined && typeof clusterId !== 'string')
    throw check.invalidArgumentError(`${name}.clusterId must be text; pass the position of a batch unchanged`);
  const known = inCluster({ revision: check.checkRevision(revision, `${name}.revision`, 0) }, clusterId);
  if (sub === undefined) return known;
  if (check.checkRevision(sub, `${name}.sub`, 0) <= subRevisionMax) return { ...known, sub };
  throw check.invalidArgumentError(
    `${name}.sub must be at most ${subRevisionMax}, not ${sub}; pass the position of a batch unchanged`,
  );
}

export function parseRanges({ key, ranges, prefix, start, end }: WatchSelection): KeySpan[] {
  const isRange = prefix !== undefined || start !== undefined || end !== undefined;
  if ([key !== undefined, ranges !== undefined, isRange].filter(Boolean).length > 1) {
    throw check.invalidArgumentError('key, ranges, and prefix or start and end exclude each other; give one of them');
  }
  if (key !== undefined) {
    const bytes = check.checkKey(key);
    return [{ start: bytes, end: `${bytes}\x00` }];
  }
  if (ranges === undefined) return [check.checkRange({ prefix, start, end })];
  const { watchRangesMax } = wireLimits;
  if (!check.isArray(ranges) || ranges.length === 0 || ranges.length > watchRangesMax) {
    const given = check.isArray(ranges) ? `${ranges.length}` : check.describeArgument(ranges);
    throw check.invalidArgumentError(`ranges must be an array of 1 .. ${watchRangesMax} ranges, not ${given}`);
  }
  return Array.from(ranges, (range, at) => {
    if (!isPlainObject(range)) {
      throw check.invalidArgumentError(`ranges[${at}] must be an object with a prefix, or start and end`);
    }
    const fields = check.checkFields(range, selectionNames, `ranges[${at}]`, (name) =>
      check.invalidArgumentError(`${name} is not a field of a range; its fields are ${selectionNames.join(', ')}`),
    );
    return check.checkRange(fields);
  });
}
