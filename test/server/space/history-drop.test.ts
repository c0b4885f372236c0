// How much history gives way to a full disk.

import { describe, expect, test } from 'vitest';
import { decideHistoryDrop } from '../../../src/server/space/core/history-drop-rule.js';
import { historyOf } from './history.js';

const need = (neededBytes: number, wantedBytes = neededBytes) => ({ neededBytes, wantedBytes });

describe('the rule', () => {
  test('drops the oldest history that frees the wanted space', () => {
    expect(decideHistoryDrop(historyOf(200), need(100, 295), 200_000)).toEqual({
      kind: 'drop',
      revision: 31,
      freedBytes: 300,
      throughMs: 30_000,
    });
    const compacted = historyOf(200, { compactedRevision: 31 });
    expect(decideHistoryDrop(compacted, need(100), 200_000)).toMatchObject({ revision: 42, freedBytes: 100 });
  });

  test('never drops the last minute', () => {
    expect(decideHistoryDrop(historyOf(200), need(1_900), 200_000)).toMatchObject({ throughMs: 140_000 });
    expect(decideHistoryDrop(historyOf(50), need(100), 59_000)).toEqual({ kind: 'tooRecent' });
    const rest = historyOf(200, { compactedRevision: 141 });
    expect(decideHistoryDrop(rest, need(100), 200_000)).toEqual({ kind: 'tooRecent' });
  });

  test('drops nothing if all history is less than the need', () => {
    expect(decideHistoryDrop(historyOf(200), need(1_991), 999_000)).toEqual({ kind: 'notTheCause' });
    expect(decideHistoryDrop(historyOf(200), need(1_990, 5_000), 999_000)).toMatchObject({ revision: 200 });
  });

  test('drops a burst after which no write was accepted, once', () => {
    const burst = { intervalMs: 1 };
    expect(decideHistoryDrop(historyOf(500, burst), need(4_000), 60_999)).toEqual({ kind: 'tooRecent' });
    expect(decideHistoryDrop(historyOf(500, burst), need(4_000), 61_000)).toMatchObject({ revision: 500 });
    const dropped = historyOf(500, { ...burst, compactedRevision: 500 });
    expect(decideHistoryDrop(dropped, need(4_000), 99_000)).toEqual({ kind: 'notTheCause' });
  });
});
