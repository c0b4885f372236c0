// Finds signs that a revision was only one part of a large delete. The store does not record that, but the parts of
// a delete have no other key between them.

import { toByteString } from '../../base/bytes.js';
import { checkRange } from '../../client/arguments.js';
import {
  keyAfter,
  KvorumError,
  prefixEnd,
  type BytesLike,
  type Kvorum,
  type RangeSelection,
  type WatchEvent,
} from '../../client/index.js';
import { omitUndefined } from '../../client/calls/undefined-fields.js';
import { tryAdvisoryRead } from '../advisory-read.js';

/** Every part but the last has more keys than this, even with the longest keys. */
const partKeysMin = 200;
/** How many revisions of other clients may lie between two parts. */
const revisionsBetweenMax = 10_000;

interface Scan {
  readonly kv: Kvorum;
  readonly signal: AbortSignal;
}

interface Bounds {
  readonly start?: BytesLike | undefined;
  readonly end?: BytesLike | undefined;
}

/** Returns a warning if the keys next to those that `revision` deleted were deleted by another revision. */
export async function findPartialUndoWarning(
  kv: Kvorum,
  revision: number,
  range: RangeSelection | undefined,
): Promise<string | undefined> {
  const remedy = 'use kvorum revert --prefix <prefix> --from <time before the delete>';
  const mayBePart = await tryAdvisoryRead(kv, {
    subject: `the check whether revision ${revision} is only one part of a larger delete`,
    advice: `to restore all parts of one, ${remedy}`,
    read: ({ signal }) => hasOtherPart({ kv, signal }, revision, range),
  });
  if (mayBePart !== true) return undefined;
  return `warning: revision ${revision} may be only one part of a larger delete; to restore all of it, ${remedy}`;
}

async function hasOtherPart(scan: Scan, revision: number, range: RangeSelection | undefined): Promise<boolean> {
  const { kv, signal } = scan;
  const bounds =
    range?.prefix === undefined ? { ...range } : omitUndefined({ start: range.prefix, end: prefixEnd(range.prefix) });
  const keys: Uint8Array[] = [];
  for await (const { kind, key } of readChanges(scan, bounds, revision - 1, revision)) {
    if (kind === 'put') return false;
    keys.push(key);
  }
  keys.sort((a, b) => Buffer.compare(a, b));
  const [first, last] = [keys[0], keys.at(-1)];
  if (first === undefined || last === undefined) return false;
  // A range may select only a few keys of each part.
  const keysMin = range === undefined ? partKeysMin : 1;
  const page = { revision, limit: 1, keysOnly: true, signal };

  const [next] = keys.length < keysMin ? [] : await kv.range({ ...bounds, ...page, after: last }).all();
  if (next !== undefined) {
    for await (const { kind } of readChanges(scan, { key: next.key }, revision, revision + revisionsBetweenMax))
      if (kind === 'delete') return true;
  }

  const [previous] = await kv.range({ ...bounds, ...page, after: first, reverse: true }).all();
  const gap = { start: previous === undefined ? bounds.start : keyAfter(previous.key), end: first };
  if (checkRange({ start: gap.start }).start === toByteString(first)) return false;
  const since = await findReadableRevision(scan, first, revision);
  let run = { revision: 0, count: 0 };
  for await (const event of readChanges(scan, gap, since, revision - 1)) {
    if (event.kind === 'put') continue;
    run = { revision: event.revision, count: event.revision === run.revision ? run.count + 1 : 1 };
    if (run.count >= keysMin) return true;
  }
  return false;
}

/** Returns a revision as far as possible before `revision`, within a factor of two, that has not been compacted. */
async function findReadableRevision({ kv, signal }: Scan, key: Uint8Array, revision: number): Promise<number> {
  for (let distance = Math.min(revisionsBetweenMax, revision - 1); distance > 1; distance >>= 1) {
    try {
      await kv.get(key, { revision: revision - distance, signal });
      return revision - distance;
    } catch (error) {
      if (!KvorumError.is(error, 'COMPACTED')) throw error;
    }
  }
  return revision - 1;
}

async function* readChanges(
  { kv, signal }: Scan,
  selection: Bounds | { readonly key: Uint8Array },
  from: number,
  to: number,
): AsyncGenerator<WatchEvent, void> {
  const options = omitUndefined({ ...selection, signal });
  for (let page = await kv.changesSince(from, options); ; page = await kv.changesSince(page.position, options)) {
    for (const event of page.events) {
      if (event.revision > to) return;
      yield event;
    }
    if (!page.more) return;
  }
}
