// Derives the TypeScript types and the runtime schemas of the messages from their declarations.

import { assert } from '../../../base/assert.js';
import type { ByteString } from '../../../base/bytes.js';
import { enums, messages } from './messages.js';

export type MessageName = keyof typeof messages;
type EnumName = keyof typeof enums;
type Fields<Name extends MessageName> = (typeof messages)[Name];

interface Scalars {
  bool: boolean;
  uint32: number;
  int64: number;
  uint64: number;
  bigInt64: bigint;
  bigUint64: bigint;
  string: string;
  bytes: Uint8Array;
  key: ByteString;
}

/** An enum value that has no name is a number. */
type ScalarValue<Type> = Type extends keyof Scalars
  ? Scalars[Type]
  : Type extends EnumName
    ? (typeof enums)[Type][number] | number
    : never;

type DecodedValue<Type> = Type extends MessageName ? Message<Type> : ScalarValue<Type>;
type InitValue<Type> = Type extends MessageName ? MessageInit<Type> : ScalarValue<Type>;

type DecodedField<Field> = Field extends `${number} ${infer Type}[]`
  ? readonly DecodedValue<Type>[]
  : Field extends `${number} ${infer Type}?`
    ? DecodedValue<Type> | undefined
    : Field extends `${number} ${infer Type}`
      ? DecodedValue<Type> | (Type extends MessageName ? undefined : never)
      : never;

type InitField<Field> = Field extends `${number} ${infer Type}[]`
  ? readonly InitValue<Type>[]
  : Field extends `${number} ${infer Type}?`
    ? InitValue<Type>
    : Field extends `${number} ${infer Type}`
      ? InitValue<Type>
      : never;

/** A decoded message. An absent field has its zero value; an absent message or `oneof` member is `undefined`. */
export type Message<Name extends MessageName> = {
  readonly [Field in keyof Fields<Name>]: DecodedField<Fields<Name>[Field]>;
};

/** A message to encode, in which any field may be left out. */
export type MessageInit<Name extends MessageName> = {
  readonly [Field in keyof Fields<Name>]?: InitField<Fields<Name>[Field]> | undefined;
};

export type FieldType =
  | { readonly kind: keyof Scalars }
  | { readonly kind: 'enum'; readonly names: readonly string[] }
  | { readonly kind: 'message'; readonly name: MessageName };

export interface Field {
  readonly name: string;
  readonly number: number;
  readonly type: FieldType;
  readonly isRepeated: boolean;
  readonly isOneof: boolean;
  /** The default value, which is omitted on the wire. `undefined` for a field with explicit presence. */
  readonly defaultValue: unknown;
}

export interface Schema {
  readonly fields: readonly Field[];
  readonly fieldsByNumber: readonly (Field | undefined)[];
  /** A message without any field set. Its lists are shared and frozen. */
  readonly emptyMessage: Readonly<AnyMessage>;
}

/** A message as the codecs see it. */
export type AnyMessage = Record<string, unknown>;

const scalarDefaults: Scalars = {
  bool: false,
  uint32: 0,
  int64: 0,
  uint64: 0,
  bigInt64: 0n,
  bigUint64: 0n,
  string: '',
  bytes: new Uint8Array(0),
  key: '',
};
const emptyList: readonly unknown[] = Object.freeze([]);
const schemas = new Map<MessageName, Schema>();

export function getSchema(name: MessageName): Schema {
  let schema = schemas.get(name);
  if (schema === undefined) {
    const fields = Object.entries<string>(messages[name]).map(([field, text]) => parseField(field, text));
    const fieldsByNumber: Field[] = [];
    for (const field of fields) fieldsByNumber[field.number] = field;
    schema = {
      fields,
      fieldsByNumber,
      emptyMessage: Object.fromEntries(fields.map((field) => [field.name, field.defaultValue])),
    };
    schemas.set(name, schema);
  }
  return schema;
}

/** Whether encoders leave the value out. */
export function isOmitted(field: Field, value: unknown): boolean {
  if (value === undefined || value === field.defaultValue) return true;
  if (field.isOneof) return false;
  return (field.isRepeated || field.type.kind === 'bytes') && (value as ArrayLike<unknown>).length === 0;
}

/** Sets a decoded value: appends it to a repeated field, or replaces the field or the whole `oneof`. */
export function setField(schema: Schema, message: AnyMessage, field: Field, value: unknown): void {
  if (field.isRepeated) {
    const list = message[field.name];
    if (list === emptyList) message[field.name] = [value];
    else (list as unknown[]).push(value);
    return;
  }
  if (field.isOneof) for (const other of schema.fields) if (other.isOneof) message[other.name] = undefined;
  message[field.name] = value;
}

function parseField(name: string, declaration: string): Field {
  const [, number, typeName, suffix] = /^(\d+) (\w+)(\[\]|\?)?$/.exec(declaration) ?? [];
  assert(typeName !== undefined, `invalid field declaration ${declaration}`);
  const type = parseFieldType(typeName);
  const isRepeated = suffix === '[]';
  const isOneof = suffix === '?';
  const defaultValue = isRepeated ? emptyList : isOneof ? undefined : zeroValue(type);
  return { name, number: Number(number), type, isRepeated, isOneof, defaultValue };
}

function parseFieldType(name: string): FieldType {
  if (name in scalarDefaults) return { kind: name as keyof Scalars };
  if (name in enums) return { kind: 'enum', names: enums[name as EnumName] };
  assert(name in messages, `unknown field type ${name}`);
  return { kind: 'message', name: name as MessageName };
}

function zeroValue(type: FieldType): unknown {
  if (type.kind === 'message') return undefined;
  return type.kind === 'enum' ? type.names[0] : scalarDefaults[type.kind];
}

/** Bounds on the work of decoding one request, in either encoding. */
export const decodeLimits = { depthMax: 32, fieldsMax: 65_536 } as const;
