// The msgpack layer shared by all protocols, with the only msgpackr instance. It unpacks only bytes that
// passed `validateMsgpack`, and never returns bytes that a later call overwrites or that pin a larger buffer. Encoding
// enforces the receiver's limits: a message that can never be accepted must fail at the sender rather than
// close the connection on every retry.

import { RESET_BUFFER_MODE, Packr } from 'msgpackr/pack';
import { asBuffer, copyToPooled } from '../base/bytes.js';
import { KvorumError } from '../base/errors.js';
import { wireLimits } from './limits.js';
import { validateMsgpack } from './msgpack-validator.js';
import { describeValue, type WireArray, type WireFrame, type WireValue } from './values.js';

// Positional arrays without msgpackr records, so the bytes depend only on the value and not on earlier calls.
const packr = new Packr({
  useRecords: false,
  mapsAsObjects: false,
  int64AsType: 'number',
  encodeUndefinedAsNil: true,
  copyBuffers: false,
  useToJSON: false,
});

/**
 * The packer's buffer is released after a message larger than this. A message that carries the largest
 * allowed value must be smaller, or the buffer would be released and regrow to four times the message's size
 * for each such message.
 */
const scratchBytesMax = 1_572_864;

/**
 * Packs a value as msgpack. The packer reuses one buffer and the result is copied out of it. That measures as
 * fast as returning views into the packer's slabs, and pins no slab.
 */
export function packValue(value: WireValue): Uint8Array {
  const bytes = copyToPooled(packr.pack(value, RESET_BUFFER_MODE));
  if (bytes.length > scratchBytesMax) packr.useBuffer(Buffer.allocUnsafeSlow(65_536));
  return bytes;
}

/**
 * Unpacks bytes that hold exactly one array, and throws `PROTOCOL` otherwise. Binaries are views into
 * `bytes`.
 */
export function unpackArray(bytes: Uint8Array): WireArray {
  validateMsgpack(bytes);
  let value: unknown;
  try {
    value = packr.unpack(asBuffer(bytes));
  } catch (error) {
    throw new KvorumError('PROTOCOL', 'malformed message: it cannot be unpacked', { cause: error });
  }
  if (Array.isArray(value)) return value as WireArray;
  throw new KvorumError('PROTOCOL', `malformed message: expected an array, not ${describeValue(value)}`);
}

/**
 * Packs all frames into one message. Throws `TOO_LARGE` if it exceeds the receiver's limits, so use
 * `packMessages` unless the frames are few or already bounded.
 */
export function packMessage(frames: readonly WireFrame[]): Uint8Array {
  let values = 1;
  for (const frame of frames) values += countValues(frame);
  checkSize(values, wireLimits.elementsMax, 'values');
  const bytes = packValue(frames);
  checkSize(bytes.length, wireLimits.messageBytesMax, 'bytes');
  return bytes;
}

/**
 * Packs the frames in order into as few messages as `messageBytesTarget` allows. A larger frame gets its own
 * message. Throws `TOO_LARGE` if a single frame exceeds the receiver's limits.
 */
export function packMessages(frames: readonly WireFrame[]): Uint8Array[] {
  const messages: Uint8Array[] = [];
  let first = 0;
  let bytes = 0;
  for (let i = 0; i < frames.length; i++) {
    const frame = frames[i] as WireFrame;
    const frameBytes = estimateBytes(frame);
    if (i > first && bytes + frameBytes > wireLimits.messageBytesTarget) {
      messages.push(packMessage(frames.slice(first, i)));
      first = i;
      bytes = 0;
    }
    bytes += frameBytes;
  }
  if (first < frames.length) messages.push(packMessage(first === 0 ? frames : frames.slice(first)));
  return messages;
}

/**
 * Unpacks a message of the protocol `name` and decodes its frames. `decode` returns `undefined` for an
 * unknown frame number. If any frame is invalid, nothing is returned: it throws `PROTOCOL` with the frame's
 * index and the problem.
 */
export function decodeFrames<T>(bytes: Uint8Array, name: string, decode: (frame: WireArray) => T | undefined): T[] {
  const frames = unpackArray(bytes);
  const decoded: T[] = [];
  for (let at = 0; at < frames.length; at++) decoded.push(decodeFrame(frames, at, name, decode));
  return decoded;
}

/** Like `decodeFrames`, for one frame of an unpacked message. */
export function decodeFrame<T>(
  frames: WireArray,
  at: number,
  name: string,
  decode: (frame: WireArray) => T | undefined,
): T {
  const frame = frames[at];
  try {
    if (!Array.isArray(frame)) throw new KvorumError('PROTOCOL', `expected an array, not ${describeValue(frame)}`);
    const positions = frame as WireArray;
    return decode(positions) ?? rejectUnknownFrame(name, positions);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    throw new KvorumError(error.code, `malformed message: frame ${at}: ${error.message}`, {
      details: { ...error.details, frame: at },
    });
  }
}

function rejectUnknownFrame(name: string, positions: WireArray): never {
  const message = `field 0 is not a known ${name} frame type: ${describeValue(positions[0])}`;
  throw new KvorumError('PROTOCOL', message);
}

function checkSize(size: number, max: number, unit: string): void {
  if (size <= max) return;
  const message = `a message of ${size} ${unit} is over the limit of ${max}; send fewer frames at once`;
  throw new KvorumError('TOO_LARGE', message, { details: { size, max, unit } });
}

/** Values in a frame, itself included, as `validateMsgpack` counts them. */
function countValues(frame: WireFrame): number {
  let values = 1 + frame.length;
  for (const value of frame) {
    if (Array.isArray(value)) values += countValues(value as WireFrame) - 1;
  }
  return values;
}

/**
 * An upper bound of a frame's packed size. It counts at least 5 bytes per value, so frames within
 * `messageBytesTarget` are also within `elementsMax`.
 */
function estimateBytes(frame: WireFrame): number {
  let bytes = 5;
  for (const value of frame) {
    if (typeof value === 'string') bytes += 5 + 3 * value.length;
    else if (value instanceof Uint8Array) bytes += 5 + value.length;
    else if (Array.isArray(value)) bytes += estimateBytes(value as WireFrame);
    else bytes += 9;
  }
  return bytes;
}
