// Encodes and decodes the messages from a node to a client. The client validates every field, just as the
// node does for requests.

import { frameCodec } from '../frame.js';
import { decodeMessage, encodeMessage, encodeMessages } from '../messages.js';
import { serverFrames, type ServerFrame, type StreamData } from './responses.js';

const codec = frameCodec<ServerFrame>(serverFrames);
const emptyBytes = new Uint8Array(0);

/** Encodes all frames as one message. Throws `TOO_LARGE` if it exceeds the message limits. */
export function encodeServerFrames(frames: readonly ServerFrame[]): Uint8Array {
  return encodeMessage(frames, codec);
}

/**
 * Splits the frames into messages of about `messageBytesTarget`. Throws `TOO_LARGE` if a single frame is too
 * large.
 */
export function encodeServerMessages(frames: readonly ServerFrame[]): Uint8Array[] {
  return encodeMessages(frames, codec);
}

/** The bytes before the payload, in a message that holds only this frame. The payload ends that message. */
export function encodeStreamDataPrefix(frame: StreamData): Uint8Array {
  const header = binaryHeader(frame.payload.length);
  const withoutPayload = encodeServerFrames([{ ...frame, payload: emptyBytes }]);
  return Buffer.concat([withoutPayload.subarray(0, -binaryHeader(0).length), header]);
}

/** msgpack's bin 8, bin 16 or bin 32. */
function binaryHeader(length: number): Uint8Array {
  const [tag, width] = length < 0x100 ? [0xc4, 1] : length < 0x1_0000 ? [0xc5, 2] : [0xc6, 4];
  const header = Buffer.alloc(1 + width, tag);
  header.writeUIntBE(length, 1, width);
  return header;
}

/** The frames of a message. Values are views into `bytes`. Throws `PROTOCOL` for anything malformed. */
export function decodeServerFrames(bytes: Uint8Array): ServerFrame[] {
  return decodeMessage(bytes, 'server', codec);
}
