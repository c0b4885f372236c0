// Reads a short page from the key index in one piece, as a get is read. Whatever needs more, such as an older version
// or a slow disk, is left to a scan.

import type { ByteString } from '../../base/bytes.js';
import type { KeyRecord, Revision } from '../commands.js';
import { toKeyInterval } from '../counts/interval-counts.js';
import type { PagePart } from '../key-index/key-index.js';
import type { Memtables } from '../memtables.js';
import { verifyAgainstLatestMeta } from '../records/version-record.js';
import type { RangePage, RangeQuery } from './pages.js';
import { readWithinBudget, toRecord } from './reads.js';
import type { ScanSource } from './scan.js';

/** Selects the oldest or the newest key among those that were created within the bounds, as etcd's locks do. */
export interface CreationOrder {
  readonly isNewestFirst: boolean;
  readonly createRevisionMin: Revision;
  readonly createRevisionMax: Revision;
}

export interface ShortPageQuery extends RangeQuery {
  /** Also count the range, if the index has all of it. */
  readonly wantsCount?: boolean | undefined;
  /** Return only the first key in this order, with its value, and count the range. Ties go to the lowest key. */
  readonly firstByCreation?: CreationOrder | undefined;
}

export interface ShortPage extends RangePage {
  /** The number of keys in the whole range. */
  readonly count: number | undefined;
  /** The work that the page took, as the number of value bytes that take as long to read. */
  readonly costBytes: number;
}

// These limits keep a page below about half a millisecond.
const valuesMax = 64;
const keysMax = 256;
const pageBytesMax = 131_072;
const creationPagesMax = 64;
const deletedKeysMax = 32;

const valueCostBytes = 1_024;
const keyCostBytes = 128;
const examinedKeyCostBytes = 8;

/** Returns `undefined` if the page needs a scan, which also reports an unreadable revision. Throws CORRUPT. */
export function readShortPage(source: ScanSource, query: ShortPageQuery): ShortPage | undefined {
  const revision = query.revision === 0 ? source.newestRevision() : query.revision;
  if (revision > source.newestRevision() || revision < source.compactedRevision()) return undefined;
  return query.firstByCreation === undefined
    ? readInKeyOrder(source.memtables, query, revision)
    : readFirstByCreation(source.memtables, query, query.firstByCreation, revision);
}

function readInKeyOrder(memtables: Memtables, query: ShortPageQuery, revision: Revision): ShortPage | undefined {
  const { keysOnly, reverse } = query;
  if (!keysOnly && memtables.reader.areVersionReadsSlow) return undefined;
  const wantedCount = Math.min(query.limit, query.pageRecordsMax);
  const limit = Math.min(wantedCount, keysOnly ? keysMax : valuesMax);
  // One more key shows whether there are more.
  const slice = memtables.keyIndex.slice(query, limit + 1, reverse, revision);
  if (slice === undefined) return undefined;
  const { coveredSpan, candidates } = slice;
  const more = candidates.length > limit;
  const isComplete = more ? limit === wantedCount : coveredSpan.start === query.start && coveredSpan.end === query.end;
  if (!isComplete || candidates.some(({ latestMeta }) => latestMeta.modRevision > revision)) return undefined;
  if (reverse) candidates.reverse();
  if (more) candidates.pop();
  let bytes = 0;
  for (const { key, latestMeta } of candidates) bytes += key.length + (keysOnly ? 0 : latestMeta.valueBytes);
  if (bytes > Math.min(query.pageBytesMax, pageBytesMax)) return undefined;
  const records = memtables.reader.withoutBlocking(() =>
    candidates.map(({ key, latestMeta: head }) => {
      if (keysOnly) return toRecord(key, head);
      const version = memtables.readVersion(key, head.modRevision, head.sub);
      return toRecord(key, head, verifyAgainstLatestMeta(head, version).value);
    }),
  );
  if (records === 'slow') return undefined;
  const count = !more ? records.length : query.wantsCount === true ? countKeys(memtables, query, revision) : undefined;
  const costBytes = bytes + (records.length + 1) * (keysOnly ? keyCostBytes : valueCostBytes);
  return { revision, records, more, count, costBytes };
}

function countKeys({ keyIndex, countCache }: Memtables, query: RangeQuery, revision: Revision): number | undefined {
  if (revision < countCache.journal.completeAfterRevision) return undefined;
  const interval = toKeyInterval(query);
  const { end, count } = keyIndex.countedPart(interval);
  return end === interval.end ? count - countCache.journal.keyCountChangeSince(revision, interval) : undefined;
}

/**
 * A key of the index that was created by the revision has existed ever since. The range's other keys at that revision
 * have been deleted since, so the journal names them.
 */
function readFirstByCreation(
  memtables: Memtables,
  query: RangeQuery,
  order: CreationOrder,
  revision: Revision,
): ShortPage | undefined {
  const interval = toKeyInterval(query);
  const parts = memtables.keyIndex.findParts(interval, creationPagesMax);
  if (parts === undefined) return undefined;
  const hasDeletions = parts.some(({ page }) => page.deletedRevision > revision);
  const deletedKeys = hasDeletions ? memtables.countCache.journal.findDeletedKeys(revision, interval) : [];
  if (deletedKeys === undefined || deletedKeys.length > deletedKeysMax) return undefined;
  const first = new FirstByCreation(order, revision);
  for (const part of parts) first.addPart(part);
  const bytesMax = Math.min(query.pageBytesMax, pageBytesMax) / (deletedKeys.length + 1);
  let costBytes = first.keyCount * examinedKeyCostBytes + (deletedKeys.length + 1) * valueCostBytes;
  const read = (key: ByteString): KeyRecord | undefined | string => {
    const record = readWithinBudget(memtables, key, revision, bytesMax);
    if (typeof record === 'object') costBytes += record.value.length;
    return record;
  };
  for (const key of deletedKeys) {
    const record = read(key);
    if (typeof record === 'string') return undefined;
    if (record !== undefined) first.addKey(key, record.createRevision);
  }
  const record = first.key === undefined ? undefined : read(first.key);
  if (typeof record === 'string') return undefined;
  const records = record === undefined ? [] : [record];
  return { revision, records, more: first.selectedCount > 1, count: first.keyCount, costBytes };
}

class FirstByCreation {
  key: ByteString | undefined;
  /** The keys that existed at the revision, and those of them within the bounds. */
  keyCount = 0;
  selectedCount = 0;
  private readonly order: CreationOrder;
  private readonly revision: Revision;
  /** The lowest value comes first. */
  private firstValue = Infinity;

  constructor(order: CreationOrder, revision: Revision) {
    this.order = order;
    this.revision = revision;
  }

  /** Parts must be added in ascending order, and before single keys. */
  addPart({ page, from, to }: PagePart): void {
    let firstRank = -1;
    page.visitCreateRevisions(from, to, (createRevision, rank) => {
      const value = this.count(createRevision);
      if (value >= this.firstValue) return;
      this.firstValue = value;
      firstRank = rank;
    });
    if (firstRank >= 0) this.key = page.readKeys(firstRank, firstRank + 1)[0]?.key;
  }

  addKey(key: ByteString, createRevision: Revision): void {
    const value = this.count(createRevision);
    const winsTie = value === this.firstValue && this.key !== undefined && key < this.key;
    if (value >= this.firstValue && !winsTie) return;
    this.firstValue = value;
    this.key = key;
  }

  /** Counts a key, and returns the value by which it is ordered; `Infinity` if it is not selected. */
  private count(createRevision: Revision): number {
    const { isNewestFirst, createRevisionMin, createRevisionMax } = this.order;
    if (createRevision > this.revision) return Infinity;
    this.keyCount++;
    if (createRevision < createRevisionMin || createRevision > createRevisionMax) return Infinity;
    this.selectedCount++;
    return isNewestFirst ? -createRevision : createRevision;
  }
}
