// Encodes and decodes messages on the fast path if all their frames support it, and with the generic codec
// otherwise. Both produce the same bytes. Oversized or unusual messages always use the generic codec, which
// defines the limits and errors.

import { decodeFrame, decodeFrames, packMessage, packMessages, packValue, unpackArray } from './codec.js';
import type { FrameCodec, FrameEncoder, HasKind } from './frame.js';
import { wireLimits } from './limits.js';
import { MessageReader } from './message-reader.js';
import { MessageWriter } from './message-writer.js';

const writer = new MessageWriter();
const reader = new MessageReader();

/** The most values in a fast-path frame, including its nested record. */
const frameValuesMax = 16;
const framesMax = Math.floor(wireLimits.elementsMax / frameValuesMax) - 1;

/** Encodes all frames as one message. Throws `TOO_LARGE` if it exceeds the message limits. */
export function encodeMessage<T extends HasKind>(frames: readonly T[], codec: FrameEncoder<T>): Uint8Array {
  const messages = writeMessages(frames, codec, wireLimits.messageBytesMax);
  const [message] = messages ?? [];
  return message !== undefined && messages?.length === 1 ? message : packMessage(frames.map(codec.encode));
}

/**
 * Splits the frames into messages of about `messageBytesTarget`. Throws `TOO_LARGE` if a single frame is too
 * large.
 */
export function encodeMessages<T extends HasKind>(frames: readonly T[], codec: FrameCodec<T>): Uint8Array[] {
  return writeMessages(frames, codec, wireLimits.messageBytesTarget) ?? packMessages(frames.map(codec.encode));
}

/** The frames of a message; binaries in them are views into `bytes`. Throws `PROTOCOL` if it is malformed. */
export function decodeMessage<T extends HasKind>(bytes: Uint8Array, name: string, codec: FrameCodec<T>): T[] {
  return readMessage(bytes, codec) ?? decodeFrames(bytes, name, codec.decode);
}

/** Encodes one frame without a message around it, as in the argument of a stream. */
export function encodeLoneFrame<T extends HasKind>(frame: T, codec: FrameEncoder<T>): Uint8Array {
  writer.begin();
  if (!codec.writeFast(writer, frame)) return packValue(codec.encode(frame));
  // The header of a message with one frame has one byte.
  return writer.takeMessage(1, writer.nextOffset).subarray(1);
}

/** Reads what `encodeLoneFrame` wrote. Returns `undefined` if it needs the generic decoder. */
export function readLoneFrame<T extends HasKind>(bytes: Uint8Array, codec: FrameCodec<T>): T | undefined {
  reader.begin(bytes);
  const frame = codec.readFast(reader);
  return reader.end() ? frame : undefined;
}

/** A message that is decoded frame by frame, so that a receiver can spread out a large batch of requests. */
export interface LazyMessage<T> {
  readonly length: number;
  /** Throws `PROTOCOL` for a malformed frame. */
  frameAt(at: number): T;
}

/** Throws `PROTOCOL` if the message is not an array. */
export function decodeMessageLazily<T extends HasKind>(
  bytes: Uint8Array,
  name: string,
  codec: FrameCodec<T>,
): LazyMessage<T> {
  const read = readMessage(bytes, codec);
  if (read !== undefined) return { length: read.length, frameAt: (at) => read[at] as T };
  const frames = unpackArray(bytes);
  return { length: frames.length, frameAt: (at) => decodeFrame(frames, at, name, codec.decode) };
}

/** Returns `undefined` if a frame has no fast path or exceeds the receiver's limit. */
function writeMessages<T extends HasKind>(
  frames: readonly T[],
  codec: FrameEncoder<T>,
  bytesMax: number,
): Uint8Array[] | undefined {
  const messages: Uint8Array[] = [];
  let first = 0;
  writer.begin();
  for (let i = 0; i < frames.length; i++) {
    const before = writer.nextOffset;
    if (!codec.writeFast(writer, frames[i] as T)) return undefined;
    if (i === first || (writer.bytes <= bytesMax && i - first < framesMax)) continue;
    messages.push(writer.takeMessage(i - first, before));
    first = i;
  }
  if (first < frames.length) messages.push(writer.takeMessage(frames.length - first, writer.nextOffset));
  return messages.every((message) => message.length <= wireLimits.messageBytesMax) ? messages : undefined;
}

/** Returns `undefined` if any part of the message needs the generic decoder. */
function readMessage<T extends HasKind>(bytes: Uint8Array, codec: FrameCodec<T>): T[] | undefined {
  reader.begin(bytes);
  const count = reader.readArrayHeader();
  const frames: T[] = [];
  for (let i = 0; i < count && count <= framesMax; i++) {
    const frame = codec.readFast(reader);
    if (frame === undefined) break;
    frames.push(frame);
  }
  return reader.end() && frames.length === count ? frames : undefined;
}
