// Finds the tables of a database whose key ranges overlap, in the text of LevelDB's property `leveldb.sstables`.

import { lowerBound, type ByteString } from '../../base/bytes.js';

export interface ListedTable {
  readonly number: number;
  readonly bytes: number;
  /** The inclusive bounds of the table's keys. */
  readonly firstKey: ByteString;
  readonly lastKey: ByteString;
}

/** A table, and the inclusive bounds of a key range that it shares with one other table. */
export interface TableOverlap {
  readonly table: ListedTable;
  readonly firstKey: ByteString;
  readonly lastKey: ByteString;
}

/** `Version::DebugString` prints a table as ` 17:123['a' @ 5 : 1 .. 'd' @ 7 : 0]`. */
const tablePattern = /^ (\d+):(\d+)\['(.*)' @ \d+ : \d \.\. '(.*)' @ \d+ : \d\]$/gm;
/**
 * LevelDB escapes only unprintable bytes, and not the backslash. A key that spells such an escape is therefore
 * misread. That can cost a needless compaction or postpone one. history-scanner.ts detects such a key by its length.
 */
const escapePattern = /\\x([0189a-f][0-9a-f]|7f)/g;

/** Returns the tables of each level. Those of every level but 0 are disjoint and in key order. */
export function parseTableList(text: string): ListedTable[][] {
  return text
    .split(/^--- level \d+ ---$/m)
    .slice(1)
    .map((level) =>
      Array.from(level.matchAll(tablePattern), ([, number, bytes, firstKey = '', lastKey = '']) => ({
        number: Number(number),
        bytes: Number(bytes),
        firstKey: unescapeKey(firstKey),
        lastKey: unescapeKey(lastKey),
      })),
    );
}

/**
 * Returns one overlap for each table of `level` that overlaps a deeper table, or another table of level 0. It is an
 * overlap of more than one key if the table has any.
 */
export function findOverlaps(levels: readonly (readonly ListedTable[])[], level: number): TableOverlap[] {
  const tables = levels[level] ?? [];
  const deeperLevels = levels.slice(level + 1).map((each) => ({ each, lastKeys: each.map(({ lastKey }) => lastKey) }));
  return tables.flatMap((table) => {
    const candidates = deeperLevels.flatMap(({ each, lastKeys }) => {
      // The first table may only end with the key that `table` starts with.
      const at = lowerBound(lastKeys, table.firstKey);
      return each.slice(at, at + 2);
    });
    if (level === 0) candidates.push(...tables.filter((other) => other !== table));
    const shared = candidates.map((other) => ({
      table,
      firstKey: table.firstKey > other.firstKey ? table.firstKey : other.firstKey,
      lastKey: table.lastKey < other.lastKey ? table.lastKey : other.lastKey,
    }));
    return (
      shared.find(({ firstKey, lastKey }) => firstKey < lastKey) ??
      shared.find(({ firstKey, lastKey }) => firstKey === lastKey) ??
      []
    );
  });
}

function unescapeKey(text: string): ByteString {
  return text.replace(escapePattern, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 16)));
}
