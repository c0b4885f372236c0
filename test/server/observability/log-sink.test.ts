// The log sink never blocks on its reader, and never drops lines without reporting it.

import { describe, expect, test } from 'vitest';
import { LogSink, logBufferBytesMax, type LogOutput } from '../../../src/server/observability/log-sink.js';
import { VirtualTime } from '../../fake-time.js';

type Done = Parameters<LogOutput['write']>[1];

/** An output that accepts at most `capacity` bytes until it is read. */
class Pipe implements LogOutput {
  capacity = Infinity;
  /** What the next writes fail with. */
  failure: string | undefined;
  text = '';
  writes = 0;
  isClosed = false;
  /** Writes that have started and not completed. */
  readonly inFlight: (() => void)[] = [];
  /** Writes complete only when the test calls `inFlight`. */
  isHeld = false;

  write(bytes: Uint8Array, done: Done): void {
    this.writes++;
    const response = (): void => {
      if (this.failure !== undefined) done(Object.assign(new Error(), { code: this.failure }), 0);
      else if (this.capacity === 0) done(Object.assign(new Error(), { code: 'EAGAIN' }), 0);
      else done(null, this.take(bytes));
    };
    if (this.isHeld) this.inFlight.push(response);
    else response();
  }

  writeSync(bytes: Uint8Array): number {
    if (this.capacity === 0) throw Object.assign(new Error(), { code: 'EAGAIN' });
    return this.take(bytes);
  }

  close(): void {
    this.isClosed = true;
  }

  private take(bytes: Uint8Array): number {
    const taken = bytes.subarray(0, this.capacity);
    this.capacity -= taken.length;
    this.text += Buffer.from(taken).toString();
    return taken.length;
  }
}

interface Bench {
  readonly sink: LogSink;
  readonly pipe: Pipe;
  readonly time: VirtualTime;
  readonly reported: number[];
}

function bench(): Bench {
  const time = new VirtualTime();
  const pipe = new Pipe();
  const reported: number[] = [];
  const { clock, timers } = time;
  const sink = new LogSink({ output: pipe, clock, timers, onDrain: (lines) => void reported.push(lines) });
  return { sink, pipe, time, reported };
}

const lineOf = (i: number): string => `line ${i} ${'x'.repeat(90)}\n`;

describe('the log sink', () => {
  test('writes whole lines in order, one write at a time', () => {
    const { sink, pipe } = bench();
    pipe.isHeld = true;
    const lines = Array.from({ length: 100 }, (_, i) => lineOf(i));
    for (const line of lines) sink.write(line);
    expect(pipe.inFlight).toHaveLength(1);
    for (let response = pipe.inFlight.shift(); response !== undefined; response = pipe.inFlight.shift()) {
      response();
      expect(pipe.inFlight.length).toBeLessThan(2);
      expect(pipe.text.endsWith('\n')).toBe(true);
    }
    expect(pipe.text).toBe(lines.join(''));
    // The first line alone, then as many as a pipe accepts atomically.
    expect(pipe.writes).toBe(1 + Math.ceil(99 / Math.floor(4_096 / lineOf(10).length)));
    expect([sink.bufferedBytes, sink.lostLineCount]).toEqual([0, 0]);
  });

  test('writes no terminal control characters', () => {
    const { sink, pipe } = bench();
    sink.write(`${JSON.stringify({ msg: 'peer \u009b2J\u202e\u001b[0m' })}\n`);
    expect(pipe.text).toBe('{"msg":"peer \\u009b2J\\u202e\\u001b[0m"}\n');
  });

  test('resumes after a short write, even within a line longer than a chunk', () => {
    const { sink, pipe, time } = bench();
    pipe.capacity = 10;
    const long = `${'ä'.repeat(10_000)}\n`;
    sink.write(long);
    sink.write(lineOf(1));
    for (let i = 0; i < 30_000 && sink.bufferedBytes > 0; i++) {
      pipe.capacity = 1_000;
      time.run(50);
    }
    expect(Buffer.byteLength(pipe.text)).toBe(Buffer.byteLength(long + lineOf(1)));
    expect(pipe.text.endsWith(lineOf(1))).toBe(true);
  });

  test('drops lines while the output is blocked, and reports how many afterwards', () => {
    const { sink, pipe, time, reported } = bench();
    pipe.capacity = 0;
    const count = 20_000;
    for (let i = 0; i < count; i++) sink.write(lineOf(i));
    expect(sink.bufferedBytes).toBeLessThanOrEqual(logBufferBytesMax);
    expect(sink.bufferedBytes).toBeGreaterThan(logBufferBytesMax - 200);
    const writes = pipe.writes;
    time.run(1_000);
    expect(pipe.writes - writes).toBeLessThanOrEqual(20);
    const lost = sink.lostLineCount;
    expect(reported).toEqual([]);
    pipe.capacity = Infinity;
    time.run(50);
    expect(reported).toEqual([lost]);
    expect(pipe.text.split('\n').length - 1).toBe(count - lost);
    expect(pipe.text.startsWith(lineOf(0))).toBe(true);
    // The same a second time.
    pipe.capacity = 0;
    for (let i = 0; i < count; i++) sink.write(lineOf(i));
    pipe.capacity = Infinity;
    time.run(50);
    expect(reported).toEqual([lost, sink.lostLineCount - lost]);
  });

  test('reserves extra buffer space for errors', () => {
    const { sink, pipe, time } = bench();
    pipe.capacity = 0;
    sink.lastLevel = 30;
    for (let i = 0; i < 20_000; i++) sink.write(lineOf(i));
    const lost = sink.lostLineCount;
    sink.lastLevel = 50;
    sink.write('why it ended\n');
    expect(sink.lostLineCount).toBe(lost);
    for (let i = 0; i < 20_000; i++) sink.write(lineOf(i));
    expect(sink.bufferedBytes).toBeLessThanOrEqual(logBufferBytesMax + 65_536);
    pipe.capacity = Infinity;
    time.run(50);
    expect(pipe.text).toContain('why it ended\n');
  });

  test('drops lines that cannot be written, and tries again with later ones', () => {
    const { sink, pipe, time, reported } = bench();
    pipe.failure = 'ENOSPC';
    sink.write(lineOf(1));
    sink.write(lineOf(2));
    expect(sink.lostLineCount).toBe(1);
    pipe.failure = undefined;
    time.run(50);
    expect(pipe.text).toBe(lineOf(2));
    expect(reported).toEqual([1]);
  });

  test('waits a limited time for its reader on close', async () => {
    const { sink, pipe, time } = bench();
    await sink.flush(1_000);
    pipe.capacity = 0;
    sink.write(lineOf(1));
    let isDone = false;
    const flushed = sink.flush(1_000).then(() => (isDone = true));
    time.run(900);
    await Promise.resolve();
    expect(isDone).toBe(false);
    pipe.capacity = Infinity;
    time.run(50);
    await flushed;
    expect(pipe.text).toBe(lineOf(1));
    pipe.capacity = 0;
    sink.write(lineOf(2));
    const failedFlush = sink.flush(1_000);
    time.run(1_000);
    await failedFlush;
  });

  test('writes the remaining lines synchronously on exit, after the write in progress', () => {
    const { sink, pipe } = bench();
    pipe.isHeld = true;
    for (let i = 0; i < 50; i++) sink.write(lineOf(i));
    sink.flushSync(1_000);
    const rest = Array.from({ length: 49 }, (_, i) => lineOf(i + 1)).join('');
    expect(pipe.text).toBe(rest);
    pipe.inFlight.shift()?.();
    expect(pipe.text).toBe(rest + lineOf(0));
    expect(pipe.inFlight).toHaveLength(0);
  });

  test('writes the lines that a full pipe rejected, on exit', () => {
    const { sink, pipe } = bench();
    pipe.capacity = 0;
    for (let i = 0; i < 3; i++) sink.write(lineOf(i));
    pipe.capacity = Infinity;
    sink.flushSync(1_000);
    expect(pipe.text).toBe(lineOf(0) + lineOf(1) + lineOf(2));
  });

  test('keeps its descriptor open until the write in progress has completed', () => {
    const { sink, pipe } = bench();
    pipe.isHeld = true;
    sink.write(lineOf(1));
    sink.close();
    expect(pipe.isClosed).toBe(false);
    sink.write(lineOf(2));
    pipe.inFlight.shift()?.();
    expect([pipe.isClosed, pipe.inFlight.length]).toEqual([true, 0]);
  });
});
