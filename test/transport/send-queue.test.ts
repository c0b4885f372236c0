// Output that connections share: it is written in order and in slices, counted once, and paced.

import { describe, expect, test } from 'vitest';
import { LruValueCache } from '../../src/base/sharing.js';
import { OutputReservations, selectEvictions, type BufferHolder } from '../../src/transport/buffer-budget.js';
import { SendQueue } from '../../src/transport/send-queue.js';
import { encodeServerFrames, encodeStreamDataPrefix } from '../../src/wire/clients/response-codec.js';

const large = Buffer.alloc(25_000, 'l');

function queueOverSink() {
  const written: string[] = [];
  const chunks: Uint8Array[] = [];
  const callbacks: ((error?: Error) => void)[] = [];
  const queue = new SendQueue({
    write: (chunk, isLast, done) => {
      chunks.push(chunk);
      written.push(`${chunk.length}${isLast ? '.' : ''}`);
      if (done !== undefined) callbacks.push(done);
    },
    sliceBytes: () => 10_000,
    onEmptied: () => written.push('empty'),
  });
  queue.sendParts([Buffer.from('a'), Buffer.from('b'), large]);
  queue.send(Buffer.from('own'));
  return { queue, written, chunks, finish: (error?: Error) => callbacks.shift()?.(error) };
}

describe('a send queue', () => {
  test('writes a shared part uncopied, a slice at a time, and later messages after it', () => {
    const { queue, written, chunks, finish } = queueOverSink();
    expect([written, queue.queuedBytes, queue.retainedBytes(10_000)]).toEqual([['2', '10000'], 15_003, 3]);
    expect(queue.sharedBuffers[0]?.bytes).toBe(large);
    expect(chunks[1]?.buffer).toBe(large.buffer);
    for (let slice = 0; slice < 3; slice++) finish();
    expect(written).toEqual(['2', '10000', '10000', '5000.', '3.', 'empty']);
    expect([queue.queuedBytes, queue.retainedBytes(0), queue.sharedBuffers]).toEqual([0, 0, []]);
  });

  test('hands over the rest when it is flushed', () => {
    const { queue, written, finish } = queueOverSink();
    queue.flush();
    finish();
    expect(written).toEqual(['2', '10000', '15000.', '3.']);
  });

  test('writes nothing after a failed write', () => {
    const { queue, written, finish } = queueOverSink();
    finish(new Error('reset'));
    queue.sendParts([large]);
    expect(written).toEqual(['2', '10000']);
  });
});

describe('the budget', () => {
  const holding = (bytes: Uint8Array, queuedAtMs: number): BufferHolder => ({
    heldBytes: 0,
    sharedParts: [{ bytes, queuedAtMs }],
  });

  test('counts a buffer once, however many connections hold it', () => {
    const all = Array.from({ length: 1_000 }, () => holding(large, 0));
    expect(selectEvictions(all, large.length, 60_000)).toBeUndefined();
    expect(selectEvictions(all, large.length - 1, 60_000)?.totalBytes).toBe(large.length);
  });

  test('closes a stalled reader before a larger one that keeps reading', () => {
    const [healthy, stalled] = [holding(new Uint8Array(70), 59_900), holding(new Uint8Array(40), 0)];
    expect(selectEvictions([healthy, stalled], 100, 60_000)?.holders).toEqual([stalled]);
  });

  test('grants reservations up to a quarter, not counting what stalled readers hold', () => {
    const all: BufferHolder[] = [];
    const reservations = new OutputReservations(() => all, 1_600);
    while (all.length < 100 && reservations.reserve(10, 0)) all.push(holding(new Uint8Array(10), 0));
    expect(all.length).toBe(40);
    reservations.allowRemeasure();
    expect(reservations.reserve(10, 1_000)).toBe(false);
    reservations.allowRemeasure();
    expect(reservations.reserve(10, 3_000)).toBe(true);
  });
});

test('shared values are forgotten beyond their limit, the least recently used first', () => {
  const values = new LruValueCache<object>(25);
  const obtain = (name: string): object => values.getOrCreate(name, 10, () => ({}));
  const [a, b] = [obtain('a'), obtain('b'), obtain('a'), obtain('c')];
  expect([obtain('a') === a, obtain('b') === b]).toEqual([true, false]);
});

test.each([1, 255, 256, 65_535, 65_536])('a prefix and a payload of %i bytes make the usual message', (length) => {
  const frame = {
    kind: 'streamData',
    requestId: 300,
    sequence: 2 ** 33,
    payload: Buffer.alloc(length, 7),
  } as const;
  const joined = Buffer.concat([encodeStreamDataPrefix(frame), frame.payload]);
  expect(joined.equals(encodeServerFrames([frame]))).toBe(true);
});
