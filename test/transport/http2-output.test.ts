// Tests how the output of an HTTP/2 connection is rewritten and combined into socket writes.

import { Writable } from 'node:stream';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { Http2Output } from '../../src/transport/http2-output.js';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

function frame(type: number, flags: number, streamId: number, payload: string): string {
  const header = Buffer.from([0, 0, 0, type, flags, 0, 0, 0, streamId]);
  header.writeUIntBE(payload.length, 0, 3);
  return header.toString('latin1') + payload;
}

const data = (payload: string, streamId = 1): string => frame(0, 0, streamId, payload);
const lastData = (payload: string, streamId = 1): string => frame(0, 1, streamId, payload);
const headers = (payload: string): string => frame(1, 4, 1, payload);
const trailers = (payload: string, streamId = 1): string => frame(1, 5, streamId, payload);
const ack = (payload = 'any data'): string => frame(6, 1, 0, payload);

/** A socket that is not reading never completes a write. */
function open(isReading = true) {
  const written: string[] = [];
  const socket = new Writable({
    writev(parts, done) {
      written.push(parts.map(({ chunk }) => (chunk as Buffer).toString('latin1')).join(''));
      if (isReading) done();
    },
  });
  const output = new Http2Output(socket);
  output.defaultTrailers = Buffer.from('ok');
  /** Returns whether the writer may continue at once. */
  const write = (...texts: string[]): boolean => {
    const done = vi.fn();
    output.write(
      texts.map((text) => Buffer.from(text, 'latin1')),
      done,
    );
    return done.mock.calls.length > 0;
  };
  return { written, write };
}

test('a response leaves in one write, with the default trailers', () => {
  const { written, write } = open();
  write(headers('status'), lastData('value'));
  expect(written).toEqual([headers('status') + data('value') + trailers('ok')]);
});

test('only streams that end with data get trailers, wherever the output is split', () => {
  // A payload that looks like frames must stay as it is.
  const payload = ack() + lastData('x');
  const input = lastData(payload, 3) + data('a') + trailers('error') + lastData('', 5);
  const expected =
    data(payload, 3) + trailers('ok', 3) + data('a') + trailers('error') + data('', 5) + trailers('ok', 5);
  for (let at = 0; at <= input.length; at++) {
    const { written, write } = open();
    write(input.slice(0, at), input.slice(at, at + 2));
    write(input.slice(at + 2));
    expect(written.join('')).toBe(expected);
  }
});

test('the writer must wait once 16 KiB are unsent', () => {
  const { write } = open(false);
  expect(write(data('x'.repeat(10_000)))).toBe(true);
  expect(write(data('x'.repeat(6_000)))).toBe(true);
  expect(write(data('x'.repeat(357)))).toBe(false);
});

test('a PING ACK leaves with the first output after 100 ms', () => {
  const { written, write } = open();
  write(ack());
  vi.advanceTimersByTime(99);
  write(data('first'));
  vi.advanceTimersByTime(1);
  write(data('second'));
  vi.advanceTimersByTime(1_000);
  expect(written).toEqual([data('first'), data('second') + ack()]);
});

test('a PING ACK leaves alone after 250 ms', () => {
  const { written, write } = open();
  for (let count = 1; count <= 2; count++) {
    write(ack());
    vi.advanceTimersByTime(250);
    expect(written).toEqual(Array(count).fill(ack()));
  }
});

test('a PING ACK leaves at once with large output, or when another one follows', () => {
  const { written, write } = open();
  const large = data('x'.repeat(20_000));
  write(ack('first...'), ack('second..'));
  write(large);
  expect(written).toEqual([ack('first...'), large + ack('second..')]);
});

test('a PING ACK never interrupts a frame', () => {
  const { written, write } = open();
  const response = data('response');
  write(ack(), response.slice(0, 5));
  vi.advanceTimersByTime(250);
  write(response.slice(5, 12));
  write(response.slice(12));
  expect(written.join('')).toBe(response + ack());
});
