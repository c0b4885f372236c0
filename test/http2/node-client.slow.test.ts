// `node:http2` as the client of an echo server in memory, with random windows, table sizes, padding and splits.
// nghttp2 checks the server's frames, and ends the session if one breaks a rule.

import { once } from 'node:events';
import { connect, constants, type ClientHttp2Session } from 'node:http2';
import { Duplex } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { Http2Connection } from '../../src/http2/connection.js';
import type { RequestHead } from '../../src/http2/fields.js';
import { encodeHeaderBlock } from '../../src/http2/hpack.js';
import { http2Limits, type Http2Limits } from '../../src/http2/limits.js';
import type { Http2Stream } from '../../src/http2/stream.js';
import { iterations } from '../iterations.js';
import { responseHeaders } from './peer.js';

function echo(stream: Http2Stream, head: RequestHead | undefined, random: Prng): void {
  const value = head?.get('x-value') ?? '';
  stream.respond(responseHeaders);
  stream.listener = {
    onData: (chunk) => {
      stream.write(chunk, random.chance(0.5) ? 0 : undefined);
      if (random.chance(0.7)) return;
      stream.pause();
      setImmediate(() => stream.resume());
    },
    onEnd: () => stream.end(encodeHeaderBlock({ 'x-value': value, 'x-path': head?.path ?? '' })),
    onSent: () => undefined,
    onClose: () => undefined,
  };
}

/** Returns the client's end of a connection that splits the bytes of both directions at random. */
function serve(limits: Http2Limits, random: Prng): Duplex {
  const split = (bytes: Buffer, use: (piece: Buffer) => void): void => {
    for (let at = 0; at < bytes.length;) {
      use(Buffer.from(bytes.subarray(at, (at += random.integer(1, random.pick([12, 500, 40_000]))))));
    }
  };
  let isScheduled = false;
  const work = (): void => {
    isScheduled = false;
    connection.step(performance.now());
    split(connection.takeOutput(performance.now()) ?? Buffer.alloc(0), (piece) => socket.push(piece));
    if (connection.canStep || connection.hasOutput) onWork();
  };
  const onWork = (): void => {
    if (!isScheduled) setImmediate(work);
    isScheduled = true;
  };
  const onRequest = (stream: Http2Stream, head: RequestHead | undefined): void => echo(stream, head, random);
  const connection = new Http2Connection(limits, { onRequest, onWork, onReady: onWork }, performance.now());
  const socket = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      split(chunk, (piece) => {
        connection.receive(piece);
        if (random.chance(0.5)) connection.step(performance.now());
      });
      onWork();
      setImmediate(done);
    },
  });
  return socket;
}

async function call(session: ClientHttp2Session, value: string, body: Buffer, path: string): Promise<void> {
  const stream = session.request({ ':method': 'POST', ':path': path, 'x-value': value });
  const [[trailers], received] = await Promise.all([once(stream.end(body), 'trailers'), buffer(stream)]);
  expect(trailers).toMatchObject({ 'x-value': value, 'x-path': path });
  expect(received.equals(body)).toBe(true);
}

const windows = fc.integer({ min: 65_535, max: 200_000 });
const clientSettings = fc.record({
  initialWindowSize: fc.oneof(fc.integer({ min: 1, max: 300 }), fc.integer({ min: 300, max: 1_000_000 })),
  headerTableSize: fc.integer({ min: 0, max: 8_192 }),
  maxFrameSize: fc.integer({ min: 16_384, max: 2 ** 24 - 1 }),
});
const scenarios = fc.record({
  seed: fc.nat(),
  limits: fc.record({ streamWindowBytes: windows, connectionWindowBytes: windows }),
  rounds: fc.array(clientSettings, { minLength: 1, maxLength: 3 }),
  maxDeflateDynamicTableSize: fc.integer({ min: 0, max: 4_096 }),
  paddingStrategy: fc.constantFrom(
    constants.PADDING_STRATEGY_NONE,
    constants.PADDING_STRATEGY_MAX,
    constants.PADDING_STRATEGY_CALLBACK,
  ),
});

test('every request and response arrives whole', async () => {
  const property = fc.property(scenarios, async ({ seed, limits, rounds, ...options }) => {
    const random = new Prng(seed);
    const socket = serve({ ...http2Limits, ...limits }, random);
    const session = connect('http://memory', { ...options, createConnection: () => socket });
    const text = (length: number): string =>
      String.fromCharCode(...random.bytes(length).map((byte) => 33 + (byte % 94)));
    const values = [1, 20, 20, 300, 3_000, 15_000].map((length) => text(random.integer(1, length)));
    try {
      for (const settings of rounds) {
        await new Promise((resolve) => session.settings(settings, resolve));
        const bytesMax = Math.min(300_000, 40 * settings.initialWindowSize);
        const calls = Array.from({ length: random.integer(1, 8) }, (_, at) => {
          const body = Buffer.alloc(random.integer(0, random.pick([10, bytesMax])), random.bytes(251));
          return call(session, random.pick(values), body, `/${at}`);
        });
        // The settings change again while the responses are being sent.
        session.settings({ ...settings, initialWindowSize: 2 * settings.initialWindowSize, headerTableSize: 0 });
        await Promise.all(calls);
      }
    } finally {
      session.destroy();
    }
  });
  await fc.assert(property, { numRuns: iterations(1_000, 25), endOnFailure: true });
});
