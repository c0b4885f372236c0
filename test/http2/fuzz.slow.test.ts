// Fuzzes a connection with mostly valid frames, damaged at random, under an application that acts at random. Whatever
// arrives, the connection must not throw, must stay within its bounds, and must send only what the protocol allows.
// KVORUM_TEST_FUZZ_SECONDS runs further seeds for that long.

import { expect, test } from 'vitest';
import { assert } from '../../src/base/assert.js';
import { Prng } from '../../src/base/prng.js';
import { Http2Connection } from '../../src/http2/connection.js';
import { http2Limits } from '../../src/http2/limits.js';
import type { Http2Stream } from '../../src/http2/stream.js';
import { iterations } from '../iterations.js';
import { cpuTimeMs, testTimeoutMs } from '../waiting.js';
import * as wire from './peer.js';

const fuzzMs = 1_000 * Number(process.env['KVORUM_TEST_FUZZ_SECONDS'] ?? 0);
const limits = { ...http2Limits, streamsMax: 8, streamWindowBytes: 65_535, connectionWindowBytes: 200_000 };
const filler = Buffer.alloc(70_000, 'x');
/** Queues of input, control frames and one header block, and each stream's window. A queue may be half empty. */
const retainedBytesMax = 2 * (3 * 70_000 + limits.streamsMax * limits.streamWindowBytes);
/** A seed takes about a millisecond. */
const seedCpuMsMax = 2_000;
const growthBytesMax = 512 * 2 ** 20;

class Run {
  readonly outcomes = new Set<string>();
  private readonly random: Prng;
  private readonly connection: Http2Connection;
  private readonly open = new Set<Http2Stream>();
  /** Without damage, the run knows which windows it has granted. */
  private readonly damageRate: number;
  private readonly sentBytes = new Map<number, number>();
  private readonly grantedBytes = new Map<number, number>();
  private readonly endedIds = new Set<number>();
  private readonly begunIds = new Set<number>();
  private lastGoAwayId = Infinity;
  private lastAcceptedId = 0;
  private writtenBytes = 0;
  private nextId = 1;
  private nowMs = 0;

  constructor(seed: number) {
    this.random = new Prng(seed);
    this.damageRate = this.random.pick([0, 0, 0.01, 0.1]);
    const listener = { onRequest: (stream: Http2Stream) => this.accept(stream), onReady() {}, onWork() {} };
    this.connection = new Http2Connection(limits, listener, 0);
  }

  run(): void {
    const { random, connection } = this;
    this.send(Buffer.concat([wire.preface, wire.settings()]));
    for (let count = 0; count < 150 && !connection.isFinished; count++) {
      this.nowMs += random.integer(0, 50);
      if (connection.wantsInput) this.send(this.createFrames());
      if (random.chance(0.3) && this.open.size > 0) this.act(random.pick([...this.open]));
      if (random.chance(0.003)) connection.drain(this.nowMs);
      if (random.chance(0.5)) this.read();
      assert(connection.retainedBytes <= retainedBytesMax + this.writtenBytes, 'memory is bounded');
    }
    connection.close();
    this.read();
    assert(this.open.size === 0 && connection.retainedBytes === 0, 'a closed connection holds nothing');
    assert(connection.isFinished && !connection.canStep, 'a closed connection has no work');
  }

  private accept(stream: Http2Stream): void {
    assert(stream.id > this.lastAcceptedId && stream.id <= this.lastGoAwayId, 'only new streams are accepted');
    assert(this.open.add(stream).size <= limits.streamsMax, 'streams are limited');
    this.lastAcceptedId = stream.id;
    let isComplete = false;
    const onEvent = (): void => {
      assert(this.open.has(stream), 'a closed stream has no events');
      if (this.random.chance(0.3)) this.act(stream);
    };
    const onInput = (isEnd: boolean): void => {
      assert(!isComplete, 'nothing follows the end of a request');
      isComplete = isEnd;
      onEvent();
    };
    const onClose = (): void => assert(this.open.delete(stream), 'a stream closes once');
    stream.listener = { onData: () => onInput(false), onEnd: () => onInput(true), onSent: onEvent, onClose };
    stream.respond(wire.responseHeaders);
    onEvent();
  }

  private act(stream: Http2Stream): void {
    const choice = this.random.integer(0, 9);
    if (choice < 2) return stream.end(wire.responseTrailers);
    if (choice < 4) return stream.resume();
    if (choice < 5) return stream.pause();
    if (choice < 6) return stream.reset('CANCEL');
    const bytes = filler.subarray(0, this.random.pick([0, 1, 300, 300, 16_384, 70_000]));
    this.writtenBytes += bytes.length;
    stream.write(bytes, choice < 7 ? this.nowMs : undefined);
  }

  private createFrames(): Buffer {
    const { random } = this;
    const id = Math.max(1, this.nextId - 2 * random.integer(1, 4));
    const end = random.chance(0.2) ? wire.endStream : 0;
    const choice = this.nextId === 1 ? 0 : random.integer(0, 19);
    const size = random.pick([1, 1, 100, 16_000, 65_535]);
    if (choice < 5) return this.createRequest(end);
    if (choice < 11) return wire.data(id, filler.subarray(0, Math.min(size - 1, 16_384)), end);
    if (choice < 12) return wire.frame('DATA', end | wire.padded, id, '\x03abc\0\0\0');
    if (choice < 15) {
      const target = choice < 13 ? 0 : id;
      this.grantedBytes.set(target, (this.grantedBytes.get(target) ?? 0) + size);
      return wire.windowUpdate(target, size);
    }
    if (choice < 16) return wire.reset(id);
    if (choice < 17) return wire.frame('PING', random.integer(0, 1), 0, 'shutdown');
    if (choice < 18) return wire.settings([1, size], [4, size - 1]);
    if (choice < 19) return random.chance(0.1) ? wire.headers(id, end, [['a', 'b']]) : wire.ping();
    return wire.frame(random.pick(['PRIORITY', 'UNKNOWN'] as const), 0, id, wire.words(0), '\0');
  }

  private createRequest(flags: number): Buffer {
    const { random } = this;
    const id = (this.nextId += 2) - 2;
    const bytes = Buffer.concat([
      // A table size, :method, :scheme, :path, a Huffman-coded :authority, and a new entry with a reference to it.
      Buffer.from('3fe11f838684418cf1e3c2e5f23a6ba0ab90f4ff', 'hex'),
      wire.block([['a', 'x'.repeat(random.pick([0, 10, 3_000]))]], true),
      Buffer.alloc(random.pick([0, 1, 1, 6]), 0xbe),
      wire.block(random.chance(0.1) ? [['content-length', '99']] : []),
    ]);
    if (random.chance(0.7)) return wire.frame('HEADERS', flags | wire.endHeaders, id, bytes);
    const at = random.integer(0, bytes.length);
    return Buffer.concat([
      wire.frame('HEADERS', flags | wire.padded | wire.priority, id, '\x01\0\0\0\0\0', bytes.subarray(0, at), '\0'),
      wire.frame('CONTINUATION', wire.endHeaders, id, bytes.subarray(at)),
    ]);
  }

  private send(bytes: Buffer): void {
    const { random, connection } = this;
    while (random.chance(this.damageRate)) {
      const at = random.integer(0, Math.min(bytes.length - 1, random.pick([8, 40, 4_000])));
      bytes[at] = random.chance(0.5) ? random.integer(0, 255) : bytes.readUInt8(at) ^ (1 << random.integer(0, 7));
    }
    const at = random.integer(0, bytes.length);
    for (const piece of [bytes.subarray(0, at), bytes.subarray(at)]) {
      connection.receive(piece);
      if (random.chance(0.8)) assert(connection.step(this.nowMs) <= 3 * 8_192 + 16_500, 'a step is bounded');
    }
  }

  private read(): void {
    for (const frame of wire.parseFrames(this.connection.takeOutput(this.nowMs) ?? Buffer.alloc(0))) {
      const { type, flags, streamId, payload } = frame;
      assert(payload.length <= 16_384, 'frames fit');
      if (type === 'GOAWAY' || type === 'RST_STREAM') this.outcomes.add(wire.describeFrame(frame).replace(/ \d+/, ''));
      if (type === 'GOAWAY') {
        const lastId = payload.readUInt32BE(0);
        assert(lastId <= this.lastGoAwayId && lastId >= this.lastAcceptedId, 'GOAWAY covers all accepted streams');
        this.lastGoAwayId = lastId;
      }
      if (type === 'DATA' || type === 'HEADERS') assert(!this.endedIds.has(streamId), 'nothing follows an end');
      if (type === 'HEADERS') this.begunIds.add(streamId);
      if (type === 'RST_STREAM' || (type === 'HEADERS' && (flags & wire.endStream) !== 0)) this.endedIds.add(streamId);
      if (type !== 'DATA') continue;
      assert(flags === 0 && this.begunIds.has(streamId), 'data lies between headers and trailers');
      for (const id of this.damageRate === 0 ? [0, streamId] : []) {
        const sent = (this.sentBytes.get(id) ?? 0) + payload.length;
        this.sentBytes.set(id, sent);
        assert(sent <= 65_535 + (this.grantedBytes.get(id) ?? 0), 'data obeys the windows');
      }
    }
  }
}

test('no input makes a connection throw, grow or break the protocol', { timeout: testTimeoutMs + fuzzMs }, async () => {
  const outcomes = new Set<string>();
  const [endMs, residentBytes] = [performance.now() + fuzzMs, process.memoryUsage.rss()];
  let seed = 1;
  for (; seed <= iterations(20_000, 500) || performance.now() < endMs; seed++) {
    const run = new Run(seed);
    try {
      assert(cpuTimeMs(() => run.run()) < seedCpuMsMax, 'CPU time is bounded');
    } catch (error) {
      throw new Error(`seed ${seed} failed`, { cause: error });
    }
    for (const outcome of run.outcomes) outcomes.add(outcome);
    if (seed % 500 !== 0) continue;
    expect(process.memoryUsage.rss() - residentBytes).toBeLessThan(growthBytesMax);
    await new Promise((resolve) => setImmediate(resolve));
  }
  if (fuzzMs > 0) console.log(`${seed - 1} seeds passed, with these outcomes: ${[...outcomes].sort().join(', ')}`);
  const errors = ['PROTOCOL_ERROR', 'FRAME_SIZE_ERROR', 'COMPRESSION_ERROR', 'NO_ERROR'].map(
    (code) => `GOAWAY ${code}`,
  );
  const resets = ['PROTOCOL_ERROR', 'STREAM_CLOSED', 'REFUSED_STREAM', 'NO_ERROR'].map((code) => `RST_STREAM ${code}`);
  expect([...outcomes]).toEqual(expect.arrayContaining([...errors, ...resets]));
});
