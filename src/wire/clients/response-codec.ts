// Encodes and decodes the messages from a node to a client. The client validates every field, just as the
// node does for requests.

import { frameCodec } from '../frame.js';
import { decodeMessage, encodeMessage, encodeMessages } from '../messages.js';
import { serverFrames, type ServerFrame } from './responses.js';

const codec = frameCodec<ServerFrame>(serverFrames);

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

/** The frames of a message. Values are views into `bytes`. Throws `PROTOCOL` for anything malformed. */
export function decodeServerFrames(bytes: Uint8Array): ServerFrame[] {
  return decodeMessage(bytes, 'server', codec);
}
