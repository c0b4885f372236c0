// Reads, lists and changes cursors. A cursor is the stored position of a follower, a named reader of an
// event log. Every change is a compare-and-swap. This file has no Node imports.

import { KvorumError } from '../../base/errors.js';
import type { CallOptions, Entry, Kvorum, Transaction, TransactionResult } from '../../client/index.js';
import { retryUntilResponse } from '../common/commit.js';
import { sendUsingReserve } from '../common/reserve.js';
import { parseCursor, type Cursor, type LogKeys } from './layout.js';

/** A cursor as it was read at `revision`. */
export interface CursorState<Found = Cursor> {
  readonly key: string;
  readonly cursor: Found;
  /** 0 if there is no cursor. */
  readonly modRevision: number;
  /** 0 if there is no cursor. A restore changes it. */
  readonly createRevision: number;
  readonly revision: number;
}

export async function readCursor(
  kv: Kvorum,
  key: string,
  options?: CallOptions,
): Promise<CursorState<Cursor | undefined>> {
  const { entry, revision } = await kv.getWithRevision(key, options);
  return toCursorState(key, entry, revision);
}

export function toCursorState(
  key: string,
  entry: Entry | undefined,
  revision: number,
): CursorState<Cursor | undefined> {
  const { modRevision = 0, createRevision = 0 } = entry ?? {};
  return { key, cursor: entry && parseCursor(entry), modRevision, createRevision, revision };
}

/**
 * Whether the cursor was rewritten at the same position, so that the events after it are still unhandled. After a
 * restore they may no longer exist.
 */
export function isCursorUnmoved(before: CursorState, after: CursorState<Cursor | undefined>): after is CursorState {
  return (
    after.modRevision !== before.modRevision &&
    after.createRevision === before.createRevision &&
    after.cursor?.kind === before.cursor.kind &&
    after.cursor.position === before.cursor.position
  );
}

/** The transaction that replaces a cursor, unless it has changed since it was read. */
export function buildCursorUpdate({ key, modRevision }: CursorState<unknown>, next: Cursor): Transaction {
  return { compare: [{ key, modRevision }], success: [{ put: key, value: JSON.stringify(next) }] };
}

/** Sends `buildCursorUpdate` once. It works on a full store, because retention waits for the cursor. */
export function sendCursorUpdate(
  kv: Kvorum,
  state: CursorState<unknown>,
  next: Cursor,
  options: CallOptions,
): Promise<TransactionResult> {
  return sendUsingReserve(buildCursorUpdate(state, next), state.key, (sent) => kv.txn(sent, options));
}

/** Returns false if the cursor had changed, possibly by an earlier attempt of this same write. */
export async function writeCursor(
  kv: Kvorum,
  state: CursorState<unknown>,
  next: Cursor,
  signal?: AbortSignal,
): Promise<boolean> {
  const { response } = await retryUntilResponse(kv, () => sendCursorUpdate(kv, state, next, { signal }), signal);
  return response.succeeded;
}

/** Reads the first `namesMax` cursors at one revision, without scanning the tasks that are stored between them. */
export async function listCursors(
  kv: Kvorum,
  keys: LogKeys,
  { namesMax = Infinity, ...options }: CallOptions & { readonly revision?: number; readonly namesMax?: number } = {},
): Promise<Map<string, Cursor>> {
  const cursors = new Map<string, Cursor>();
  for await (const { name, cursor } of listFollowerDirectories(kv, keys, options)) {
    if (cursor !== undefined) cursors.set(name, cursor);
    if (cursors.size >= namesMax) break;
  }
  return cursors;
}

/** Yields the names that have any key, in key order. The worker of `on` can register before its cursor exists. */
export async function* listFollowerDirectories(
  kv: Kvorum,
  keys: LogKeys,
  options: CallOptions & { readonly revision?: number } = {},
): AsyncGenerator<{ readonly name: string; readonly cursor: Cursor | undefined }, void> {
  const end = keys.followersEnd;
  let { revision } = options;
  for (let from: { readonly start: string; readonly after?: Uint8Array } = { start: keys.followersPrefix }; ;) {
    const range = kv.range({ ...options, ...from, end, limit: 1, keysOnly: true, revision });
    const [first] = await range.all();
    if (first === undefined) return;
    revision = range.revision;
    const [name = '', rest] = first.keyText.slice(keys.followersPrefix.length).split('/');
    const entry = await kv.get(keys.cursorKey(name), { ...options, revision });
    if (rest !== undefined) yield { name, cursor: entry && parseCursor(entry) };
    from = { start: rest === undefined ? keys.followersPrefix : `${keys.followersPrefix}${name}0`, after: first.key };
  }
}

export async function forgetFollower(kv: Kvorum, key: string): Promise<boolean> {
  for (let isFirst = true; ; isFirst = false) {
    const state = await readCursor(kv, key);
    if (state.cursor === undefined) return false;
    if (state.cursor.kind === 'forgotten') return !isFirst;
    if (await writeCursor(kv, state, { kind: 'forgotten', position: '', types: [] })) return true;
  }
}

export async function skipEvent(kv: Kvorum, key: string, id: string): Promise<void> {
  for (let position: string | undefined; ;) {
    const state = await readCursor(kv, key);
    const { cursor } = state;
    if (cursor !== undefined && position !== undefined && cursor.position >= position) return;
    if (cursor?.blocked === undefined || cursor.blocked.id !== id) {
      const reason = cursor?.blocked === undefined ? 'is not blocked' : `is blocked by ${cursor.blocked.id}`;
      throw new KvorumError('CONFLICT', `cannot skip the event ${id}: the follower ${reason}`, {
        details: { id, blockedBy: cursor?.blocked?.id },
      });
    }
    ({ position } = cursor.blocked);
    if (await writeCursor(kv, state, { kind: cursor.kind, types: cursor.types, position })) return;
  }
}
