// Encodes and decodes messages in protobuf's binary format. Decoding skips unknown fields and stops at the
// limits on depth and field count, so its cost is bounded for any input.

import { BinaryReader, BinaryWriter, WireType } from '@bufbuild/protobuf/wire';
import { assertNever } from '../../../base/assert.js';
import { fromByteString, toByteString } from '../../../base/bytes.js';
import { EtcdError, etcdErrors, grpcCodes } from '../errors.js';
import { encodeKeyValues, hasEncodableNumbers } from './key-values.js';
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
  type Schema,
} from './schema.js';

/** The shared writer is replaced after a larger message, so that it does not retain a large buffer. */
const retainedBytesMax = 1_048_576;
const int64Max = 2n ** 63n - 1n;
const uint64Max = 2n ** 64n - 1n;
/** For fewer key-values, the fast path saves less than it costs to encode the other fields separately. */
const fastKeyValuesMin = 4;
const rangeKeyValuesField = 2;
const emptyBytes = new Uint8Array(0);
let sharedWriter: BinaryWriter | undefined;

/** Encodes a message after `prefix`, which lets the caller add framing without another copy. */
export function encodeMessage<Name extends MessageName>(
  name: Name,
  message: MessageInit<Name>,
  prefix?: Uint8Array,
): Uint8Array {
  if (name === 'RangeResponse') {
    const { header, kvs = [], more, count } = message as MessageInit<'RangeResponse'>;
    if (suitsFastPath(kvs)) {
      // The shared writer would copy the values twice.
      const before = encodeMessage('RangeResponse', { header }, prefix);
      return encodeKeyValues(before, rangeKeyValuesField, kvs, encodeMessage('RangeResponse', { more, count }));
    }
  }
  const writer = sharedWriter ?? new BinaryWriter();
  sharedWriter = undefined;
  if (prefix !== undefined) writer.raw(prefix);
  writeFields(writer, getSchema(name), message);
  const bytes = writer.finish();
  if (bytes.length <= retainedBytesMax) sharedWriter = writer;
  return bytes;
}

function suitsFastPath(keyValues: readonly MessageInit<'KeyValue'>[]): boolean {
  return keyValues.length >= fastKeyValuesMin && keyValues.every(hasEncodableNumbers);
}

function writeFields(writer: BinaryWriter, schema: Schema, message: Readonly<AnyMessage>): void {
  for (const field of schema.fields) {
    const value = message[field.name];
    if (isOmitted(field, value)) continue;
    if (field.isRepeated) writeRepeatedField(writer, field, value as readonly unknown[]);
    else writeField(writer, field, value);
  }
}

function writeRepeatedField(writer: BinaryWriter, field: Field, items: readonly unknown[]): void {
  const keyValues = items as readonly MessageInit<'KeyValue'>[];
  if (field.type.kind === 'message' && field.type.name === 'KeyValue' && suitsFastPath(keyValues))
    writer.raw(encodeKeyValues(emptyBytes, field.number, keyValues, emptyBytes));
  else for (const item of items) writeField(writer, field, item);
}

function writeField(writer: BinaryWriter, { number, type }: Field, value: unknown): unknown {
  writer.tag(number, findWireType(type));
  switch (type.kind) {
    case 'bool':
      return writer.bool(value as boolean);
    case 'uint32':
    case 'int64':
    case 'uint64':
      // The 64-bit writers go through BigInt, which is much slower.
      if ((value as number) >>> 0 === value) return writer.uint32(value);
      return type.kind === 'int64'
        ? writer.int64(clampToBigInt(value as number, int64Max))
        : writer.uint64(clampToBigInt(value as number, uint64Max));
    case 'bigInt64':
      return writer.int64(value as bigint);
    case 'bigUint64':
      return writer.uint64(value as bigint);
    case 'enum':
      return writer.int32(typeof value === 'number' ? value : type.names.indexOf(value as string));
    case 'string':
      return writer.string(value as string);
    case 'bytes':
      return writer.bytes(value as Uint8Array);
    case 'key':
      return writer.bytes(fromByteString(value as string));
    case 'message':
      writeFields(writer.fork(), getSchema(type.name), value as AnyMessage);
      return writer.join();
    default:
      return assertNever(type);
  }
}

/** The largest 64-bit integers round up to a power of two when they are decoded as numbers. */
function clampToBigInt(value: number, max: bigint): bigint {
  const exact = BigInt(value);
  return exact > max ? max : exact;
}

function findWireType({ kind }: FieldType): WireType {
  const hasLength = kind === 'message' || kind === 'key' || kind === 'bytes' || kind === 'string';
  return hasLength ? WireType.LengthDelimited : WireType.Varint;
}

/** Decodes a message. Its `bytes` fields are views into the input. Throws an `EtcdError` if it is malformed. */
export function decodeMessage<Name extends MessageName>(
  name: Name,
  bytes: Uint8Array,
  fieldsMax: number = decodeLimits.fieldsMax,
): Message<Name> {
  try {
    return new Decoder(bytes, fieldsMax).readMessage(getSchema(name), bytes.length, 1) as Message<Name>;
  } catch (error) {
    if (error instanceof EtcdError) throw error;
    throw new EtcdError(grpcCodes.INTERNAL, `grpc: cannot decode ${name}: ${(error as Error).message}`);
  }
}

class Decoder {
  private readonly reader: BinaryReader;
  private fieldsLeft: number;

  constructor(bytes: Uint8Array, fieldsMax: number) {
    this.reader = new BinaryReader(bytes);
    this.fieldsLeft = fieldsMax;
  }

  /** Reads fields up to offset `end`. A message that occurs twice is merged into `earlier`. */
  readMessage(schema: Schema, end: number, depth: number, earlier?: AnyMessage): AnyMessage {
    if (depth > decodeLimits.depthMax) throw etcdErrors.tooManyOperations;
    const { reader } = this;
    const message = earlier ?? { ...schema.emptyMessage };
    while (reader.pos < end) {
      this.countField();
      const [number, wireType] = reader.tag();
      const field = schema.fieldsByNumber[number];
      if (field === undefined) {
        // No proto3 message has groups, and their fields would not be counted.
        if (wireType === WireType.StartGroup) throw new Error(`field ${number} is a group`);
        reader.skip(wireType, number);
      } else if (wireType === findWireType(field.type)) {
        const current = field.isRepeated ? undefined : message[field.name];
        setField(schema, message, field, this.readValue(field.type, end, depth, current));
      } else if (field.isRepeated && wireType === WireType.LengthDelimited) {
        this.readPacked(schema, message, field, this.readValueEndOffset(end));
      } else {
        throw new Error(`field ${field.name} has wire type ${wireType}`);
      }
    }
    if (reader.pos > end) throw new Error('a field extends beyond its message');
    return message;
  }

  private readPacked(schema: Schema, message: AnyMessage, field: Field, end: number): void {
    while (this.reader.pos < end) {
      this.countField();
      setField(schema, message, field, this.readValue(field.type, end, 0, undefined));
    }
    if (this.reader.pos > end) throw new Error(`field ${field.name} ends within a value`);
  }

  private readValue(type: FieldType, end: number, depth: number, current: unknown): unknown {
    const { reader } = this;
    switch (type.kind) {
      case 'bool':
        return reader.bool();
      case 'uint32':
        return reader.uint32();
      case 'int64':
        return Number(reader.int64());
      case 'uint64':
        return Number(reader.uint64());
      case 'bigInt64':
        return BigInt(reader.int64());
      case 'bigUint64':
        return BigInt(reader.uint64());
      case 'enum': {
        const number = reader.int32();
        return type.names[number] ?? number;
      }
      case 'string':
        return reader.string();
      case 'bytes':
        return reader.bytes();
      case 'key':
        return toByteString(reader.bytes());
      case 'message':
        return this.readMessage(getSchema(type.name), this.readValueEndOffset(end), depth + 1, current as AnyMessage);
      default:
        return assertNever(type);
    }
  }

  /** Reads a length and returns the offset at which the value ends. */
  private readValueEndOffset(outerEnd: number): number {
    const length = this.reader.uint32();
    const end = this.reader.pos + length;
    if (end > outerEnd) throw new Error('a field extends beyond its message');
    return end;
  }

  private countField(): void {
    if (--this.fieldsLeft < 0) throw etcdErrors.requestTooLarge;
  }
}
