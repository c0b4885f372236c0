// The known floods of HTTP/2, against one connection in memory. Each ends the connection or stays within bounds.

import { expect, test } from 'vitest';
import {
  ack,
  block,
  data,
  describeFrame,
  endHeaders,
  endStream,
  frame,
  headers,
  initialWindow,
  Peer,
  ping,
  requestFields,
  reset,
  responseHeaders,
  settings,
  windowUpdate,
  words,
} from './peer.js';

type Flood = (streamId: number) => Buffer[];

/** Sends rounds on new stream ids until the connection fails. Returns their count and the last frame. */
function flood(peer: Peer, round: Flood, roundsMax: number): { rounds: number; last: string } {
  let rounds = 0;
  let last = '';
  while (rounds < roundsMax && !peer.connection.hasFailed) {
    const firstId = 10_001 + 2 * rounds;
    peer.send(...Array.from({ length: 100 }, (_, at) => round(firstId + 2 * at)).flat());
    rounds += 100;
    const lastFrame = peer.read().at(-1);
    if (lastFrame !== undefined) last = describeFrame(lastFrame);
    peer.requests.clear();
  }
  return { rounds, last };
}

const repeat =
  (bytes: Buffer): Flood =>
  () => [bytes];
const openStreams = (count: number): Buffer[] =>
  Array.from({ length: count }, (_, at) => headers(2 * at + 1, endStream));

test.each<[string, Flood, number]>([
  ['PING', repeat(ping()), 10_000],
  ['PING ACK', repeat(frame('PING', ack, 0, '12345678')), 10_000],
  ['SETTINGS', repeat(settings()), 10_000],
  ['SETTINGS ACK', repeat(frame('SETTINGS', ack, 0)), 10_000],
  ['SETTINGS with many entries', repeat(frame('SETTINGS', 0, 0, Buffer.alloc(16_380))), 0],
  ['PRIORITY', (id) => [frame('PRIORITY', 0, id, words(0), '\0')], 10_000],
  ['WINDOW_UPDATE', repeat(windowUpdate(0, 1)), 10_000],
  ['GOAWAY', repeat(frame('GOAWAY', 0, 0, words(0, 0))), 10_000],
  ['unknown frames', repeat(frame('UNKNOWN', 0, 0)), 10_000],
  ['empty DATA', repeat(data(1, '')), 10_000],
  ['empty CONTINUATION', (id) => [frame(id === 10_001 ? 'HEADERS' : 'CONTINUATION', 0, 10_001)], 0],
  ['resets by the client', (id) => [headers(id), reset(id)], 65_536],
  ['resets of idle streams', (id) => [reset(id)], 65_536],
  ['resets of one stream', repeat(reset(1)), 65_536],
  ['resets that the server is made to send', (id) => [headers(id), windowUpdate(id, 0)], 65_536],
  ['malformed requests', (id) => [frame('HEADERS', endHeaders, id)], 65_536],
  ['streams above the limit', (id) => [headers(id)], 65_536 + 4_096],
])('a flood of %s ends the connection', (_name, round, allowed) => {
  const peer = Peer.connect();
  peer.send(headers(1));
  const { rounds, last } = flood(peer, round, allowed + 1_000);
  expect(last).toMatch(/^GOAWAY \d+ ENHANCE_YOUR_CALM$/);
  expect(Math.abs(rounds - allowed)).toBeLessThanOrEqual(100);
  expect(peer.connection.retainedBytes).toBe(0);
});

test('a header block ends the connection as soon as it exceeds 64 KiB', () => {
  const peer = Peer.connect();
  const more = frame('CONTINUATION', 0, 1, Buffer.alloc(16_384));
  expect(peer.exchange(frame('HEADERS', 0, 1), more, more, more, more)).toEqual([]);
  expect(peer.connection.retainedBytes).toBe(65_536);
  expect(peer.exchange(frame('CONTINUATION', 0, 1, 'a'))).toEqual(['GOAWAY 0 ENHANCE_YOUR_CALM']);
});

test('changes of the initial window count by the streams that they visit', () => {
  const peer = Peer.connect();
  peer.send(...openStreams(4_096));
  expect(flood(peer, (id) => [initialWindow(id)], 100).last).toBe('GOAWAY 8191 ENHANCE_YOUR_CALM');
});

test('what a busy client sent during a pause of 20 s is no flood', () => {
  const peer = Peer.connect();
  peer.nowMs = 20_000;
  const round: Flood = (id) => [headers(id), reset(id), ping(), windowUpdate(0, 1)];
  expect(flood(peer, round, 70_000)).toEqual({ rounds: 70_000, last: 'PING ack 12345678' });
});

test('headers that expand to 64 MB are not collected, and the connection stays usable', () => {
  const peer = Peer.connect();
  peer.send(frame('HEADERS', endHeaders, 1, block(requestFields), block([['a', 'x'.repeat(4_000)]], true)));
  const expanding = frame('HEADERS', endHeaders, 3, block(requestFields), Buffer.alloc(16_000, 0xbe));
  const emptyFields = frame('HEADERS', endHeaders, 5, block(requestFields), Buffer.alloc(16_002));
  expect(peer.exchange(expanding, emptyFields, headers(7))).toEqual([]);
  expect([...peer.requests.values()].map(({ head }) => head?.path)).toEqual(['/', undefined, undefined, '/']);
});

test('a client that never reads is no longer read, and is served again when it reads', () => {
  const peer = Peer.connect();
  let sent = 0;
  for (; peer.connection.wantsInput && sent < 5_000; sent += 100)
    peer.send(...Array.from({ length: 100 }, () => ping()));
  expect(sent).toBeLessThan(5_000);
  expect(peer.connection.retainedBytes).toBeLessThan(131_072);
  expect([peer.read().length, peer.connection.wantsInput]).toEqual([sent, true]);
});

test('a response that is never read keeps its stream open, so the limit on streams bounds them', () => {
  const peer = Peer.connect({ streamsMax: 10 });
  peer.onRequest = ({ id }) => peer.respond(id, Buffer.alloc(1_000));
  peer.send(...openStreams(100));
  expect(peer.requests.size).toBe(10);
  expect(peer.connection.retainedBytes).toBeGreaterThan(10_000);
});

test('a window of one byte is served, and the whole response counts until its last byte is sent', () => {
  const peer = Peer.connect();
  peer.exchange(initialWindow(1), headers(1, endStream));
  peer.respond(1, Buffer.alloc(12_000));
  peer.read();
  for (let count = 2; count < 12_000; count++) {
    peer.send(windowUpdate(1, 1), windowUpdate(0, 1));
    peer.read();
  }
  expect(peer.connection.retainedBytes).toBeGreaterThan(12_000);
  expect(peer.exchange(windowUpdate(1, 1))).toEqual(['DATA 1 1', 'HEADERS 1 end']);
});

test('one step handles a bounded amount of input, also of a stream that was paused', () => {
  const peer = Peer.connect();
  peer.connection.receive(Buffer.concat(openStreams(4_000)));
  peer.connection.step(0);
  expect(peer.requests.size).toBe(Math.ceil(8_192 / 12));
  peer.onRequest = (stream) => stream.pause();
  peer.send(headers(9_001), data(9_001, Buffer.alloc(16_384)), data(9_001, Buffer.alloc(16_384)));
  peer.stream(9_001).resume();
  peer.connection.step(0);
  expect(peer.requests.get(9_001)?.body).toHaveLength(8_192);
});

test.each([
  ['its own', undefined, 262_144, 1_000_000],
  ['shared', 0, 65_536, 0],
])('one piece of output has a bounded amount of %s bytes', (_name, sharedAtMs, pieceBytes, retainedBytes) => {
  const peer = Peer.connect();
  peer.exchange(initialWindow(2 ** 30), windowUpdate(0, 2 ** 30), headers(1, endStream));
  peer.stream(1).respond(responseHeaders);
  peer.stream(1).write(Buffer.alloc(1_000_000), sharedAtMs);
  expect(peer.connection.takeOutput(0)?.length).toBe(10 + pieceBytes + 9 * (pieceBytes / 16_384));
  expect(peer.connection.retainedBytes).toBe(retainedBytes);
  expect(peer.connection.sharedChunks).toHaveLength(sharedAtMs === undefined ? 0 : 1);
});
