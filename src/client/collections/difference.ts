// Compares a value that is being written to a collection with the value that a read would return, to detect
// changes made by the codec or the schema.

import { asBuffer } from '../../base/bytes.js';

/** The first part of a value that does not read back as it was written. */
export interface RoundTripDifference {
  readonly path: readonly string[];
  readonly writtenValue: unknown;
  readonly readValue: unknown;
}

type Fields = Readonly<Record<string, unknown>>;

/**
 * Returns `undefined` if the two are the same value. These count as the same: 0 and -0; an absent field and
 * one that is `undefined`; a Buffer and a Uint8Array; a plain object and an instance of a class without
 * methods.
 */
export function findDifference(writtenValue: unknown, readValue: unknown): RoundTripDifference | undefined {
  if (writtenValue === readValue || Object.is(writtenValue, readValue)) return undefined;
  if (!isObject(writtenValue) || !isObject(readValue) || !haveSameType(writtenValue, readValue)) {
    return { path: [], writtenValue, readValue };
  }
  if (ArrayBuffer.isView(writtenValue) || writtenValue instanceof ArrayBuffer) {
    return asBuffer(viewAsBytes(writtenValue)).equals(viewAsBytes(readValue))
      ? undefined
      : { path: [], writtenValue, readValue };
  }
  const [left, right] = [comparableContent(writtenValue), comparableContent(readValue)];
  if (!isObject(left) || !isObject(right)) {
    return Object.is(left, right) ? undefined : { path: [], writtenValue, readValue };
  }
  if (Array.isArray(left) && left.length !== (right as unknown[]).length) return { path: [], writtenValue, readValue };
  return (
    findFieldDifference(left, right, Object.keys(left)) ??
    findFieldDifference(left, right, extraFieldNames(right, left))
  );
}

function findFieldDifference(written: object, read: object, names: readonly string[]): RoundTripDifference | undefined {
  for (const name of names) {
    const found = findDifference((written as Fields)[name], (read as Fields)[name]);
    if (found !== undefined) return { ...found, path: [name, ...found.path] };
  }
  return undefined;
}

function extraFieldNames(value: object, other: object): string[] {
  return Object.keys(value).filter((name) => !Object.hasOwn(other, name));
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}

function haveSameType(written: object, read: object): boolean {
  if (Object.getPrototypeOf(written) === Object.getPrototypeOf(read)) return true;
  // Tags, unlike prototypes, also match between realms, as in Jest.
  if (typeTag(written) !== typeTag(read)) return false;
  return typeTag(written) !== '[object Object]' || !hasMethods(written);
}

function typeTag(value: object): string {
  return Object.prototype.toString.call(value);
}

/** Whether its class gives an object methods or accessors, which a plain copy would lack. */
function hasMethods(value: object): boolean {
  const prototype = Object.getPrototypeOf(value) as object | null;
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return false;
  return Reflect.ownKeys(prototype).some((name) => name !== 'constructor') || hasMethods(prototype);
}

/** What an object holds, including state that its own fields do not show. */
function comparableContent(value: object): unknown {
  if (value instanceof Date) return value.getTime();
  if (value instanceof Map || value instanceof Set) return [...value];
  if (value instanceof RegExp) return String(value);
  const { toJSON } = value as Fields;
  return typeof toJSON === 'function' && Object.keys(value).length === 0 ? toJSON.call(value) : value;
}

function viewAsBytes(value: object): Uint8Array {
  if (!ArrayBuffer.isView(value)) return new Uint8Array(value as ArrayBuffer);
  return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
}
