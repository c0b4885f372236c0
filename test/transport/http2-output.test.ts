// Tests how the output of an HTTP/2 connection is combined into socket writes.

import { Writable } from 'node:stream';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Http2Output, OutputScheduler } from '../../src/transport/http2-output.js';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

const ack = (payload: string): string => `\0\0\x08\x06\x01\0\0\0\0${payload.repeat(8)}`;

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

test('a PING ACK joins the first output after 100 ms', async () => {
  const { written, write } = open();
  write(ack('a'));
  write('early');
  await ticks(3);
  vi.advanceTimersByTime(100);
  write('late');
  await ticks(3);
  vi.advanceTimersByTime(1_000);
  expect(written).toEqual(['early', `${ack('a')}late`]);
});

test('a PING ACK is sent alone after 200 ms', () => {
  const { written, write } = open();
  write(ack('a'));
  vi.advanceTimersByTime(200);
  expect(written).toEqual([ack('a')]);
});

test('PING ACKs stay in order, and data that looks like one stays in its frame', async () => {
  const { written, write } = open();
  write(ack('a'));
  write(ack('b'));
  write(ack('c'));
  write('frame header', ack('d'));
  await ticks(3);
  expect(written).toEqual([`${ack('a')}${ack('b')}${ack('c')}frame header${ack('d')}`]);
});

test('large output is written at once, with a withheld PING ACK', () => {
  const { written, write } = open();
  const large = 'x'.repeat(20_000);
  write(ack('a'));
  write(large);
  expect(written).toEqual([large + ack('a')]);
});
