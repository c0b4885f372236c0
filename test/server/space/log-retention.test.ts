// When and where the log is truncated: the entry and byte limits, what delays truncation, and for how long.

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { PeerProgress } from '../../../src/raft/raft.js';
import { defaultNodeConfig } from '../../../src/server/config/node-config.js';
import { decideTruncation, spareSegmentLimit } from '../../../src/server/space/core/log-retention.js';

interface Facts {
  readonly base: number;
  readonly last: number;
  readonly durable: number;
  readonly applied: number;
  readonly bytes: number;
  readonly sealed: number;
  readonly matches: readonly number[];
  /**
   * When the followers last responded. The current time is 60,000 ms, and the election timeout is 1,000 ms.
   */
  readonly lastContactMs: number;
  readonly pinned: number | undefined;
  readonly quotaBytes?: number;
  readonly space?: 'scarce' | 'short' | 'low';
}

const quiet: Facts = {
  base: 1_000,
  last: 1_050,
  durable: 1_050,
  applied: 10_000,
  bytes: 0,
  sealed: 0,
  matches: [],
  lastContactMs: 60_000,
  pinned: undefined,
};

const followerAt = (matchIndex: number, lastContactMs: number): PeerProgress => ({
  peer: 'n2',
  mode: 'replicate',
  matchIndex,
  nextIndex: matchIndex + 1,
  appliedIndex: matchIndex,
  resetCount: 0,
  inFlightMessages: 0,
  inFlightBytes: 0,
  lastContactMs,
  hasResponded: true,
});

/** Where a log with limits of 100 entries and 1,000 bytes is truncated, or `undefined` if it is not. */
function cut(change: Partial<Facts>): { index: number | undefined; kept: number | undefined } {
  const facts = { ...quiet, ...change };
  let kept: number | undefined;
  const config = {
    snapshot: { logEntriesMax: 100, logBytesMax: 1_000 },
    raft: { electionTimeoutMsMax: 1_000 },
    wal: { quotaBytes: facts.quotaBytes ?? 1_000_000 },
  };
  const log = {
    baseIndex: facts.base,
    lastIndex: facts.last,
    appliedIndex: facts.applied,
    durableAppliedIndex: facts.durable,
    pinnedIndex: facts.pinned,
    bytes: facts.bytes,
    sizes: { truncatableIndex: (bytes: number) => ((kept = bytes), facts.sealed) },
  };
  const followers = facts.matches.map((matchIndex) => followerAt(matchIndex, facts.lastContactMs));
  const index = decideTruncation({ log, followers, nowMs: 60_000 }, config, facts.space ?? 'ample');
  return { index, kept };
}

describe('a log within its limits', () => {
  test('is not truncated', () => {
    expect(cut({}).index).toBeUndefined();
    expect(cut({ last: 1_100, durable: 1_100, bytes: 1_000 }).index).toBeUndefined();
  });
});

describe('a log over its limits is truncated to half of them', () => {
  test('by entries', () => {
    expect(cut({ last: 1_101, durable: 1_101 }).index).toBe(1_051);
    expect(cut({ last: 1_900, durable: 1_900 }).index).toBe(1_850);
  });

  test('by bytes', () => {
    expect(cut({ bytes: 1_001, sealed: 1_020 })).toEqual({ index: 1_020, kept: 500 });
    // A single active segment cannot be truncated.
    expect(cut({ bytes: 5_000, sealed: 1_000 }).index).toBeUndefined();
    expect(cut({ bytes: 5_000, sealed: 0 }).index).toBeUndefined();
  });

  test('by whichever limit removes more', () => {
    const both = { last: 1_200, durable: 1_200, bytes: 1_500 };
    expect(cut({ ...both, sealed: 1_100 }).index).toBe(1_150);
    expect(cut({ ...both, sealed: 1_180 }).index).toBe(1_180);
  });
});

describe('truncation never passes the durable index of the store', () => {
  test('however far the log is over its limits', () => {
    expect(cut({ last: 9_000, durable: 1_010 }).index).toBe(1_010);
    expect(cut({ last: 9_000, durable: 1_000 }).index).toBeUndefined();
    expect(cut({ last: 9_000, durable: 9_000, applied: 1_010 }).index).toBe(1_010);
    expect(cut({ bytes: 90_000, sealed: 1_049, durable: 1_003 }).index).toBe(1_003);
  });
});

describe('live followers hold back truncation', () => {
  const followed = { last: 1_150, durable: 1_150 };

  test('to the match index of the slowest', () => {
    expect(cut({ ...followed, matches: [1_150, 1_090] }).index).toBe(1_090);
    expect(cut({ ...followed, matches: [1_150, 1_149] }).index).toBe(1_100);
    expect(cut({ ...followed, matches: [1_000] }).index).toBeUndefined();
    expect(cut({ ...followed, matches: [0] }).index).toBeUndefined();
  });

  test('unless they have been silent for an election timeout', () => {
    expect(cut({ ...followed, matches: [1_090], lastContactMs: 59_000 }).index).toBe(1_090);
    expect(cut({ ...followed, matches: [1_090], lastContactMs: 58_999 }).index).toBe(1_100);
  });

  test('up to twice the limits', () => {
    expect(cut({ last: 1_200, durable: 1_200, matches: [1_001] }).index).toBe(1_001);
    expect(cut({ last: 1_201, durable: 1_201, matches: [1_001] }).index).toBe(1_151);
    expect(cut({ bytes: 2_000, sealed: 1_030, matches: [1_001] }).index).toBe(1_001);
    expect(cut({ bytes: 2_001, sealed: 1_030, matches: [1_001] }).index).toBe(1_030);
  });
});

describe('running snapshots hold back truncation', () => {
  test('to the entries after their views, up to four times the limits', () => {
    expect(cut({ last: 1_150, durable: 1_150, pinned: 1_020 }).index).toBe(1_020);
    expect(cut({ last: 1_150, durable: 1_150, pinned: 990 }).index).toBeUndefined();
    expect(cut({ last: 1_400, durable: 1_400, pinned: 1_020, matches: [1_001] }).index).toBe(1_020);
    expect(cut({ last: 1_401, durable: 1_401, pinned: 1_020, matches: [1_001] }).index).toBe(1_351);
    expect(cut({ bytes: 4_000, sealed: 1_040, pinned: 1_020 }).index).toBe(1_020);
    expect(cut({ bytes: 4_001, sealed: 1_040, pinned: 1_020 }).index).toBe(1_040);
  });

  test('until their pin is released', () => {
    expect(cut({ last: 1_150, durable: 1_150, pinned: undefined }).index).toBe(1_100);
  });
});

describe('neither a follower nor a snapshot holds back truncation', () => {
  const held = { bytes: 1_600, sealed: 1_040, pinned: 1_020, matches: [1_001] };

  test('above three quarters of the quota', () => {
    expect(cut({ ...held, quotaBytes: 2_200 }).index).toBe(1_001);
    expect(cut({ ...held, quotaBytes: 2_000 }).index).toBe(1_040);
  });

  test('on a disk that will soon be nearly full', () => {
    expect(cut({ ...held, space: 'scarce' }).index).toBe(1_040);
  });
});

test('on a disk that is short of space, the log keeps only what the store lacks', () => {
  const small = { bytes: 600, sealed: 1_040, matches: [1_001] };
  expect(cut({ ...small, space: 'scarce' }).index).toBeUndefined();
  expect(cut({ ...small, space: 'short' })).toEqual({ index: 1_040, kept: 0 });
  expect(cut({ ...small, space: 'short', durable: 1_030 }).index).toBe(1_030);
});

test('a snapshot keeps its part of a small log until the disk is nearly full', () => {
  const small = { bytes: 600, sealed: 1_040, pinned: 1_020 };
  expect(cut({ ...small, space: 'short' }).index).toBe(1_020);
  expect(cut({ ...small, space: 'low' }).index).toBe(1_040);
});

test('the log keeps as many spares as a truncation frees, plus one', () => {
  expect(spareSegmentLimit(defaultNodeConfig)).toBe(3);
  const wal = { ...defaultNodeConfig.wal, segmentBytes: 16 * 1_048_576 };
  expect(spareSegmentLimit({ ...defaultNodeConfig, wal })).toBe(9);
});

test('for any input, truncation only moves forward, never passes the store, and respects pins within their limits', async () => {
  const index = fc.integer({ min: 900, max: 2_000 });
  const property = fc.property(
    fc.record({
      base: fc.constant(1_000),
      last: fc.integer({ min: 1_000, max: 2_000 }),
      durable: fc.integer({ min: 1_000, max: 2_000 }),
      bytes: fc.integer({ min: 0, max: 6_000 }),
      sealed: index,
      matches: fc.array(index, { maxLength: 4 }),
      pinned: fc.option(index, { nil: undefined }),
    }),
    (facts) => {
      const found = cut(facts).index;
      if (found === undefined) return;
      const times = Math.max((facts.last - facts.base) / 100, facts.bytes / 1_000);
      expect(times).toBeGreaterThan(1);
      expect(found).toBeGreaterThan(facts.base);
      expect(found).toBeLessThanOrEqual(facts.durable);
      if (times <= 2) for (const match of facts.matches) expect(found).toBeLessThanOrEqual(match);
      if (times <= 4 && facts.pinned !== undefined) expect(found).toBeLessThanOrEqual(facts.pinned);
    },
  );
  await fc.assert(property, { numRuns: 500 });
});
