// Watchers share the payloads of large changes, and wait while no memory can be reserved to send them.

import { expect, test, vi } from 'vitest';
import { WatchWorld, type Reader } from './watch-world.js';

const large = (letter: string): string => letter.repeat(70_000);
const largePayloads = (...readers: Reader[]): Set<Uint8Array> =>
  new Set(readers.flatMap(({ payloads }) => payloads.filter(({ length }) => length > 70_000)));

function write(world: WatchWorld, ...changes: [string, string][]): void {
  world.write(new Map(changes));
  world.hub.onEntriesApplied();
}

test('a large change is encoded once for watchers of different ranges, whether they are synced or catching up', () => {
  const world = new WatchWorld(10_000_000);
  const live = [world.open({}), world.open({ ranges: [{ start: 'a', end: 'c' }] })];
  write(world, ['d', 'small'], ['a', large('1')]);
  world.settle();
  world.flush();
  const late = world.open({ ranges: [{ start: 'a', end: 'b' }] });
  const current = [world.open({ from: 'current' }), world.open({ from: 'current' })];
  world.settle();
  for (const reader of world.readers) reader.expectAtEnd();
  expect([largePayloads(...live, late).size, largePayloads(...current).size]).toEqual([1, 1]);
});

test('a payload is released when no large change has been sent for a while', () => {
  const world = new WatchWorld(10_000_000);
  const live = [world.open({}), world.open({})];
  write(world, ['a', large('1')]);
  world.settle();
  world.flush();
  const payloadsWithLateReader = (delayMs: number): number => {
    world.time.run(delayMs);
    const late = world.open({});
    world.settle();
    late.expectAtEnd();
    return largePayloads(...live, late).size;
  };
  expect([8_000, 8_000, 11_000].map(payloadsWithLateReader)).toEqual([1, 1, 2]);
});

test('a change is not shared between watchers that get it differently', () => {
  const world = new WatchWorld(10_000_000);
  const onlyA = [{ start: 'a', end: 'b' }];
  for (const request of [{}, { previous: true }, { keysOnly: true }, { ranges: onlyA }]) world.open(request);
  // The revision continues after `a` for all but the last watcher.
  for (const letter of '12') write(world, ['a', large(letter)], ['b', large(letter)]);
  world.settle();
  for (const reader of world.readers) reader.expectAtEnd();
});

test('without memory, large changes and history wait, and follow in order once there is some', () => {
  const world = new WatchWorld(10_000_000);
  const [all, small] = [world.open({}), world.open({ ranges: [{ start: 'b', end: 'c' }] })];
  const reads = vi.spyOn(world.bench.machine, 'readRevisions');
  world.hasMemory = false;
  for (const letter of '123456') write(world, ['a', large(letter)], ['b', letter]);
  const late = world.open({});
  world.settle();
  small.expectAtEnd();
  expect([largePayloads(all, late).size, reads.mock.calls.length]).toEqual([0, 0]);
  const wake = vi.spyOn(all, 'wake');
  world.hasMemory = true;
  world.time.run(100);
  expect(wake).toHaveBeenCalled();
  world.settle();
  for (const reader of world.readers) reader.expectAtEnd();
});
