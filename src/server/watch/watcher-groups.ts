// Groups watchers that have the same ranges and options, so that changes are matched once per group. The
// memory used by their ranges is bounded.

import { KvorumError } from '../../base/errors.js';
import type { KeySpan } from '../../kv/commands.js';
import type { Version } from '../../kv/records/schema.js';
import type { RevisionBatch } from '../../kv/state-machine.js';
import type { WatchRequest } from '../../wire/clients/watches.js';
import { EventBatch, changesCacheKey, type BatchSource } from './event-batch.js';
import { mergeSpans, RangeIndex } from './range-index.js';
import type { WatcherGroup, Watcher } from './watcher.js';

/** The limit on the total size of all group keys. A group key contains the group's ranges. */
const groupKeyBytesMax = 64 * 1_048_576;
/** Up to this many groups are matched by linear search. More use the range index. */
const linearSearchGroupsMax = 8;
/** Groups that receive the same changes share their payloads, if there are at most this many changes. */
const sharedPayloadChangesMax = 16;

export class WatcherGroups {
  private readonly index: RangeIndex<WatcherGroup>;
  private readonly groupsByKey = new Map<string, WatcherGroup>();
  private groupKeyBytes = 0;

  /** `seed` seeds the range index. */
  constructor(seed: number) {
    this.index = new RangeIndex(seed);
  }

  /**
   * Finds or creates the request's group. Throws `INVALID_ARGUMENT` if all ranges are empty, and `OVERLOADED`
   * if the memory limit for ranges is reached.
   */
  groupFor(request: WatchRequest): WatcherGroup {
    const { only: eventFilter, keysOnly, previous } = request;
    const ranges = mergeSpans(request.ranges);
    if (ranges.length === 0) throw new KvorumError('INVALID_ARGUMENT', 'a watch needs a non-empty key range');
    const groupKey = toGroupKey(request, ranges);
    const known = this.groupsByKey.get(groupKey);
    if (known !== undefined) return known;
    if (this.groupKeyBytes + groupKey.length > groupKeyBytesMax) {
      throw new KvorumError(
        'OVERLOADED',
        `watch ranges on this node have reached the limit of ${groupKeyBytesMax} bytes; try another node, or use shorter range keys`,
      );
    }
    const group = {
      groupKey,
      ranges,
      eventFilter,
      keysOnly,
      withPrevious: previous,
      watchers: new Set<Watcher>(),
      matchedChanges: [],
    };
    this.groupKeyBytes += groupKey.length;
    this.groupsByKey.set(groupKey, group);
    for (const range of ranges) this.index.add(range, group);
    return group;
  }

  /** Removes the watcher, and its group if that becomes empty. */
  remove(watcher: Watcher): void {
    const { group } = watcher;
    group.watchers.delete(watcher);
    if (group.watchers.size > 0) return;
    this.groupKeyBytes -= group.groupKey.length;
    this.groupsByKey.delete(group.groupKey);
    for (const range of group.ranges) this.index.remove(range, group);
  }

  /**
   * Yields each group that has matching changes, with those changes. If `wanted` is given, yields only those
   * groups, in that order.
   */
  *collectMatches(
    { versions, throughRevision }: RevisionBatch,
    wanted: ReadonlySet<WatcherGroup> | undefined,
    source: BatchSource,
  ): Generator<readonly [WatcherGroup, EventBatch]> {
    const shared = new Map<string, EventBatch>();
    for (const group of this.matchingGroups(versions, wanted)) {
      const { matchedChanges } = group;
      group.matchedChanges = [];
      if (matchedChanges.length === 0) continue;
      const cacheKey =
        matchedChanges.length > sharedPayloadChangesMax ? undefined : changesCacheKey(matchedChanges, group);
      let batch = cacheKey === undefined ? undefined : shared.get(cacheKey);
      if (batch === undefined) {
        batch = new EventBatch(matchedChanges, throughRevision, group, source);
        if (cacheKey !== undefined) shared.set(cacheKey, batch);
      }
      yield [group, batch];
    }
  }

  private matchingGroups(
    versions: readonly Version[],
    wanted: ReadonlySet<WatcherGroup> | undefined,
  ): Iterable<WatcherGroup> {
    if (wanted !== undefined && wanted.size <= linearSearchGroupsMax) {
      for (const group of wanted) group.matchedChanges = versions.filter((version) => matchesGroup(group, version));
      return wanted;
    }
    const matchingGroups = new Set<WatcherGroup>();
    for (const version of versions) {
      this.index.visitContaining(version.key, (group) => {
        if (!passesFilter(group, version) || wanted?.has(group) === false) return;
        matchingGroups.add(group);
        group.matchedChanges.push(version);
      });
    }
    return wanted ?? matchingGroups;
  }
}

/** Each bound follows its length, so that different ranges never give the same text. */
function toGroupKey({ only, keysOnly, previous }: WatchRequest, ranges: readonly KeySpan[]): string {
  const parts: (string | number)[] = [only, Number(keysOnly), Number(previous)];
  for (const { start, end } of ranges) parts.push(start.length, start, end?.length ?? -1, end ?? '');
  return parts.join();
}

function matchesGroup(group: WatcherGroup, version: Version): boolean {
  const { key } = version;
  const isInRanges = group.ranges.some(({ start, end }) => key >= start && (end === undefined || key < end));
  return isInRanges && passesFilter(group, version);
}

function passesFilter({ eventFilter }: WatcherGroup, { deleted }: Version): boolean {
  return eventFilter === 'all' || deleted === (eventFilter === 'deletes');
}
