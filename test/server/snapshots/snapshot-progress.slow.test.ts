// A snapshot reads ahead, reports how far it is, and keeps its progress across an interruption.

import { describe, expect, test } from 'vitest';
import { encodeGcProgress, gcProgressKey } from '../../../src/kv/records/schema.js';
import { World } from './snapshot-world.js';

function createPair(valueBytes: number, bytesPerMs: number) {
  const world = Object.assign(new World(), { bytesPerMs, windowBytes: 16_000_000, chunkBytesMax: 4 * valueBytes });
  world.formatLevel = 6;
  const [source, target] = [world.machine('n1'), world.machine('n2')];
  for (let i = 0; i < 30; i++) source.write(10, valueBytes);
  const transfer = (isDone = (): boolean => source.sender.installedCount > 0): void => {
    source.sender.start('n2');
    expect(world.time.run(200_000, isDone)).toBe(true);
  };
  return { world, source, target, transfer };
}

test('a transfer on a fast link waits for few reads, and buffers at most two pages', () => {
  const { world, source, transfer } = createPair(50_000, Infinity);
  world.latencyMs = 0;
  let [reads, readBytes, bufferedBytesMax] = [0, 0, 0];
  transfer(() => {
    const { bytesSent, bufferedBytes, installedCount } = source.sender;
    if (bytesSent + bufferedBytes > readBytes) reads++;
    readBytes = bytesSent + bufferedBytes;
    bufferedBytesMax = Math.max(bufferedBytesMax, bufferedBytes);
    return installedCount > 0;
  });
  expect(readBytes / reads).toBeGreaterThan(500_000);
  expect(bufferedBytesMax).toBeLessThan(4_600_000);
});

test('the receiver logs the percentage and the time left', () => {
  const { world, source, target, transfer } = createPair(1_000, 13);
  transfer();
  const [, percent, seconds] = /is at (\d+)%, about (\d+) s left/.exec(target.lines.join()) ?? [];
  expect(Number(percent) / 100).toBeCloseTo(5_000 / world.time.nowMs, 1);
  expect(Math.abs(5 + Number(seconds) - world.time.nowMs / 1_000)).toBeLessThan(2);
  expect(source.lines.join()).not.toContain('not gaining');
});

test.each([
  [5, false],
  [30, true],
])('with %i writes a second, a transfer is reported as outpaced: %s', (writes, isOutpaced) => {
  const { world, source } = createPair(1_000, 13);
  source.sender.start('n2');
  for (let second = 0; second < 12; second++) {
    source.write(writes, 1_000);
    world.time.run(1_000);
  }
  expect(source.lines.join().includes('warn the snapshot for node n2 is not gaining')).toBe(isOutpaced);
});

describe('an interrupted transfer', () => {
  function interrupt(isCollecting = false) {
    const pair = createPair(1_000, 100);
    const { world, source, target, transfer } = pair;
    const value = encodeGcProgress({ startedThroughRevision: 200, doneThroughRevision: 0 });
    if (isCollecting) source.store.writeBatch([{ type: 'put', key: gcProgressKey, value }], () => undefined);
    world.time.run(10);
    transfer(() => target.receiver.bytesWritten > 50_000);
    world.cut('n2');
    world.time.run(590_000);
    expect(source.openViews.size).toBe(1);
    return pair;
  }

  test.each<[string, (pair: ReturnType<typeof createPair>) => unknown]>([
    ['it has finished', ({ transfer }) => transfer()],
    ['ten minutes have passed', ({ world }) => world.time.run(10_000)],
    ['the member is removed', ({ source }) => (source.matchIndex = undefined)],
    ['the member has caught up', ({ source }) => (source.matchIndex = 30)],
    ['leadership is lost', ({ source }) => source.sender.cancelAll()],
  ])('pins history until %s', (_name, end) => {
    const pair = interrupt();
    end(pair);
    pair.world.time.run(1_000);
    expect(pair.source.openViews.size).toBe(0);
  });

  test.each([false, true])(
    'that began during garbage collection starts over only if its pin expired: %s',
    (hasExpired) => {
      const { source, target, transfer } = interrupt(true);
      if (hasExpired) source.openViews.clear();
      transfer(() => target.receiver.bytesWritten > 100_000);
      expect(target.stores.removed).toEqual(hasExpired ? ['db-2'] : []);
    },
  );
});
