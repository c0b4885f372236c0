// Messages of frames that are mostly those of every request: directly to bytes and back where all of a
// message's frames can, by positions otherwise. Both are the same message. Limits and errors are those of
// positions: what is over a limit, or odd, always goes that way.

import { decodeFrame, decodeFrames, packMessage, packMessages, unpackArray } from './codec.js';
import type { FrameCodec, FrameEncoder, Kinded } from './frame.js';
import { wireLimits } from './limits.js';
import { MessageReader } from './message-reader.js';
import { MessageWriter } from './message-writer.js';

const writer = new MessageWriter();
const reader = new MessageReader();

/** Values in a direct frame at most, those of its record included. */
const frameValuesMax = 16;
const framesMax = Math.floor(wireLimits.elementsMax / frameValuesMax) - 1;

/** One message of all frames. Throws `TOO_LARGE` over the limits of a message. */
export function encodeMessage<T extends Kinded>(frames: readonly T[], codec: FrameEncoder<T>): Uint8Array {
  const messages = writeMessages(frames, codec, wireLimits.messageBytesMax);
  const [message] = messages ?? [];
  return message !== undefined && messages?.length === 1 ? message : packMessage(frames.map(codec.encode));
}

/**
 * As many messages as the frames need to stay near `messageBytesTarget`. Throws `TOO_LARGE` for a single
 * frame.
 */
export function encodeMessages<T extends Kinded>(frames: readonly T[], codec: FrameCodec<T>): Uint8Array[] {
  return (
    writeMessages(frames, codec, wireLimits.messageBytesTarget) ?? packMessages(frames.map(codec.encode))
  );
}

/** The frames of a message; binaries in them are views into `bytes`. Throws `PROTOCOL` if it is malformed. */
export function decodeMessage<T extends Kinded>(bytes: Uint8Array, name: string, codec: FrameCodec<T>): T[] {
  return readMessage(bytes, codec) ?? decodeFrames(bytes, name, codec.decode);
}

/** The frames of a message, to be decoded one by one: whoever is asked for much need not begin all of it. */
export interface OpenMessage<T> {
  readonly length: number;
  /** Throws `PROTOCOL` for a malformed frame. */
  frameAt(at: number): T;
}

/** Throws `PROTOCOL` for what is no array. */
export function openMessage<T extends Kinded>(
  bytes: Uint8Array,
  name: string,
  codec: FrameCodec<T>,
): OpenMessage<T> {
  const read = readMessage(bytes, codec);
  if (read !== undefined) return { length: read.length, frameAt: (at) => read[at] as T };
  const frames = unpackArray(bytes);
  return { length: frames.length, frameAt: (at) => decodeFrame(frames, at, name, codec.decode) };
}

/** `undefined` when a frame cannot be written directly, or one alone is over what receivers accept. */
function writeMessages<T extends Kinded>(
  frames: readonly T[],
  codec: FrameEncoder<T>,
  bytesMax: number,
): Uint8Array[] | undefined {
  const messages: Uint8Array[] = [];
  let first = 0;
  writer.begin();
  for (let i = 0; i < frames.length; i++) {
    const before = writer.at;
    if (!codec.writeDirectly(writer, frames[i] as T)) return undefined;
    if (i === first || (writer.bytes <= bytesMax && i - first < framesMax)) continue;
    messages.push(writer.take(i - first, before));
    first = i;
  }
  if (first < frames.length) messages.push(writer.take(frames.length - first, writer.at));
  return messages.every((message) => message.length <= wireLimits.messageBytesMax) ? messages : undefined;
}

/** `undefined` when any of it is to be judged by the declarations. */
function readMessage<T extends Kinded>(bytes: Uint8Array, codec: FrameCodec<T>): T[] | undefined {
  reader.begin(bytes);
  const count = reader.array();
  const frames: T[] = [];
  for (let i = 0; i < count && count <= framesMax; i++) {
    const frame = codec.readDirectly(reader);
    if (frame === undefined) break;
    frames.push(frame);
  }
  return reader.end() && frames.length === count ? frames : undefined;
}
