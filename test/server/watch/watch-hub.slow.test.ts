// The watch hub: under any order of writes, compactions and reads, each watch receives exactly its changes
// from the log.

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { Prng } from '../../../src/base/prng.js';
import type { KeySpan } from '../../../src/kv/commands.js';
import { subRevisionMax } from '../../../src/kv/records/schema.js';
import { mergeSpans, RangeIndex } from '../../../src/server/watch/range-index.js';
import { WatcherGroups } from '../../../src/server/watch/watcher-groups.js';
import type { WatchRequest } from '../../../src/wire/clients/watches.js';
import { WatchWorld } from './watch-world.js';

const keys = ['a', 'a/1', 'a/2', 'b', 'b/1', 'c', 'd'];

class TestRandom {
  private readonly random: Prng;

  constructor(seed: number) {
    this.random = new Prng(seed);
  }

  below(limit: number): number {
    return Math.floor(this.random.fraction() * limit);
  }

  oneOf<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }

  span(): KeySpan {
    const start = this.below(4) === 0 ? '' : this.oneOf(keys);
    const end = this.oneOf([undefined, `${start}\x00`, 'b', 'd']);
    return end !== undefined && end <= start ? { start, end: undefined } : { start, end };
  }
}

function requestOf(prng: TestRandom, newest: number): Partial<WatchRequest> {
  return {
    ranges: Array.from({ length: 1 + prng.below(3) }, () => prng.span()),
    from: prng.oneOf(['now', 'place', 'place', 'current']),
    revision: Math.max(0, newest + 2 - prng.below(12)),
    sub: prng.oneOf([subRevisionMax, subRevisionMax, prng.below(3)]),
    only: prng.oneOf(['all', 'all', 'puts', 'deletes']),
    keysOnly: prng.below(5) === 0,
    previous: prng.below(2) === 0,
    resync: prng.below(6) > 0,
  };
}

function step(world: WatchWorld, prng: TestRandom, valueBytes: number): void {
  const { bench, hub, time, readers } = world;
  const { revision } = bench.machine;
  const actions = [
    () => {
      const changes = new Map<string, string | undefined>();
      for (let left = prng.oneOf([1, 1, 1, 4]); left > 0; left--) {
        const value = prng.below(3) === 0 ? undefined : `${prng.below(1_000)}`.padEnd(prng.below(valueBytes));
        changes.set(prng.oneOf(keys), value);
      }
      world.write(changes);
    },
    () => hub.onEntriesApplied(),
    () => hub.onEntriesApplied(),
    () => readers.at(prng.below(readers.length))?.read(1 + prng.below(4)),
    () => readers.at(prng.below(readers.length))?.read(Infinity),
    () => bench.store.step(prng.below(4)),
    () => time.run(prng.oneOf([0, 5, 500])),
    () => {
      if (readers.length < 12) world.open(requestOf(prng, revision));
    },
    () => {
      if (prng.below(4) === 0) world.flush();
    },
    () => {
      if (prng.below(4) === 0 && revision > 0) world.compact(1 + prng.below(revision));
    },
    () => {
      if (prng.below(6) === 0) readers.at(prng.below(readers.length))?.close();
    },
  ];
  prng.oneOf(actions)();
}

describe('each watch receives exactly its changes from the log', () => {
  test.each([
    ['small values', 10, 1_000_000],
    ['values that fill what may wait', 150_000, 10_000_000],
    ['little room for all watches together', 20_000, 100_000],
  ])('with %s', (_name, valueBytes, waitingBytesMax) => {
    const met = new Set<string>();
    for (let seed = 1; seed <= 150; seed++) {
      const prng = new TestRandom(seed);
      const world = new WatchWorld(waitingBytesMax);
      try {
        for (let steps = 0; steps < 200; steps++) {
          world.hasMemory = seed % 3 > 0 || steps % 50 < 30;
          step(world, prng, valueBytes);
        }
        world.hasMemory = true;
        world.hub.onEntriesApplied();
        world.settle();
        for (const reader of world.readers) reader.expectAtEnd();
      } catch (error) {
        throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : ''}`, { cause: error });
      }
      for (const reader of world.readers) for (const kind of [...reader.met, reader.ended]) met.add(`${kind}`);
    }
    expect([...met].sort()).toEqual(['COMPACTED', 'begun', 'changes', 'entries', 'mark', 'resync', 'undefined']);
  });
});

test('a watch from now starts at the read barrier, not at the revision its node had when it was opened', () => {
  const world = new WatchWorld(1_000_000);
  const reader = world.open({ from: 'now' });
  // Committed before the watch was opened, but applied here only now.
  world.write(new Map([['a', '1']]));
  world.hub.onEntriesApplied();
  world.settle();
  expect([reader.met.has('begun'), reader.met.has('changes')]).toEqual([true, false]);
  world.write(new Map([['a', '2']]));
  world.hub.onEntriesApplied();
  world.settle();
  expect(reader.met.has('changes')).toBe(true);
});

describe('ranges', () => {
  const span = fc.oneof(
    fc
      .record({ start: fc.constantFrom('', ...keys), end: fc.constantFrom(undefined, 'b\0', 'aa', ...keys) })
      .filter(({ start, end }) => end === undefined || start < end),
    fc.constantFrom('a', 'b').map((key) => ({ start: key, end: `${key}\0` })),
  );

  test('share a group only if they are equal, whatever characters they contain', () => {
    const groups = new WatcherGroups(1);
    const bounds = ['', ',', ',1', ',1,', '-1', '1', '1,', '1,2', '2', '2,3', '3'];
    const spans = bounds.flatMap((start, at) => [undefined, ...bounds.slice(at + 1)].map((end) => ({ start, end })));
    const request = {
      from: 'now',
      revision: 0,
      sub: 0,
      only: 'all',
      keysOnly: false,
      previous: false,
      resync: false,
    } as const;
    for (const ranges of spans.flatMap((first) => spans.map((second) => [first, second]))) {
      const group = groups.groupFor({ ...request, ranges });
      expect(group.ranges).toEqual(mergeSpans(ranges));
      expect(groups.groupFor({ ...request, ranges: ranges.toReversed() })).toBe(group);
    }
  });

  test('are found by the keys they contain, after any additions and removals', async () => {
    await fc.assert(
      fc.property(fc.array(fc.record({ span, who: fc.nat(3), adds: fc.boolean() })), fc.nat(), (steps, seed) => {
        const index = new RangeIndex<number>(seed);
        const all = new Map<string, { span: KeySpan; who: number }>();
        for (const { span: of, who, adds } of steps) {
          const name = JSON.stringify([of.start, of.end, who]);
          if (adds) {
            index.add(of, who);
            all.set(name, { span: of, who });
          } else {
            index.remove(of, who);
            all.delete(name);
          }
        }
        for (const key of [...keys, '', 'e']) {
          const found: number[] = [];
          index.visitContaining(key, (who) => found.push(who));
          const expected = [...all.values()].filter(
            ({ span: { start, end } }) => key >= start && (end === undefined || key < end),
          );
          expect(found.sort()).toEqual(expected.map(({ who }) => who).sort());
        }
        for (const { span: of, who } of all.values()) index.remove(of, who);
        expect(index.size).toBe(0);
      }),
    );
  });

  test('are merged into as few as possible, covering the same keys', async () => {
    await fc.assert(
      fc.property(fc.array(span), (spans) => {
        const few = mergeSpans(spans);
        const holds = (all: readonly KeySpan[], key: string): number =>
          all.filter(({ start, end }) => key >= start && (end === undefined || key < end)).length;
        for (const key of [...keys, '', 'a/11', 'e']) {
          expect(holds(few, key)).toBe(holds(spans, key) > 0 ? 1 : 0);
        }
        for (const [at, { start }] of few.entries()) {
          const before = few[at - 1];
          if (before !== undefined) expect(before.end !== undefined && before.end < start).toBe(true);
        }
      }),
    );
  });
});
