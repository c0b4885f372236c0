// Validators for the fields of an unpacked frame of the wire protocol. A frame is a msgpack array, with one
// field at each position. The sender controls the types of unpacked values, so no value may be used before it
// passes one of these validators. Each takes the array, the position and the field name, and returns the
// typed value. Otherwise it throws `PROTOCOL`, naming the position, the field, and the expected and actual
// value.

import { toByteString, type ByteString } from '../base/bytes.js';
import type { NodeId } from '../base/env.js';
import { KvorumError } from '../base/errors.js';
import { kvLimits } from '../kv/commands.js';
import { isNodeId, nodeIdRuleText } from './node-id.js';
import { describeValue, type WireArray } from './values.js';

/** Throws `PROTOCOL` unless the array has exactly `length` positions. */
export function checkArity(frame: WireArray, length: number, name: string): void {
  if (frame.length === length) return;
  throw new KvorumError('PROTOCOL', `${name} must have ${length} fields, not ${frame.length}`);
}

/** An integer `min` .. `max`; without bounds 0 .. 2^53-1, as revisions, indexes and terms are. */
export function uintAt(
  frame: WireArray,
  position: number,
  name: string,
  max: number = Number.MAX_SAFE_INTEGER,
  min = 0,
): number {
  const value = frame[position];
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= min && value <= max) {
    return value + 0; // Normalizes a float's -0 to 0.
  }
  return rejectField(position, name, `an integer ${min} .. ${max}`, value);
}

export function booleanAt(frame: WireArray, position: number, name: string): boolean {
  const value = frame[position];
  return typeof value === 'boolean' ? value : rejectField(position, name, 'a boolean', value);
}

/** Binary of `min` .. `max` bytes. A view into the message, not a copy. */
export function bytesAt(frame: WireArray, position: number, name: string, max: number, min = 0): Uint8Array {
  const value = frame[position];
  if (value instanceof Uint8Array && value.length >= min && value.length <= max) return value;
  return rejectField(position, name, `${min} .. ${max} bytes`, value);
}

/** A key of 1 .. 4,096 bytes. */
export function keyAt(frame: WireArray, position: number, name: string): ByteString {
  return toByteString(bytesAt(frame, position, name, kvLimits.keyBytesMax, 1));
}

/** Any text of at most `max` characters. */
export function textAt(frame: WireArray, position: number, name: string, max: number): string {
  const value = frame[position];
  if (typeof value === 'string' && value.length <= max) return value;
  return rejectField(position, name, `text of at most ${max} characters`, value);
}

/** Text of `1` .. `max` printable ASCII characters. */
export function asciiAt(frame: WireArray, position: number, name: string, max: number): string {
  const value = frame[position];
  if (typeof value === 'string' && isPrintableAscii(value, max)) return value;
  return rejectField(position, name, `1 .. ${max} printable ASCII characters`, value);
}

export function nodeIdAt(frame: WireArray, position: number, name: string): NodeId {
  const value = frame[position];
  if (typeof value === 'string' && isNodeId(value)) return value;
  return rejectField(position, name, `a node id (${nodeIdRuleText})`, value);
}

/** Exactly `length` lower-case hexadecimal digits. */
export function hexAt(frame: WireArray, position: number, name: string, length: number): string {
  const value = frame[position];
  if (typeof value === 'string' && value.length === length && /^[0-9a-f]*$/.test(value)) return value;
  return rejectField(position, name, `${length} hexadecimal digits`, value);
}

/** An array of at most `max` positions. */
export function arrayAt(frame: WireArray, position: number, name: string, max: number): WireArray {
  const value = frame[position];
  if (Array.isArray(value) && value.length <= max) return value as WireArray;
  return rejectField(position, name, `an array of at most ${max}`, value);
}

/** A flat list of at most `itemsMax` items, each taking `itemPositions` consecutive positions. */
export function listAt(
  frame: WireArray,
  position: number,
  name: string,
  itemPositions: number,
  itemsMax: number,
): WireArray {
  const positions = arrayAt(frame, position, name, itemPositions * itemsMax);
  if (positions.length % itemPositions === 0) return positions;
  return rejectField(position, name, `an array of ${itemPositions} fields for each item`, positions);
}

/** Whether `text` is 1 .. `max` printable ASCII characters. */
export function isPrintableAscii(text: string, max: number): boolean {
  if (text.length === 0 || text.length > max) return false;
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    if (unit < 0x20 || unit > 0x7e) return false;
  }
  return true;
}

/** Throws `PROTOCOL`, naming the position, the field, and the expected and actual value. */
export function rejectField(position: number, name: string, expected: string, value: unknown): never {
  const message = `field ${position} (${name}) must be ${expected}, not ${describeValue(value)}`;
  throw new KvorumError('PROTOCOL', message, { details: { position, field: name } });
}
