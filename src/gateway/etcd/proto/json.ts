// Converts messages to and from the JSON of etcd's gateway. Output has the declared field names, base64 for
// bytes and strings for 64-bit integers, and omits zero values. Input may also have lowerCamelCase names,
// numbers for integers and enums, `null` and unknown fields.

import { assertNever } from '../../../base/assert.js';
import { asBuffer, fromByteString } from '../../../base/bytes.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import {
  decodeLimits,
  isOmitted,
  getSchema,
  setField,
  type AnyMessage,
  type Field,
  type FieldType,
  type Message,
  type MessageInit,
  type MessageName,
} from './schema.js';

/** Returns a value for `JSON.stringify`. */
export function toJson<Name extends MessageName>(name: Name, message: MessageInit<Name>): AnyMessage {
  const json: AnyMessage = {};
  for (const field of getSchema(name).fields) {
    const value = (message as Readonly<AnyMessage>)[field.name];
    if (isOmitted(field, value)) continue;
    json[field.name] = field.isRepeated
      ? (value as readonly unknown[]).map((item) => valueToJson(field.type, item))
      : valueToJson(field.type, value);
  }
  return json;
}

function valueToJson(type: FieldType, value: unknown): unknown {
  switch (type.kind) {
    case 'bool':
    case 'uint32':
    case 'string':
    case 'enum':
      return value;
    case 'int64':
    case 'uint64':
    case 'bigInt64':
    case 'bigUint64':
      return (value as number | bigint).toString();
    case 'bytes':
      return asBuffer(value as Uint8Array).toString('base64');
    case 'key':
      return asBuffer(fromByteString(value as string)).toString('base64');
    case 'message':
      return toJson(type.name, value as AnyMessage);
    default:
      return assertNever(type);
  }
}

/** Converts parsed JSON. Throws INVALID_ARGUMENT, naming the field, for a value of the wrong type. */
export function fromJson<Name extends MessageName>(name: Name, json: unknown): Message<Name> {
  return messageFromJson(name, json, name, 1) as Message<Name>;
}

function messageFromJson(name: MessageName, json: unknown, path: string, depth: number): AnyMessage {
  if (depth > decodeLimits.depthMax) throw etcdErrors.tooManyOperations;
  if (typeof json !== 'object' || json === null || Array.isArray(json)) throw invalidJsonError(path, 'an object');
  const schema = getSchema(name);
  const message = { ...schema.emptyMessage };
  for (const field of schema.fields) {
    const given = (json as AnyMessage)[field.name] ?? (json as AnyMessage)[camelCaseName(field)];
    if (given === undefined || given === null) continue;
    const fieldPath = `${path}.${field.name}`;
    if (field.isRepeated && !Array.isArray(given)) throw invalidJsonError(fieldPath, 'an array');
    for (const item of field.isRepeated ? (given as unknown[]) : [given]) {
      setField(schema, message, field, valueFromJson(field.type, item, fieldPath, depth));
    }
  }
  return message;
}

const camelCaseNames = new Map<Field, string>();

function camelCaseName(field: Field): string {
  let name = camelCaseNames.get(field);
  if (name === undefined) {
    name = field.name.replace(/_(.)/g, (_match, letter: string) => letter.toUpperCase());
    camelCaseNames.set(field, name);
  }
  return name;
}

function valueFromJson(type: FieldType, json: unknown, path: string, depth: number): unknown {
  switch (type.kind) {
    case 'bool':
      if (typeof json !== 'boolean') throw invalidJsonError(path, 'true or false');
      return json;
    case 'string':
      if (typeof json !== 'string') throw invalidJsonError(path, 'a string');
      return json;
    case 'uint32':
    case 'uint64':
      return Number(integerFromJson(json, path, false));
    case 'int64':
      return Number(integerFromJson(json, path, true));
    case 'bigInt64':
      return integerFromJson(json, path, true);
    case 'bigUint64':
      return integerFromJson(json, path, false);
    case 'enum':
      return enumFromJson(type.names, json, path);
    case 'bytes':
      return bytesFromJson(json, path);
    case 'key':
      return bytesFromJson(json, path).toString('latin1');
    case 'message':
      return messageFromJson(type.name, json, path, depth + 1);
    default:
      return assertNever(type);
  }
}

function integerFromJson(json: unknown, path: string, isSigned: boolean): bigint {
  // A number above 2^53 may have been rounded, and could name another lease or member.
  const isExact =
    typeof json === 'string' ? /^-?\d{1,20}$/.test(json) : typeof json === 'bigint' || Number.isSafeInteger(json);
  const value = isExact ? BigInt(json as string | number | bigint) : undefined;
  if (value !== undefined && value === (isSigned ? BigInt.asIntN(64, value) : BigInt.asUintN(64, value))) {
    return value;
  }
  throw invalidJsonError(path, `${isSigned ? 'a signed' : 'an unsigned'} 64-bit integer`);
}

function enumFromJson(names: readonly string[], json: unknown, path: string): string | number {
  if (typeof json === 'string' && names.includes(json)) return json;
  const number = typeof json === 'string' && /^-?\d{1,9}$/.test(json) ? Number(json) : json;
  if (typeof number === 'number' && (number | 0) === number) return names[number] ?? number;
  throw invalidJsonError(path, `one of ${names.join(', ')}`);
}

/** `Buffer.from` ignores invalid characters, which would silently store other bytes than the client meant. */
function bytesFromJson(json: unknown, path: string): Buffer {
  if (typeof json !== 'string') throw invalidJsonError(path, 'a base64 string');
  // Like Go, accept the line breaks that the `base64` command writes.
  const text = json.replace(/[\r\n]/g, '');
  const digits = text.length - (text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0);
  const isValid = digits % 4 !== 1 && !/[^\w+/-]/.test(text.slice(0, digits));
  if (!isValid) throw invalidJsonError(path, 'a base64 string');
  return Buffer.from(text, 'base64');
}

function invalidJsonError(path: string, expected: string): EtcdError {
  return new EtcdError(grpcCodes.INVALID_ARGUMENT, `invalid JSON request: ${path} must be ${expected}`);
}
