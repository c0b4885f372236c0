// The `msgpack` codec of collections. It writes standard MessagePack only, and reads what other libraries
// write.

import { Packr } from 'msgpackr/pack';
import { asBuffer } from '../../base/bytes.js';
import { listScalars } from './large-integers.js';
import type { ValuePath } from './schema.js';

// Records are a msgpackr extension that other libraries cannot read.
const packr = new Packr({ useRecords: false });

const [uint64Marker, int64Marker] = [0xcf, 0xd3];
const loneSurrogatePattern = /\p{Surrogate}/u;

/** Throws a TypeError for a value that standard MessagePack cannot hold. */
export function encodeMsgpack(value: unknown): Uint8Array {
  return packr.pack(toMsgpackTypes(value, []));
}

/** Integers that are stored in 64 bits become bigints; see `convertIntegers`. */
export function decodeMsgpack(bytes: Uint8Array, largeIntegers: bigint[] = []): unknown {
  const buffer = asBuffer(bytes);
  const value: unknown = packr.unpack(buffer);
  if (buffer.includes(uint64Marker) || buffer.includes(int64Marker))
    for (const part of listScalars(value))
      if (typeof part === 'bigint' && BigInt(Number(part)) !== part) largeIntegers.push(part);
  return value;
}

/**
 * Converts between number and bigint at the paths that a schema rejected. MessagePack has one integer type
 * and each library chooses its own width, so only the schema knows which JavaScript type is meant.
 */
export function convertIntegers(decoded: unknown, rejected: readonly ValuePath[]): unknown {
  const root = { value: decoded };
  // Two issues can share a path, and a second conversion would undo the first.
  for (const path of new Map(rejected.map((each) => [JSON.stringify(each), each])).values()) {
    let parent: unknown = root;
    let name = 'value';
    for (const segment of path) {
      parent = readField(parent, name);
      name = segment;
    }
    const found = readField(parent, name);
    if (found === undefined) continue;
    (parent as Fields)[name] = Number.isSafeInteger(found) ? BigInt(found as number) : bigintsToNumbers(found);
  }
  return root.value;
}

type Fields = Record<string, unknown>;

function readField(parent: unknown, name: string): unknown {
  const isObject = typeof parent === 'object' && parent !== null;
  return isObject && Object.hasOwn(parent, name) ? (parent as Fields)[name] : undefined;
}

/**
 * Converts the bigints in a value to numbers, where the conversion is exact. It recurses because a union
 * schema reports the path of the whole object, not of the field.
 */
function bigintsToNumbers(value: unknown): unknown {
  if (typeof value === 'bigint') return Number.isSafeInteger(Number(value)) ? Number(value) : value;
  if (typeof value !== 'object' || value === null || ArrayBuffer.isView(value)) return value;
  for (const [name, field] of Object.entries(value)) (value as Fields)[name] = bigintsToNumbers(field);
  return value;
}

/** Reduces a value to the types that msgpackr writes as standard MessagePack. */
function toMsgpackTypes(value: unknown, path: string[]): unknown {
  if (typeof value === 'string' && loneSurrogatePattern.test(value)) throw unsupportedError('a lone surrogate', path);
  if (value === undefined) throw unsupportedError('undefined', path);
  if (typeof value === 'function' || typeof value === 'symbol') throw unsupportedError(`a ${typeof value}`, path);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  // For typed arrays other than Uint8Array, msgpackr reserves `byteLength` bytes but fills only `length` of
  // them. The rest would be leftovers of other values in its buffer.
  if (ArrayBuffer.isView(value)) throw unsupportedError(`a ${value.constructor.name}`, path);
  if (value instanceof Date) {
    if (Number.isNaN(value.getTime())) throw unsupportedError('an invalid Date', path);
    return new Date(value.getTime());
  }
  const child = (name: unknown, field: unknown): unknown => {
    path.push(String(name));
    const standard = toMsgpackTypes(field, path);
    path.pop();
    return standard;
  };
  if (Array.isArray(value) || value instanceof Set) {
    return Array.from(value as Iterable<unknown>, (item, index) => child(index, item));
  }
  const { toJSON } = value as Fields;
  const json: unknown = typeof toJSON === 'function' ? toJSON.call(value) : value;
  if (json !== value) return toMsgpackTypes(json, path);
  const fields: [unknown, unknown][] =
    value instanceof Map ? [...value] : Object.entries(value).filter(([, field]) => field !== undefined);
  return new Map(fields.map(([name, field]) => [child(name, name), child(name, field)]));
}

function unsupportedError(what: string, path: readonly string[]): TypeError {
  return new TypeError(`MessagePack cannot hold ${what}${path.length === 0 ? '' : ` (at ${path.join('.')})`}`);
}
