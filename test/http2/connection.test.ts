// What RFC 9113 requires of a server, by section, on raw frames in memory.

import { describe, expect, test } from 'vitest';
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
  padded,
  Peer,
  ping,
  preface,
  priority,
  requestFields,
  reset,
  responseHeaders,
  responseTrailers,
  settings,
  windowUpdate,
  words,
  type Fields,
} from './peer.js';

const request = block(requestFields);
const unfinished = frame('HEADERS', 0, 1, request);
const fullFrame = Buffer.alloc(16_384);
const windowMax = 2 ** 31 - 1;
const withField = (name: string, value: string): Fields => [...requestFields, [name, value]];
const without = (omitted: string): Fields => requestFields.filter(([name]) => name !== omitted);
const times = (count: number, bytes: Buffer): Buffer[] => Array.from({ length: count }, () => bytes);

describe('the preface (§3.4)', () => {
  test("the server's first frame has its settings, and the client's are acknowledged", () => {
    const peer = new Peer();
    peer.send(preface, settings());
    const frames = peer.read();
    expect(frames.map(describeFrame)).toEqual(['SETTINGS', `WINDOW_UPDATE 0 ${2 ** 22 - 65_535}`, 'SETTINGS ack']);
    expect(frames[0]?.payload.toString('hex')).toBe('000300001000' + '000400040000' + '000600004000');
  });

  test.each([
    ['other bytes', [Buffer.from('PRI * HTTP/2.0\r\n\r\nXX\r\n\r\n')]],
    ['another first frame', [preface, ping()]],
    ['an ACK as the first frame', [preface, frame('SETTINGS', ack, 0)]],
  ])('%s end the connection', (_name, input) => {
    expect(new Peer().exchange(...input).at(-1)).toBe('GOAWAY 0 PROTOCOL_ERROR');
  });
});

const connectionErrors: Record<string, Record<string, Buffer[]>> = {
  PROTOCOL_ERROR: {
    '§4.3 a frame within a header block': [unfinished, ping()],
    '§4.3 HEADERS within a header block': [unfinished, headers(3)],
    '§5.5 an unknown frame within a header block': [unfinished, frame('UNKNOWN', 0, 1)],
    '§5.1 DATA on an idle stream': [data(1, 'a')],
    '§5.1 DATA on a stream that only a server could open': [headers(3), data(2, 'a')],
    '§5.1 HEADERS after the client has reset the stream': [headers(1), reset(1), headers(1)],
    '§5.1.1 an even stream id': [headers(2)],
    '§5.1.1 a lower stream id': [headers(5), headers(3)],
    '§5.3.2 HEADERS that depend on their own stream': [
      frame('HEADERS', endHeaders | priority, 1, words(1), '\0', request),
    ],
    '§6.1 DATA on stream 0': [data(0, 'a')],
    '§6.1 too much padding in DATA': [headers(1), data(1, '\x02a', padded)],
    '§6.2 HEADERS on stream 0': [headers(0)],
    '§6.2 too much padding in HEADERS': [frame('HEADERS', endHeaders | padded, 1, '\x02a')],
    '§6.2 padding that overlaps the priority': [frame('HEADERS', endHeaders | padded | priority, 1, '\x01\0\0\0\0\0')],
    '§6.3 PRIORITY on stream 0': [frame('PRIORITY', 0, 0, words(1), '\0')],
    '§6.4 RST_STREAM on stream 0': [reset(0)],
    '§6.5 SETTINGS on a stream': [frame('SETTINGS', 0, 1)],
    '§6.5.2 ENABLE_PUSH of 2': [settings([2, 2])],
    '§6.5.2 MAX_FRAME_SIZE below its range': [settings([5, 16_383])],
    '§6.5.2 MAX_FRAME_SIZE above its range': [settings([5, 2 ** 24])],
    '§6.7 PING on a stream': [frame('PING', 0, 1, '12345678')],
    '§6.8 GOAWAY on a stream': [frame('GOAWAY', 0, 1, words(0, 0))],
    "§6.9 an increment of 0 for the connection's window": [windowUpdate(0, 0)],
    '§6.10 CONTINUATION without HEADERS': [frame('CONTINUATION', endHeaders, 1, request)],
    '§6.10 CONTINUATION after END_HEADERS': [headers(1), frame('CONTINUATION', endHeaders, 1)],
    '§6.10 CONTINUATION on stream 0': [unfinished, frame('CONTINUATION', endHeaders, 0)],
    '§6.10 CONTINUATION on another stream': [unfinished, frame('CONTINUATION', endHeaders, 3)],
    '§8.4 PUSH_PROMISE': [headers(1), frame('PUSH_PROMISE', endHeaders, 1, words(2), request)],
  },
  FRAME_SIZE_ERROR: {
    '§4.2 the header of an oversized DATA frame': [headers(1), data(1, Buffer.alloc(16_385)).subarray(0, 9)],
    '§4.2 an oversized HEADERS frame': [frame('HEADERS', endHeaders, 1, Buffer.alloc(16_385))],
    '§4.2 padded DATA without a pad length': [headers(1), data(1, '', padded)],
    '§4.2 HEADERS too short for their priority': [frame('HEADERS', endHeaders | priority, 1, words(0))],
    '§6.3 PRIORITY of 4 bytes': [frame('PRIORITY', 0, 1, words(0))],
    '§6.4 RST_STREAM of 3 bytes': [headers(1), frame('RST_STREAM', 0, 1, 'abc')],
    '§6.5 an ACK with settings': [frame('SETTINGS', ack, 0, '\0\x02\0\0\0\0')],
    '§6.5 SETTINGS of 5 bytes': [frame('SETTINGS', 0, 0, 'abcde')],
    '§6.7 PING of 7 bytes': [ping('1234567')],
    '§6.8 GOAWAY of 4 bytes': [frame('GOAWAY', 0, 0, words(0))],
    '§6.9 WINDOW_UPDATE of 5 bytes': [frame('WINDOW_UPDATE', 0, 0, 'abcde')],
  },
  FLOW_CONTROL_ERROR: {
    '§6.5.2 INITIAL_WINDOW_SIZE of 2^31': [initialWindow(2 ** 31)],
    "§6.9.1 an overflow of the connection's window": [windowUpdate(0, windowMax - 65_534)],
    "§6.9.1 DATA beyond the connection's window": [headers(1), ...times(257, data(1, fullFrame))],
    "§6.9.2 a setting that overflows a stream's window": [headers(1), windowUpdate(1, 1), initialWindow(windowMax)],
  },
  COMPRESSION_ERROR: {
    '§4.3 an invalid header block': [frame('HEADERS', endHeaders, 1, '\x80')],
  },
};

describe.each(Object.entries(connectionErrors))('the connection error %s', (code, cases) => {
  test.each(Object.entries(cases))('%s', (_name, input) => {
    const peer = Peer.connect();
    const frames = peer.exchange(...input, ping());
    expect(frames.at(-1)).toBe(`GOAWAY ${Math.max(0, ...peer.requests.keys())} ${code}`);
    expect([...peer.requests.values()].filter(({ stream }) => !stream.isClosed)).toEqual([]);
    expect([peer.connection.isFinished, peer.exchange(headers(99), ping())]).toEqual([true, []]);
  });
});

const malformedHeads: Record<string, Fields> = {
  '§8.2.1 a capital letter in a name': withField('Token', 'a'),
  '§8.2.1 a space in a name': withField('a b', 'a'),
  '§8.2.1 a colon in a name': withField('a:b', 'a'),
  '§8.2.1 a byte above 0x7e in a name': withField('a\x7f', 'a'),
  '§8.2.1 an empty name': withField('', 'a'),
  '§8.2.1 NUL in a value': withField('a', 'b\0c'),
  '§8.2.1 CR in a value': withField('a', 'b\rc'),
  '§8.2.1 LF in a value': withField('a', 'b\n'),
  ...Object.fromEntries(
    ['connection', 'keep-alive', 'proxy-connection', 'transfer-encoding', 'upgrade'].map((name) => [
      `§8.2.2 ${name}`,
      withField(name, 'a'),
    ]),
  ),
  '§8.2.2 te other than trailers': withField('te', 'gzip'),
  '§8.3 an unknown pseudo-header': withField(':protocol', 'a'),
  '§8.3 a pseudo-header of responses': withField(':status', '200'),
  '§8.3 a pseudo-header after a regular field': [['a', 'b'], ...requestFields],
  ...Object.fromEntries(
    requestFields.flatMap(([name, value]) => [
      [`§8.3 ${name} twice`, withField(name, value)],
      [`§8.3.1 no ${name}`, without(name)],
      [`§8.3.1 an empty ${name}`, [...without(name), [name, '']]],
    ]),
  ),
  '§8.3 :authority twice': [...withField(':authority', 'a'), [':authority', 'a']],
  '§8.3.1 a path without a slash': [...without(':path'), [':path', '*']],
  '§8.5 CONNECT with a path': [...without(':method'), [':method', 'CONNECT'], [':authority', 'a:1']],
  '§8.5 CONNECT without an authority': [[':method', 'CONNECT']],
  '§8.1.1 a content-length that is no number': withField('content-length', '-1'),
  '§8.1.1 two content-lengths': [...withField('content-length', '1'), ['content-length', '2']],
};

const sized = headers(1, 0, withField('content-length', '2'));
const streamErrors: Record<string, Record<string, Buffer[]>> = {
  PROTOCOL_ERROR: {
    ...Object.fromEntries(Object.entries(malformedHeads).map(([name, fields]) => [name, [headers(1, 0, fields)]])),
    '§6.9 an increment of 0': [headers(1), windowUpdate(1, 0)],
    '§8.1 trailers without END_STREAM': [headers(1), headers(1, 0, [['a', 'b']])],
    '§8.1 a pseudo-header in trailers': [headers(1), headers(1, endStream, [[':path', '/']])],
    '§8.2.1 an invalid field in trailers': [headers(1), headers(1, endStream, [['A', 'b']])],
    '§8.1.1 more data than content-length': [sized, data(1, 'abc')],
    '§8.1.1 less data than content-length': [sized, data(1, 'a', endStream)],
    '§8.1.1 trailers before content-length is reached': [sized, headers(1, endStream, [])],
    '§8.1.1 content-length without a body': [headers(1, endStream, withField('content-length', '2'))],
  },
  STREAM_CLOSED: {
    '§5.1 DATA after END_STREAM': [headers(1, endStream), data(1, 'a')],
    '§5.1 HEADERS after END_STREAM': [headers(1, endStream), headers(1, endStream, [])],
    '§6.1 DATA after the client has reset the stream': [headers(1), reset(1), data(1, 'a')],
  },
  FLOW_CONTROL_ERROR: {
    "§6.9.1 an overflow of a stream's window": [headers(1), windowUpdate(1, windowMax - 65_534)],
  },
};

describe.each(Object.entries(streamErrors))('the stream error %s', (code, cases) => {
  test.each(Object.entries(cases))('%s', (_name, input) => {
    const peer = Peer.connect();
    expect(peer.exchange(...input)).toEqual([`RST_STREAM 1 ${code}`]);
    expect(peer.requests.get(1)?.stream.isClosed).not.toBe(false);
    if (code !== 'STREAM_CLOSED') expect(peer.requests.get(1)?.isComplete).not.toBe(true);
    // §5.1: the frames that were already on their way are ignored.
    expect(peer.exchange(data(1, 'a'), headers(1, endStream, []), windowUpdate(1, 1), reset(1))).toEqual([]);
    expect([peer.exchange(headers(3, endStream)), peer.requests.get(3)?.isComplete]).toEqual([[], true]);
  });
});

describe('valid input', () => {
  const body = data(1, 'ab', endStream);

  test.each<[string, Buffer[]]>([
    ['§4.1 unknown flags', [headers(1, 0xd2), data(1, 'ab', 0xf7)]],
    ['§4.1 the reserved bit', [headers(2 ** 31 + 1), windowUpdate(1, 2 ** 31 + 1), body]],
    ['§5.5 unknown frames', [frame('UNKNOWN', 0xff, 7, fullFrame), headers(1), frame('UNKNOWN', 0, 0), body]],
    ['RST_STREAM on an idle stream, as in etcd', [reset(7), headers(1), reset(3), body]],
    ['WINDOW_UPDATE on an idle stream, as in etcd', [windowUpdate(7, 1), headers(1), body]],
    ['§5.1 PRIORITY on an idle stream', [frame('PRIORITY', 0, 9, words(0), '\0'), headers(1), body]],
    ['§5.1 WINDOW_UPDATE after END_STREAM', [headers(1), body, windowUpdate(1, windowMax - 65_535)]],
    ['§6.1 padding and empty frames', [sized, data(1, '\x02ab\0\0', padded), data(1, '\0', padded | endStream)]],
    ['§6.2 padding and a priority', [frame('HEADERS', 0x2c, 1, '\x01', words(0), '\0', request, '\0'), body]],
    ['§6.7 an ACK of no PING', [frame('PING', ack, 0, 'shutdown'), headers(1), body]],
    ['§7 GOAWAY with an unknown code', [headers(1), frame('GOAWAY', 0, 0, words(0, 999), 'why'), body]],
    ['§8.1 trailers', [headers(1), data(1, 'ab'), headers(1, endStream, [['a', 'b']])]],
    ['§8.2.2 te: trailers', [headers(1, 0, withField('te', 'trailers')), body]],
    ['§8.5 CONNECT', [headers(1, 0, Object.entries({ ':method': 'CONNECT', ':authority': 'a:1' })), body]],
    ['any :authority', [headers(1, 0, withField(':authority', ' #[http://a:1;{b}]')), body]],
    [
      '§6.10 a header block that is split within a field',
      [
        frame('HEADERS', 0, 1, request.subarray(0, 5)),
        frame('CONTINUATION', 0, 1),
        frame('CONTINUATION', endHeaders, 1, request.subarray(5)),
        body,
      ],
    ],
  ])('%s', (_name, input) => {
    const peer = Peer.connect();
    for (const byte of Buffer.concat(input)) peer.send(Buffer.from([byte]));
    expect(peer.exchange()).toEqual([]);
    expect(peer.requests.get(1)).toMatchObject({ body: 'ab', isComplete: true, stream: { isClosed: false } });
  });

  test('the first of repeated fields counts, without its surrounding spaces', () => {
    const peer = Peer.connect();
    peer.send(headers(1, 0, [...withField('token', ' a b\t'), ['token', 'c']]));
    expect(peer.requests.get(1)?.head?.get('token')).toBe('a b');
  });

  test('§6.5.3, §6.7 settings, also unknown ones, and pings are acknowledged in order', () => {
    const frames = Peer.connect().exchange(ping('abcdefgh'), settings([99, 1], [2, 1], [5, 2 ** 24 - 1]), ping());
    expect(frames).toEqual(['PING ack abcdefgh', 'SETTINGS ack', 'PING ack 12345678']);
  });

  test('§5.4.2, §6.4 a reset gets no reset, and nothing more is sent on its stream', () => {
    const peer = Peer.connect();
    peer.send(headers(1));
    peer.respond(1, fullFrame);
    expect([peer.exchange(reset(1, 999), reset(1)), peer.connection.retainedBytes]).toEqual([[], 0]);
  });

  test('§5.1.2 a stream above the limit is refused, and §4.3 its header block still changes the table', () => {
    const peer = Peer.connect({ streamsMax: 1 });
    const refused = frame('HEADERS', endHeaders, 3, request, block([['a', 'b']], true));
    expect(peer.exchange(headers(1), refused, data(3, 'a'))).toEqual(['RST_STREAM 3 REFUSED_STREAM']);
    peer.send(reset(1), frame('HEADERS', endHeaders, 5, request, '\xbe'));
    expect([[...peer.requests.keys()], peer.requests.get(5)?.head?.get('a')]).toEqual([[1, 5], 'b']);
  });

  test('§5.1 frames are ignored on every stream that the server has reset, however many there are', () => {
    const peer = Peer.connect();
    peer.onRequest = (stream) => stream.reset('CANCEL');
    const ids = Array.from({ length: 1_000 }, (_, at) => 2 * at + 1);
    expect(peer.exchange(...ids.map((id) => headers(id)))).toHaveLength(1_000);
    expect(peer.exchange(...ids.flatMap((id) => [data(id, 'a'), headers(id, endStream, [])]))).toEqual([]);
  });
});

describe('responses', () => {
  test('§4.2, §8.1 a response is headers, frames of up to 16,384 bytes, and trailers', () => {
    const peer = Peer.connect();
    peer.send(headers(1, endStream));
    peer.respond(1, Buffer.alloc(16_385));
    expect(peer.exchange()).toEqual(['HEADERS 1', 'DATA 1 16384', 'DATA 1 1', 'HEADERS 1 end']);
    expect([peer.stream(1).isClosed, peer.exchange(windowUpdate(1, 1), reset(1))]).toEqual([true, []]);
  });

  test('§8.1 a response that ends before its request asks the client to stop', () => {
    const peer = Peer.connect();
    peer.onRequest = (stream) => stream.end(responseHeaders);
    expect(peer.exchange(headers(1))).toEqual(['HEADERS 1 end', 'RST_STREAM 1 NO_ERROR']);
    expect(peer.exchange(data(1, 'a', endStream))).toEqual([]);
  });

  test("§4.3.1 the first header block after a change of the client's table size sets the size", () => {
    const peer = Peer.connect();
    peer.send(headers(1, endStream), settings([1, 100]));
    peer.respond(1, Buffer.alloc(0));
    const blocks = peer.read().map(({ payload }) => payload);
    expect(blocks.slice(1)).toEqual([Buffer.from([0x20, ...responseHeaders]), responseTrailers]);
  });

  test("§6.9.1, §6.9.2 data obeys the stream's window, which a setting can make negative", () => {
    const peer = Peer.connect();
    peer.exchange(settings([4, 100], [4, 3]), headers(1, endStream));
    peer.respond(1, Buffer.alloc(10));
    expect(peer.exchange()).toEqual(['HEADERS 1', 'DATA 1 3']);
    expect(peer.exchange(initialWindow(1), windowUpdate(1, 2))).toEqual(['SETTINGS ack']);
    expect(peer.exchange(windowUpdate(1, 1))).toEqual(['DATA 1 1']);
    expect(peer.exchange(initialWindow(7))).toEqual(['SETTINGS ack', 'DATA 1 6', 'HEADERS 1 end']);
  });

  test("§6.9.1 streams share the connection's window in turns, and a response without data needs none", () => {
    const peer = Peer.connect();
    peer.exchange(initialWindow(windowMax), headers(1, endStream), headers(3, endStream), headers(5, endStream));
    for (const id of [1, 3]) peer.respond(id, Buffer.alloc(40_000));
    const sent = peer.exchange().filter((text) => text.startsWith('DATA'));
    expect(sent).toEqual(['DATA 1 16384', 'DATA 1 16384', 'DATA 3 16384', 'DATA 1 7232', 'DATA 3 9151']);
    peer.respond(5, Buffer.alloc(0));
    expect(peer.exchange()).toEqual(['HEADERS 5', 'HEADERS 5 end']);
    expect(peer.exchange(windowUpdate(0, 20_000))).toEqual(['DATA 3 14465', 'HEADERS 3 end']);
  });

  test('new responses do not take the window from one that waits', () => {
    const peer = Peer.connect();
    peer.exchange(initialWindow(windowMax), headers(1, endStream), headers(3, endStream));
    peer.respond(1, Buffer.alloc(65_545));
    peer.exchange();
    peer.respond(3, Buffer.alloc(10));
    expect(peer.exchange(windowUpdate(0, 10))).toEqual(['HEADERS 3', 'DATA 1 10', 'HEADERS 1 end']);
  });
});

describe('flow control of requests (§6.9)', () => {
  const limits = { streamWindowBytes: 65_536, connectionWindowBytes: 131_072 };

  test('padding and the data of closed streams count, and are given back', () => {
    const peer = Peer.connect(limits);
    const padding = data(1, Buffer.alloc(256, 255), padded);
    expect(peer.exchange(headers(1), ...times(128, padding))).toEqual(['WINDOW_UPDATE 1 32768']);
    peer.stream(1).reset('CANCEL');
    expect(peer.exchange(...times(2, data(1, fullFrame)))).toEqual(['RST_STREAM 1 CANCEL', 'WINDOW_UPDATE 0 65536']);
  });

  test('a paused stream holds one window without blocking the connection, and gets more when it is read', () => {
    const peer = Peer.connect(limits);
    peer.onRequest = (stream) => stream.pause();
    expect(peer.exchange(headers(1), ...times(4, data(1, fullFrame)))).toEqual(['WINDOW_UPDATE 0 65536']);
    expect([peer.requests.get(1)?.body, peer.connection.retainedBytes]).toEqual(['', 65_536]);
    peer.stream(1).resume();
    expect(peer.exchange()).toEqual(['WINDOW_UPDATE 1 32768', 'WINDOW_UPDATE 1 32768']);
    peer.stream(1).pause();
    peer.send(data(1, 'a'), data(1, 'b', endStream));
    expect(peer.requests.get(1)?.isComplete).toBe(false);
    peer.stream(1).resume();
    peer.send();
    expect(peer.requests.get(1)).toMatchObject({ body: `${'\0'.repeat(65_536)}ab`, isComplete: true });
  });

  test("data beyond a stream's window resets it", () => {
    const peer = Peer.connect({ streamWindowBytes: 65_536 });
    peer.onRequest = (stream) => stream.pause();
    const frames = peer.exchange(headers(1), ...times(4, data(1, fullFrame)), data(1, 'a'));
    expect([frames, peer.connection.retainedBytes]).toEqual([['RST_STREAM 1 FLOW_CONTROL_ERROR'], 0]);
  });
});

describe('a graceful close (§6.8)', () => {
  const confirmation = frame('PING', ack, 0, 'shutdown');

  test('accepts the streams in flight, refuses later ones, and ends after the last response', () => {
    const peer = Peer.connect();
    peer.connection.drain(0);
    expect(peer.exchange()).toEqual([`GOAWAY ${windowMax} NO_ERROR`, 'PING shutdown']);
    expect(peer.exchange(headers(1), frame('PING', ack, 0, 'whatever'), headers(3, endStream))).toEqual([]);
    expect(peer.exchange(confirmation, headers(5), data(5, 'a'), data(1, 'a', endStream))).toEqual([
      'GOAWAY 3 NO_ERROR',
      'RST_STREAM 5 REFUSED_STREAM',
    ]);
    peer.respond(1, Buffer.alloc(1));
    peer.respond(3, Buffer.alloc(65_535));
    expect([peer.exchange().at(-1), peer.connection.isFinished]).toEqual(['DATA 3 16382', false]);
    expect(peer.exchange(windowUpdate(0, 1))).toEqual(['DATA 3 1', 'HEADERS 3 end']);
    expect([peer.connection.isFinished, peer.connection.hasFailed]).toEqual([true, false]);
  });

  test('does not wait longer than its limit for the client to confirm', () => {
    const peer = Peer.connect({ goAwayWaitMs: 700 });
    peer.connection.drain(0);
    peer.nowMs = 699;
    expect([peer.exchange().length, peer.connection.wakeAtMs]).toEqual([2, 700]);
    peer.nowMs = 700;
    expect([peer.exchange(), peer.connection.isFinished]).toEqual([['GOAWAY 0 NO_ERROR'], true]);
  });

  test('never raises the last stream id', () => {
    const peer = Peer.connect();
    peer.connection.drain(0);
    const frames = peer.exchange(headers(1), confirmation, headers(3), data(0, 'a'));
    expect(frames.at(-1)).toBe('GOAWAY 1 PROTOCOL_ERROR');
  });
});
