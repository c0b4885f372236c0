// The field types of the wire protocol's frames, each with its encoder and validating decoder. A frame is a
// msgpack array, with one field at each position. Decoding throws `PROTOCOL`, naming the position, the field,
// and the expected and actual value. Encoding validates nothing, but truncates free text. Receivers enforce
// the bounds given here.

import { fromByteString, toByteString, type ByteString } from '../base/bytes.js';
import { assert } from '../base/assert.js';
import { namesByCode } from '../base/enum-codes.js';
import type { NodeId } from '../base/env.js';
import { kvLimits } from '../kv/commands.js';
import { arrayAt, asciiAt, booleanAt, bytesAt, checkArity, hexAt, keyAt, listAt } from './checks.js';
import { nodeIdAt, textAt, uintAt } from './checks.js';
import { fieldLimits } from './limits.js';
import type { WireArray, WireValue } from './values.js';

/** One position of a frame. */
export interface FieldCodec<T> {
  write(value: T): WireValue;
  read(frame: WireArray, position: number, name: string): T;
}

/** Consecutive positions that make up a frame, a record or a list item. */
export interface RowCodec<T> {
  readonly fieldCount: number;
  push(into: WireValue[], value: T): void;
  read(list: WireArray, first: number): T;
}

export type Fields = Readonly<Record<string, FieldCodec<unknown>>>;
export type FieldValue<F> = F extends FieldCodec<infer T> ? T : never;
/** The object type described by the fields. */
export type FieldValues<F extends Fields> = { readonly [N in keyof F]: FieldValue<F[N]> };

const passThrough = <T extends WireValue>(value: T): WireValue => value;

/** An integer `min` .. `max`; without bounds 0 .. 2^53-1. */
export function uint(max: number = Number.MAX_SAFE_INTEGER, min = 0): FieldCodec<number> {
  return { write: passThrough, read: (frame, position, name) => uintAt(frame, position, name, max, min) };
}

/** As `uint` without bounds. */
export const count: FieldCodec<number> = uint();
/** An integer of at least 1. */
export const positiveUint: FieldCodec<number> = uint(Number.MAX_SAFE_INTEGER, 1);

export const boolean: FieldCodec<boolean> = { write: passThrough, read: booleanAt };

/** `min` .. `max` bytes; what is read is a view into the message. */
export function bytes(max: number, min = 0): FieldCodec<Uint8Array> {
  return { write: passThrough, read: (frame, position, name) => bytesAt(frame, position, name, max, min) };
}

export function byteString(max: number, min = 0): FieldCodec<ByteString> {
  return {
    write: fromByteString,
    read: (frame, position, name) => toByteString(bytesAt(frame, position, name, max, min)),
  };
}

export const key: FieldCodec<ByteString> = { write: fromByteString, read: keyAt };
export const value: FieldCodec<Uint8Array> = bytes(kvLimits.largeValueBytesMax);

/** Start of a range, which may be empty, or its exclusive end. */
export const rangeBound: FieldCodec<ByteString> = byteString(fieldLimits.rangeBoundBytesMax);

/** Free text. The sender truncates it to `max` characters. */
export function text(max: number): FieldCodec<string> {
  return {
    write: (names) => names.slice(0, max),
    read: (frame, position, name) => textAt(frame, position, name, max),
  };
}

export function ascii(max: number): FieldCodec<string> {
  return { write: passThrough, read: (frame, position, name) => asciiAt(frame, position, name, max) };
}

/** A hash or an id in lower-case hexadecimal. */
export function hex(digits: number): FieldCodec<string> {
  return { write: passThrough, read: (frame, position, name) => hexAt(frame, position, name, digits) };
}

export const nodeId: FieldCodec<NodeId> = { write: passThrough, read: nodeIdAt };
export const clusterId: FieldCodec<string> = ascii(fieldLimits.clusterIdLengthMax);
export const message: FieldCodec<string> = text(fieldLimits.messageLengthMax);

/** Encodes `undefined` as nil. */
export function optional<T>(field: FieldCodec<T>): FieldCodec<T | undefined> {
  return {
    write: (given) => (given === undefined ? undefined : field.write(given)),
    read: (frame, position, name) => (frame[position] === null ? undefined : field.read(frame, position, name)),
  };
}

/** Like `clusterId`, but the empty id of a node that is not bootstrapped is sent as nil. */
export const clusterIdOrEmpty: FieldCodec<string> = {
  write: (id) => (id === '' ? undefined : id),
  read: (frame, position, name) => (frame[position] === null ? '' : clusterId.read(frame, position, name)),
};

/** A string enum, sent as its numeric code. The codes must be consecutive from 0. */
export function enumField<W extends string>(numbers: Readonly<Record<W, number>>): FieldCodec<W> {
  const names = namesByCode(numbers);
  const isDense = names.length === Object.keys(numbers).length && !names.includes(undefined as never);
  assert(isDense, `the codes of an enum must be 0, 1, 2 and so on: ${Object.keys(numbers).join(', ')}`);
  return {
    write: (name) => numbers[name],
    read: (frame, position, name) => names[uintAt(frame, position, name, names.length - 1)] as W,
  };
}

/** Consecutive fields. A non-empty `label` prefixes their names in errors. */
export function defineRow<F extends Fields>(label: string, fields: F): RowCodec<FieldValues<F>> {
  const read = createRowReader(label, fields);
  const entries = Object.entries(fields);
  return {
    fieldCount: entries.length,
    push: (into, values: Readonly<Record<string, unknown>>) => {
      for (const [name, field] of entries) into.push(field.write(values[name]));
    },
    read: (list, first) => read({}, list, first) as FieldValues<F>,
  };
}

/** Reads the fields into an object. */
export function createRowReader(
  label: string,
  fields: Fields,
): (into: Record<string, unknown>, list: WireArray, first: number) => Record<string, unknown> {
  const names = Object.keys(fields);
  const list = Object.values(fields);
  const labels = names.map((name) => (label === '' ? name : `${label}, ${name}`));
  return (into, positions, first) => {
    for (let i = 0; i < list.length; i++) {
      const name = names[i] as string;
      into[name] = (list[i] as FieldCodec<unknown>).read(positions, first + i, labels[i] as string);
    }
    return into;
  };
}

/** A row in an array of its own. */
export function nestedRowField<T>(item: RowCodec<T>): FieldCodec<T> {
  return {
    write: (given) => {
      const positions: WireValue[] = [];
      item.push(positions, given);
      return positions;
    },
    read: (frame, position, name) => {
      const positions = arrayAt(frame, position, name, Number.MAX_SAFE_INTEGER);
      checkArity(positions, item.fieldCount, name);
      return item.read(positions, 0);
    },
  };
}

/** At most `max` rows, all in one array. */
export function rowListField<T>(item: RowCodec<T>, max: number): FieldCodec<readonly T[]> {
  return {
    write: (items) => {
      const positions: WireValue[] = [];
      for (const given of items) item.push(positions, given);
      return positions;
    },
    read: (frame, position, name) => {
      const positions = listAt(frame, position, name, item.fieldCount, max);
      const items: T[] = [];
      for (let i = 0; i < positions.length; i += item.fieldCount) items.push(item.read(positions, i));
      return items;
    },
  };
}

/** At most `max` values of one field, in one array. */
export function arrayField<T>(field: FieldCodec<T>, max: number): FieldCodec<readonly T[]> {
  return {
    write: (items) => items.map((item) => field.write(item)),
    read: (frame, position, name) => {
      const positions = arrayAt(frame, position, name, max);
      return positions.map((_, i) => field.read(positions, i, name));
    },
  };
}
