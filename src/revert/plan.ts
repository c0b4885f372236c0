// Finds the keys that a revert must consider. It walks the keys at both ends of the period side by side, so each key
// appears once and the memory does not grow with their number.

import { isSameBytes, prefixEnd, toByteString, type ByteString } from '../base/bytes.js';
import { isIndexStatus } from '../base/index-registration.js';
import { reservedSpan } from '../kv/access/model.js';
import type { KeyRecord, KeySpan, Revision } from '../kv/commands.js';
import type { Period, PlannedKey } from './decision.js';
import { concurrentKeysMax, type RevertStore } from './store.js';
import { toRangeSelection } from '../client/keys/key-order.js';

interface KeyVersion {
  readonly key: ByteString;
  readonly modRevision: Revision;
}

interface ChangedKey {
  readonly key: ByteString;
  readonly existedAtStart: boolean;
  readonly existedAtEnd: boolean;
}

export interface KeyDifference {
  readonly planned: PlannedKey;
  /** The key's records at the start and the end of the period, as far as it existed. */
  readonly records: readonly KeyRecord[];
}

/** A key that the period changed, and then brought back to its old version. */
export type ChangedBack = 'changedBack';

/** Returns disjoint spans in key order, which cover the prefixes except for `kvorum/`. */
export function spansOfPrefixes(prefixes: readonly ByteString[]): KeySpan[] {
  const sorted = [...new Set(prefixes)].sort();
  const outermost = sorted.filter((prefix) => !sorted.some((other) => other !== prefix && prefix.startsWith(other)));
  return outermost.flatMap((start): KeySpan[] => {
    if (start.startsWith(reservedSpan.start)) return [];
    const end = prefixEnd(start);
    if (!reservedSpan.start.startsWith(start)) return [{ start, end }];
    return [
      { start, end: reservedSpan.start },
      { start: reservedSpan.end, end },
    ];
  });
}

/** Whether any of the spans has a key at the start or at the end of the period. Fails with COMPACTED. */
export async function hasKeys(store: RevertStore, spans: readonly KeySpan[], { from, to }: Period): Promise<boolean> {
  for (const span of spans) {
    for (const revision of [from, to]) {
      const keys = listKeys(store, span, revision);
      const { done } = await keys.next();
      await keys.return(undefined);
      if (!done) return true;
    }
  }
  return false;
}

/** Yields the differences in key order, each with the key's state at `planRevision`. Fails with COMPACTED. */
export async function* findDifferences(
  store: RevertStore,
  spans: readonly KeySpan[],
  period: Period,
  planRevision: Revision,
): AsyncGenerator<(KeyDifference | ChangedBack)[], void> {
  const readAll = async (keys: readonly ChangedKey[]): Promise<(KeyDifference | ChangedBack)[]> => {
    const found = await Promise.all(keys.map((changed) => readDifference(store, changed, period, planRevision)));
    return found.filter((difference) => difference !== undefined);
  };
  for (const span of spans) {
    let keys: ChangedKey[] = [];
    for await (const changed of findChangedKeys(store, span, period)) {
      keys.push(changed);
      if (keys.length < concurrentKeysMax) continue;
      yield await readAll(keys);
      keys = [];
    }
    yield await readAll(keys);
    // A key's history ends without an error where it was compacted. This read fails if that has hidden a later delete.
    if (period.to > 0) await store.checkNotCompacted(span.start, period.to);
  }
}

async function* findChangedKeys(store: RevertStore, span: KeySpan, period: Period): AsyncGenerator<ChangedKey, void> {
  const [olds, news] = [listKeys(store, span, period.from), listKeys(store, span, period.to)];
  let before = (await olds.next()).value;
  let after = (await news.next()).value;
  for (;;) {
    const first = before === undefined || (after !== undefined && after.key < before.key) ? after : before;
    if (first === undefined) return;
    const { key } = first;
    const [existedAtStart, existedAtEnd] = [before?.key === key, after?.key === key];
    const isUnchanged = existedAtStart && existedAtEnd && before?.modRevision === after?.modRevision;
    if (!isUnchanged) yield { key, existedAtStart, existedAtEnd };
    if (existedAtStart) before = (await olds.next()).value;
    if (existedAtEnd) after = (await news.next()).value;
  }
}

async function* listKeys(
  { client, signal }: RevertStore,
  { start, end }: KeySpan,
  revision: Revision,
): AsyncGenerator<KeyVersion, undefined> {
  const bounds = toRangeSelection({ start, end });
  for await (const { key, modRevision } of client.range({ ...bounds, revision, keysOnly: true, signal }))
    yield { key: toByteString(key), modRevision };
  return undefined;
}

/** Returns `undefined` for a key that the period only wrote again with its old value, and for the status of an index. */
async function readDifference(
  store: RevertStore,
  { key, existedAtStart, existedAtEnd }: ChangedKey,
  { from, to }: Period,
  planRevision: Revision,
): Promise<KeyDifference | ChangedBack | undefined> {
  const before = existedAtStart ? (await store.calls.get(key, from)).record : undefined;
  if (isIndexStatus(key, () => (before === undefined ? '' : toByteString(before.value)))) return undefined;
  const after = existedAtEnd ? (await store.calls.get(key, to)).record : undefined;
  if (before && after && before.leaseId === after.leaseId && isSameBytes(before.value, after.value)) {
    const isRewritten = before.createRevision === after.createRevision && after.version === before.version + 1;
    return isRewritten ? undefined : 'changedBack';
  }
  const old = before && { value: before.value, leaseId: before.leaseId };
  const gainedLease = old !== undefined && after !== undefined && after.leaseId !== 0 && after.leaseId !== old.leaseId;
  const wasOverwritten = before !== undefined && before.createRevision === after?.createRevision;
  const change = { key, old, existedAtEnd, gainedLease, wasOverwritten };
  return {
    planned: { ...change, state: await store.readState(change, planRevision) },
    records: [before, after].filter((record) => record !== undefined),
  };
}
