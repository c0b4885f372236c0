// Recognizes a revision that is only one part of a large delete (`keys/delete-in-parts.ts`). The store does not record
// that, but the parts have a shape: they only delete, follow each other in key order with no key between them, are
// full except for the last, and together exceed what one command may delete.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { kvLimits, type ChangeRecord, type KeySpan, type Revision } from '../../kv/commands.js';
import { wireLimits } from '../../wire/limits.js';
import { keysPerDeleteMax } from '../keys/delete-in-parts.js';
import { nextKey } from '../keys/key-order.js';
import { listChanges, type HistoryCalls } from './history.js';

/** How many revisions of other clients may lie between two parts. */
const revisionsBetweenMax = 50_000;
/** Other clients may add keys to a part after it has been listed. */
const partKeysMax = 1.1 * keysPerDeleteMax;

/** A revision that only deleted keys. */
interface Part {
  readonly revision: Revision;
  /** In ascending order. */
  readonly keys: readonly ByteString[];
  readonly keyBytes: number;
}

interface Search {
  readonly calls: HistoryCalls;
  readonly span: KeySpan;
}

/**
 * Whether other revisions of the same delete have deleted keys in `wanted`. `changes` are those of `revision` in that
 * span. `readable` includes `wanted`, and only the parts within it are seen.
 */
export async function hasOtherParts(
  calls: HistoryCalls,
  revision: Revision,
  changes: Iterable<ChangeRecord>,
  { wanted, readable }: { readonly wanted: KeySpan; readonly readable: KeySpan },
): Promise<boolean> {
  const search = { calls, span: readable };
  const isWhole = wanted.start === readable.start && wanted.end === readable.end;
  const selected = toPart(revision, [...changes]);
  const own = isWhole || selected === undefined ? selected : await readPart(search, revision);
  if (own === undefined) return false;
  const isWanted = (key: ByteString): boolean => key >= wanted.start && (wanted.end === undefined || key < wanted.end);
  const parts = [own];
  for (const findNeighbor of [findPreviousPart, findNextPart]) {
    let part = await findNeighbor(search, own);
    while (part !== undefined) {
      parts.push(part);
      part = exceedsOneCommand(parts) ? undefined : await findNeighbor(search, part);
    }
  }
  return exceedsOneCommand(parts) && parts.some((part) => part !== own && part.keys.some(isWanted));
}

function exceedsOneCommand(parts: readonly Part[]): boolean {
  return (
    parts.reduce((sum, { keys }) => sum + keys.length, 0) > kvLimits.commandKeysMax ||
    parts.reduce((sum, { keyBytes }) => sum + keyBytes, 0) > kvLimits.commandBytesMax
  );
}

/** Other clients may have deleted some of a part's keys first, and a part of long keys is one page of a listing. */
function isFull({ keys, keyBytes }: Part): boolean {
  return keys.length >= keysPerDeleteMax / 5 || keyBytes >= wireLimits.pageBytesMax / 2;
}

function toPart(revision: Revision, changes: readonly ChangeRecord[]): Part | undefined {
  if (changes.length === 0 || changes.length > partKeysMax || changes.some(({ deleted }) => !deleted)) return undefined;
  const keys = changes.map(({ key }) => key).sort();
  return { revision, keys, keyBytes: keys.reduce((sum, key) => sum + key.length, 0) };
}

async function readPart({ calls, span }: Search, revision: Revision): Promise<Part | undefined> {
  const changes: ChangeRecord[] = [];
  for await (const change of listChanges(() => calls, span, revision - 1, revision))
    if (!change.deleted || changes.push(change) > partKeysMax) return undefined;
  return toPart(revision, changes);
}

async function findNextPart(search: Search, part: Part): Promise<Part | undefined> {
  const { calls, span } = search;
  const start = nextKey(part.keys.at(-1) ?? '');
  if (!isFull(part) || start === undefined || start === span.end) return undefined;
  const [{ key } = {}] = await calls.listKeys({ start, end: span.end }, part.revision, { limit: 1, reverse: false });
  if (key === undefined) return undefined;
  for await (const change of listChanges(() => calls, { start: key, end: nextKey(key) }, part.revision, 0)) {
    if (change.modRevision > part.revision + revisionsBetweenMax) break;
    if (!change.deleted) continue;
    const next = await readPart(search, change.modRevision);
    return next !== undefined && (next.keys[0] ?? '') >= start ? next : undefined;
  }
  return undefined;
}

async function findPreviousPart(search: Search, part: Part): Promise<Part | undefined> {
  const { calls, span } = search;
  const end = part.keys[0] ?? '';
  if (end === span.start) return undefined;
  const existing = await calls.listKeys({ start: span.start, end }, part.revision, { limit: 4, reverse: true });
  // A service may have created the last keys of the previous part again, so the gap reaches past a few new keys.
  const bound = existing.find(
    ({ createRevision }, at) => at === 3 || createRevision < part.revision - revisionsBetweenMax,
  );
  const gap = { start: bound === undefined ? span.start : (nextKey(bound.key) ?? end), end };
  if (gap.start === end) return undefined;
  for await (const revision of listDeleteRevisions(calls, gap, part.revision - 1)) {
    const previous = await readPart(search, revision);
    if (previous !== undefined && isFull(previous) && (previous.keys.at(-1) ?? '') < end) return previous;
  }
  return undefined;
}

/** Yields the last few revisions up to `newest` that deleted keys in the span, newest first, as far as history lasts. */
async function* listDeleteRevisions(calls: HistoryCalls, span: KeySpan, newest: Revision): AsyncGenerator<Revision> {
  let [to, length, growth, left] = [newest, 1, 8, 8];
  while (to > Math.max(0, newest - revisionsBetweenMax) && length > 0 && left > 0) {
    const from = Math.max(0, to - length, newest - revisionsBetweenMax);
    const revisions = new Set<Revision>();
    try {
      for await (const { deleted, modRevision } of listChanges(() => calls, span, from, to))
        if (deleted) revisions.add(modRevision);
    } catch (error) {
      if (!KvorumError.is(error, 'COMPACTED')) throw error;
      [length, growth] = [Math.floor(length / 2), 1];
      continue;
    }
    yield* [...revisions].reverse().slice(0, left);
    [to, length, left] = [from, length * growth, left - revisions.size];
  }
}
