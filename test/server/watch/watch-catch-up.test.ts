// Watchers that replay history share their reads, become synced under constant writes, and yield to writes.

import { expect, test, vi } from 'vitest';
import { ReplayPacer } from '../../../src/server/watch/replay-pacer.js';
import type { Watcher } from '../../../src/server/watch/watcher.js';
import { WatchWorld } from './watch-world.js';

/** The watchers of these tests read all history, but only the first change is theirs. */
const firstOnly = { ranges: [{ start: 'first', end: 'first\0' }] };

function write(world: WatchWorld, changes = 1): void {
  world.write(new Map(Array.from({ length: changes }, (_, at) => [`key/${at}`, 'v'])));
  world.hub.onEntriesApplied();
}

/** A page of history holds 500 of the changes. */
function withHistory(changes: number): WatchWorld {
  const world = new WatchWorld(10_000_000);
  world.write(new Map([['first', 'v']]));
  for (let written = 0; written < changes; written += 100) write(world, 100);
  return world;
}

function expectAllSynced(world: WatchWorld): void {
  expect(world.hub.stats).toEqual({ live: world.readers.length, behind: 0 });
  world.settle();
  for (const reader of world.readers) reader.expectAtEnd();
}

test('watchers at the same position share each read', () => {
  const world = withHistory(900);
  const reads = vi.spyOn(world.bench.machine, 'readRevisions');
  for (let count = 0; count < 10; count++) world.open(firstOnly);
  world.bench.store.drain();
  expect(reads).toHaveBeenCalledTimes(2);
  expectAllSynced(world);
});

test('a reader that polls its progress is notified only if nothing else shows that it has caught up', () => {
  const world = withHistory(200);
  const unchanged = { ranges: [{ start: 'x', end: 'y' }] };
  const { revision } = world.bench.machine;
  const readers = [
    world.open({ ...unchanged, revision }, true),
    world.open(unchanged, true),
    world.open({ ...unchanged, revision }),
  ];
  const read = (): number[] => readers.map((reader) => reader.read(Infinity));
  expect(read()).toEqual([1, 1, 2]);
  world.bench.store.drain();
  expect(read()).toEqual([0, 1, 0]);
  world.time.run(1_000);
  expect(read()).toEqual([0, 0, 1]);
});

test('all watchers that share a read learn that its history is compacted', () => {
  const world = withHistory(200);
  world.compact(3);
  world.flush();
  const readers = [1, 2, 3].map(() => world.open({ resync: false }));
  world.settle();
  expect(readers.map(({ ended }) => ended)).toEqual(['COMPACTED', 'COMPACTED', 'COMPACTED']);
});

test('a watcher becomes synced although a write arrives during its last read, and gets that write', () => {
  const world = withHistory(0);
  write(world);
  world.open({});
  write(world);
  world.bench.store.step();
  expectAllSynced(world);
});

test('a long replay does not pause on an idle node', () => {
  const world = withHistory(4_000);
  world.open(firstOnly);
  world.bench.store.drain();
  expectAllSynced(world);
});

test('a long replay does not pause for writes that ended long before it', () => {
  const world = withHistory(4_000);
  const other = world.open({ ...firstOnly, from: 'now' });
  for (let count = 0; count < 20; count++) write(world);
  world.time.run(1_000);
  other.close();
  world.open(firstOnly);
  world.bench.store.drain();
  expect(world.hub.stats).toEqual({ live: 1, behind: 0 });
});

test('a long replay pauses after writes, and goes on when they stop', () => {
  const world = withHistory(4_000);
  world.open(firstOnly);
  for (let count = 0; count < 20; count++) write(world);
  world.bench.store.drain();
  expect(world.hub.stats.behind).toBe(1);
  world.time.run(50);
  world.bench.store.drain();
  expectAllSynced(world);
});

test('a paused replay gains on constant writes, however little time passes', () => {
  const world = withHistory(4_000);
  world.open(firstOnly);
  for (let written = 0; written < 4_000; written += 100) {
    write(world, 100);
    world.bench.store.drain();
  }
  expectAllSynced(world);
});

test('a replay may read twice as much as bulk writes add, also between small writes, but never without limit', () => {
  const pacer = new ReplayPacer(
    { nowMs: () => 0 },
    { set: () => ({}) as never, clear: vi.fn(), defer: vi.fn() },
    vi.fn(),
  );
  const watcher = { usedReplayCredit: -Infinity } as Watcher;
  for (const changes of [3_000, 3_000, Infinity, 3_000]) {
    pacer.onWritten(30, changes);
    pacer.onWritten(1, 1);
    let read = 0;
    for (; !pacer.isPaused(watcher) && read < 10_000; read += 500) pacer.charge(watcher, 500);
    expect(read).toBeGreaterThanOrEqual(changes === Infinity ? 2_000 : 6_000);
    expect(read).toBeLessThan(10_000);
  }
});
