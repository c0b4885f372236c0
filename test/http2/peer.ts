// A client that exchanges raw frames with an `Http2Connection` in memory, in virtual time.

import { Http2Connection } from '../../src/http2/connection.js';
import type { RequestHead } from '../../src/http2/fields.js';
import { encodeHeaderBlock } from '../../src/http2/hpack.js';
import { http2Limits, type Http2Limits } from '../../src/http2/limits.js';
import type { Http2Stream } from '../../src/http2/stream.js';

// The tests have their own constants, so that a wrong one in the source is noticed.
const typeNames = [
  'DATA',
  'HEADERS',
  'PRIORITY',
  'RST_STREAM',
  'SETTINGS',
  'PUSH_PROMISE',
  'PING',
  'GOAWAY',
  'WINDOW_UPDATE',
  'CONTINUATION',
  'UNKNOWN',
] as const;
const codeNames = `NO_ERROR PROTOCOL_ERROR INTERNAL_ERROR FLOW_CONTROL_ERROR SETTINGS_TIMEOUT STREAM_CLOSED
  FRAME_SIZE_ERROR REFUSED_STREAM CANCEL COMPRESSION_ERROR CONNECT_ERROR ENHANCE_YOUR_CALM`.split(/\s+/);

export type FrameType = (typeof typeNames)[number];
export type Fields = readonly (readonly [name: string, value: string])[];

export const [endStream, ack, endHeaders, padded, priority] = [0x1, 0x1, 0x4, 0x8, 0x20];
export const preface = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
export const requestFields: Fields = [
  [':method', 'POST'],
  [':scheme', 'http'],
  [':path', '/'],
];
export const responseHeaders = encodeHeaderBlock({ ':status': '200' });
export const responseTrailers = encodeHeaderBlock({ result: 'done' });

export interface Frame {
  readonly type: FrameType;
  readonly flags: number;
  readonly streamId: number;
  readonly payload: Buffer;
}

export function words(...values: number[]): Buffer {
  const bytes = Buffer.alloc(4 * values.length);
  values.forEach((value, at) => bytes.writeUInt32BE(value, 4 * at));
  return bytes;
}

export function frame(type: FrameType, flags: number, streamId: number, ...parts: (Uint8Array | string)[]): Buffer {
  const bytes = Buffer.concat([
    Buffer.from([0, 0, 0, typeNames.indexOf(type), flags, 0, 0, 0, 0]),
    ...parts.map((part) => (typeof part === 'string' ? Buffer.from(part, 'latin1') : part)),
  ]);
  bytes.writeUIntBE(bytes.length - 9, 0, 3);
  bytes.writeUInt32BE(streamId, 5);
  return bytes;
}

/** Encodes the fields as literals, without checking them. */
export function block(fields: Fields, isIndexed = false): Buffer {
  const text = ({ length }: string): string => {
    if (length < 127) return String.fromCharCode(length);
    const rest = length - 127;
    return String.fromCharCode(127, 0x80 | (rest & 127), 0x80 | ((rest >> 7) & 127), rest >> 14);
  };
  const literals = fields.map(
    ([name, value]) => `${isIndexed ? '\x40' : '\0'}${text(name)}${name}${text(value)}${value}`,
  );
  return Buffer.from(literals.join(''), 'latin1');
}

const requestBlock = Buffer.from([0x83, 0x86, 0x84]);

export const headers = (id: number, flags = 0, fields?: Fields): Buffer =>
  frame('HEADERS', flags | endHeaders, id, fields === undefined ? requestBlock : block(fields));
export const data = (id: number, body: string | Uint8Array, flags = 0): Buffer => frame('DATA', flags, id, body);
export const reset = (id: number, code = 8): Buffer => frame('RST_STREAM', 0, id, words(code));
export const windowUpdate = (id: number, bytes: number): Buffer => frame('WINDOW_UPDATE', 0, id, words(bytes));
export const ping = (payload = '12345678'): Buffer => frame('PING', 0, 0, payload);
export const settings = (...pairs: [id: number, value: number][]): Buffer =>
  frame('SETTINGS', 0, 0, ...pairs.map((pair) => words(...pair).subarray(2)));
export const initialWindow = (bytes: number): Buffer => settings([4, bytes]);

/** Throws unless the bytes are whole frames. */
export function parseFrames(bytes: Buffer): Frame[] {
  const frames: Frame[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = at + 9 + bytes.readUIntBE(at, 3);
    if (end > bytes.length) throw new Error('the output ends within a frame');
    const type = typeNames[bytes.readUInt8(at + 3)] ?? 'UNKNOWN';
    const payload = bytes.subarray(at + 9, end);
    frames.push({ type, flags: bytes.readUInt8(at + 4), streamId: bytes.readUInt32BE(at + 5), payload });
    at = end;
  }
  return frames;
}

export function describeFrame({ type, flags, streamId, payload }: Frame): string {
  if (type === 'GOAWAY') return `GOAWAY ${payload.readUInt32BE(0)} ${codeNames[payload.readUInt32BE(4)]}`;
  if (type === 'RST_STREAM') return `RST_STREAM ${streamId} ${codeNames[payload.readUInt32BE(0)]}`;
  if (type === 'WINDOW_UPDATE') return `WINDOW_UPDATE ${streamId} ${payload.readUInt32BE(0)}`;
  if (type === 'DATA') return `DATA ${streamId} ${payload.length}`;
  if (type === 'HEADERS') return `HEADERS ${streamId}${(flags & endStream) === 0 ? '' : ' end'}`;
  return `${type}${flags === ack ? ' ack' : ''}${type === 'PING' ? ` ${payload.toString()}` : ''}`;
}

export interface ReceivedRequest {
  readonly stream: Http2Stream;
  readonly head: RequestHead | undefined;
  body: string;
  isComplete: boolean;
}

export class Peer {
  readonly connection: Http2Connection;
  readonly requests = new Map<number, ReceivedRequest>();
  nowMs = 0;
  onRequest: (stream: Http2Stream) => void = () => undefined;

  constructor(limits: Partial<Http2Limits> = {}) {
    const onRequest = (stream: Http2Stream, head: RequestHead | undefined): void => {
      const request: ReceivedRequest = { stream, head, body: '', isComplete: false };
      this.requests.set(stream.id, request);
      stream.listener = {
        onData: (chunk) => (request.body += chunk.toString('latin1')),
        onEnd: () => (request.isComplete = true),
        onSent: () => undefined,
        onClose: () => undefined,
      };
      this.onRequest(stream);
    };
    const listener = { onRequest, onReady: () => undefined, onWork: () => undefined };
    this.connection = new Http2Connection({ ...http2Limits, ...limits }, listener, this.nowMs);
  }

  /** A peer that has exchanged the prefaces. */
  static connect(limits?: Partial<Http2Limits>): Peer {
    const peer = new Peer(limits);
    peer.exchange(preface, settings());
    return peer;
  }

  stream(id: number): Http2Stream {
    const request = this.requests.get(id);
    if (request === undefined) throw new Error(`stream ${id} was not accepted`);
    return request.stream;
  }

  respond(id: number, body: Uint8Array): void {
    this.stream(id).respond(responseHeaders);
    this.stream(id).write(body);
    this.stream(id).end(responseTrailers);
  }

  /** Sends without reading. */
  send(...input: Buffer[]): void {
    this.connection.receive(Buffer.concat(input));
    while (this.connection.canStep) this.connection.step(this.nowMs);
  }

  /** Reads until the connection has nothing more to do. */
  read(): Frame[] {
    const outputs: Buffer[] = [];
    do {
      this.send();
      outputs.push(this.connection.takeOutput(this.nowMs) ?? Buffer.alloc(0));
    } while (this.connection.hasOutput || this.connection.canStep);
    return parseFrames(Buffer.concat(outputs));
  }

  /** Sends, and describes the frames that come back. */
  exchange(...input: Buffer[]): string[] {
    this.send(...input);
    return this.read().map(describeFrame);
  }
}
