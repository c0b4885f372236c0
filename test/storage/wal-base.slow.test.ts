// Logs that start after a base entry, whether created that way by a snapshot install or repair, or truncated
// while running.

import { describe, expect, it } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import type { LogEntry } from '../../src/raft/types.js';
import { createWal, walExists, type Wal } from '../../src/storage/wal/wal.js';
import { listSegments } from '../../src/storage/wal/segments.js';
import { readAll, World } from './wal-world.js';

const base = { index: 40, term: 6 };
const hardState = { currentTerm: 9, votedFor: 'n1', commitIndex: 40 };
const entry = (index: number, bytes = 10): LogEntry => ({
  index,
  term: 9,
  kind: 'command',
  payload: Buffer.alloc(bytes, index),
});

function appended(world: World, wal: Wal, first: number, last: number, bytes = 10): void {
  let done = 0;
  for (let index = first; index <= last; index++) wal.append({ entries: [entry(index, bytes)] }, () => done++);
  world.run();
  expect(done).toBe(last - first + 1);
}

describe('a log created with a base', () => {
  it('starts after it with its initial hard state, and accepts appends', () => {
    const world = new World(1);
    createWal(world.options(), { hardState, entries: [] }, base);
    const { wal, recoveredState } = world.open({ appliedIndexFloor: 40 });
    expect(recoveredState.hardState).toEqual(hardState);
    expect(recoveredState.log).toEqual({
      baseIndex: 40,
      baseTerm: 6,
      lastIndex: 40,
      termRuns: [],
      recentEntries: [],
    });
    appended(world, wal, 41, 300, 100);
    expect(listSegments(world.disk, 'wal').length).toBeGreaterThan(3);
    const again = world.open({ appliedIndexFloor: 40 });
    expect(again.recoveredState.log).toMatchObject({ baseIndex: 40, baseTerm: 6, lastIndex: 300 });
    expect(again.recoveredState.log.termRuns).toEqual([{ firstIndex: 41, term: 9 }]);
    expect(readAll(world, again.wal, 41, 300)).toHaveLength(260);
  });

  it('is corrupt if the store is before its base or beyond its end', () => {
    const world = new World(1);
    createWal(world.options(), { hardState, entries: [] }, base);
    expect(() => world.open({ appliedIndexFloor: 39 })).toThrow(/begins after entry 40.*applied only 39/);
    expect(() => world.open({ appliedIndexFloor: 41 })).toThrow(/ends here with entry 40.*applied 41/);
  });

  it('rejects an entry that does not follow its base', () => {
    const world = new World(1);
    const first = { ...entry(41), term: 5 };
    expect(() => createWal(world.options(), { hardState, entries: [first] }, base)).toThrow(/of the higher term 6/);
    expect(() => createWal(world.options(), { hardState, entries: [entry(40)] }, base)).toThrow(/is not contiguous/);
  });

  it('is complete or absent after a power cut at any step of its creation', () => {
    const found = { whole: 0, absent: 0 };
    for (let seed = 1; seed <= 20; seed++) {
      const world = new World(seed);
      world.disk.onChange = () => {
        const left = world.afterPowerCut(new Prng(world.random.uint32()));
        if (!walExists(left.disk, 'wal')) {
          found.absent++;
          return;
        }
        found.whole++;
        const { recoveredState } = left.open({ appliedIndexFloor: 40 });
        expect([recoveredState.hardState, recoveredState.log.baseIndex]).toEqual([hardState, 40]);
      };
      createWal(world.options(), { hardState, entries: [] }, base);
      world.disk.onChange = () => undefined;
      expect(walExists(world.afterPowerCut(new Prng(seed)).disk, 'wal')).toBe(true);
    }
    expect(Math.min(found.whole, found.absent)).toBeGreaterThan(0);
  });
});

describe('a log truncated while running', () => {
  /** Entries 1 .. 200, 100 bytes each, in segments of 8 KiB. */
  function filled(): { world: World; wal: Wal } {
    const world = new World(3);
    createWal(world.options(), { hardState: { ...hardState, commitIndex: 0 }, entries: [] });
    const { wal } = world.open();
    appended(world, wal, 1, 200, 100);
    wal.recordCommitIndex(200);
    return { world, wal };
  }

  it('returns the index that frees whole segments and retains the requested bytes', () => {
    const { world, wal } = filled();
    const before = wal.logBytes;
    expect(wal.truncatableIndex(before)).toBeUndefined();
    const index = wal.truncatableIndex(before / 2) ?? 0;
    expect(index).toBeGreaterThan(50);
    wal.truncatePrefix(index);
    world.run();
    expect(wal.logBytes).toBeGreaterThanOrEqual(before / 2);
    expect(wal.logBytes).toBeLessThan(before / 2 + 2 * 8_192);
    // Freeing the next segment would retain too little.
    expect(wal.truncatableIndex(wal.logBytes - 1)).toBeUndefined();
    expect(wal.truncatableIndex(0)).toBeGreaterThan(index);
  });

  it('gives a read in progress all requested entries or none, never a gap', () => {
    for (let steps = 0; steps < 40; steps++) {
      const { world, wal } = filled();
      const responses: (readonly LogEntry[])[] = [];
      wal.readEntries({ firstIndex: 5, lastIndex: 150, bytesMax: 1e6 }, (error, entries) => {
        expect(error).toBeUndefined();
        responses.push(entries);
      });
      for (let i = 0; i < steps; i++) world.step();
      wal.truncatePrefix(120);
      world.run();
      expect(responses).toHaveLength(1);
      const indexes = (responses[0] ?? []).map(({ index }) => index);
      expect(indexes).toEqual(indexes.length === 0 ? [] : indexes.map((_, i) => 5 + i));
      expect(readAll(world, wal, 121, 200)).toHaveLength(80);
    }
  });

  it('applies a later truncation that arrives while an earlier removal is in progress', () => {
    const { world, wal } = filled();
    wal.truncatePrefix(60);
    while (listSegments(world.disk, 'wal')[0] === 1) expect(world.step()).toBe(true);
    // The first segments are still being removed, and no further truncation follows.
    wal.truncatePrefix(190);
    world.run();
    const { log } = world.open({ appliedIndexFloor: 190 }).recoveredState;
    expect(log).toMatchObject({ baseIndex: 190, lastIndex: 200 });
    expect(wal.logBytes).toBeLessThan(3 * 8_192);
  });

  it('recovers the last durable base, whichever older segments survive', () => {
    let images = 0;
    for (let seed = 1; seed <= 12; seed++) {
      const { world, wal } = filled();
      const bases = [0];
      world.disk.onChange = () => {
        const left = world.afterPowerCut(new Prng(seed * 1_000 + images));
        images++;
        const { log } = left.open({ appliedIndexFloor: 200 }).recoveredState;
        expect(bases).toContain(log.baseIndex);
        expect(log.lastIndex).toBe(200);
        // A second crash in the repair and the next start are no worse.
        const again = left.afterPowerCut(new Prng(seed)).open({ appliedIndexFloor: 200 }).recoveredState.log;
        expect(again.baseIndex).toBe(log.baseIndex);
      };
      for (const index of [30, 31, 90, 180]) {
        bases.push(index);
        wal.truncatePrefix(index);
        world.run();
      }
      world.disk.onChange = () => undefined;
      expect(world.afterPowerCut(new Prng(seed)).open({ appliedIndexFloor: 200 }).recoveredState.log.baseIndex).toBe(
        180,
      );
    }
    expect(images).toBeGreaterThan(50);
  });
});
