// Tests the output of `kvorum watch` when a resync is interrupted, as by a lost connection, and restarts.

import { expect, test } from 'vitest';
import { formatNotice, toNotices, noticeToJson } from '../../src/cli/commands/watch-notices.js';
import { makeEntry } from '../../src/client/index.js';
import { WatchEvent, type WatchBatch } from '../../src/client/watch/types.js';

function partOfSet(keys: string, revision: number, isFirst: boolean, more: boolean): WatchBatch {
  const events = [...keys].map((key) => new WatchEvent(key, revision, makeEntry(key, 'x')));
  const position = { revision: more ? 0 : revision };
  return { kind: 'resync', reason: 'compacted', revision, events, more, isFirst, position };
}

test('an interrupted resync is followed by the start of a new one', () => {
  const batches = [partOfSet('ab', 7, true, true), partOfSet('a', 9, true, true), partOfSet('', 9, false, false)];
  const notices = batches.flatMap((batch) => [...toNotices(batch)]);
  expect(notices.map(formatNotice)).toEqual([
    '7\t\\resync\tcompacted',
    '7\ta\tx',
    '7\tb\tx',
    '9\t\\resync\tcompacted',
    '9\ta\tx',
    '9\t\\synced',
  ]);
  expect(noticeToJson(notices[0] ?? expect.unreachable())).toEqual({
    kind: 'resync',
    revision: 7,
    reason: 'compacted',
  });
});
