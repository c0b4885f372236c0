// Tests how the output of an HTTP/2 connection is combined into socket writes.

import { Writable } from 'node:stream';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Http2Output, OutputScheduler } from '../../src/transport/http2-output.js';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] }));
afterEach(() => void vi.useRealTimers());

const ack = '\0\0\x08\x06\x01\0\0\0\0any data';

async function ticks(count: number): Promise<void> {
  for (let tick = 0; tick < count; tick++) await new Promise((resolve) => setImmediate(resolve));
}

/** A socket that is not reading never completes a write. */
function open(isReading = true) {
  const written: string[] = [];
  const socket = new Writable({
    writev(parts, done) {
      written.push(parts.map(({ chunk }) => String(chunk)).join(''));
      if (isReading) done();
    },
  });
  const output = new Http2Output(socket, new OutputScheduler());
  /** Returns whether the writer may continue at once. */
  const write = (...texts: string[]): boolean => {
    const done = vi.fn();
    output.write(
      texts.map((text) => Buffer.from(text)),
      done,
    );
    return done.mock.calls.length > 0;
  };
  return { output, written, write };
}

test('the output of three ticks leaves in one write, and later output does not postpone it', async () => {
  const { written, write } = open();
  write('headers,', 'data,');
  await ticks(2);
  write('trailers');
  await ticks(1);
  expect(written).toEqual(['headers,data,trailers']);
});

test('the writer must wait once 16 KiB are unsent', async () => {
  const { output, write } = open(false);
  expect(write('x'.repeat(10_000))).toBe(true);
  await ticks(3);
  expect(write('x'.repeat(6_000))).toBe(true);
  expect(output.unsentBytes).toBe(16_000);
  expect(write('x'.repeat(384))).toBe(false);
});

test('a PING ACK waits for the next output', async () => {
  const { written, write } = open();
  write(ack);
  await ticks(5);
  write('response');
  await ticks(3);
  vi.advanceTimersByTime(1_000);
  expect(written).toEqual([`${ack}response`]);
});

test('a PING ACK is sent alone after 10 ms', () => {
  const { written, write } = open();
  for (let count = 1; count <= 2; count++) {
    write(ack);
    vi.advanceTimersByTime(10);
    expect(written).toEqual(Array(count).fill(ack));
  }
});

test('large output is written at once, after the output before it', () => {
  const { written, write } = open();
  const large = 'x'.repeat(20_000);
  write('small');
  write(large);
  expect(written).toEqual([`small${large}`]);
});
