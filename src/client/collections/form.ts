// The form of a collection's values: schema, codec and version together, between what callers have and the
// bytes of a key. Must never let a value be written that could not be read again.

import { concatBytes, toByteString, toBytes } from '../../base/bytes.js';
import { KvorumError, type ErrorCode } from '../../base/errors.js';
import { valueOf } from '../arguments.js';
import { errorOfKey } from '../call-errors.js';
import type { Entry } from '../entry.js';
import type { Codec, KnownCodec } from './codecs.js';
import { Misfit, validated, type StandardSchema } from './schema.js';

/**
 * Stands before values of version 2 and above, followed by the version as one byte. JSON never begins so, nor
 * does protobuf, nor msgpack of more than a byte; text and raw bytes that do are marked whatever their
 * version.
 */
const mark = '\0kv';

/** What stands before the value is text then, and can be printed with it. */
export const versionMax = 127;

export type Upgrade<Input> = (old: unknown, version: number) => Input;

export class Form<Value, Input> {
  readonly #schema: StandardSchema<Input, Value>;
  readonly #codec: Codec<Value> | KnownCodec;
  readonly #version: number;
  readonly #upgrade: Upgrade<Input> | undefined;

  constructor(
    schema: StandardSchema<Input, Value>,
    codec: Codec<Value> | KnownCodec,
    version: number,
    upgrade: Upgrade<Input> | undefined,
  ) {
    this.#schema = schema;
    this.#codec = codec;
    this.#version = version;
    this.#upgrade = upgrade;
  }

  /** Throws INVALID_ARGUMENT or TOO_LARGE. `operation`: the call that has to tell of it. */
  encode(operation: string, key: string, value: Input): string | Uint8Array {
    let made: Value;
    let body: string | Uint8Array;
    try {
      made = validated(this.#schema, value);
      body = this.#codec.encode(made);
    } catch (error) {
      const fact = error instanceof Misfit ? '' : 'the value cannot be encoded: ';
      throw errorOf('INVALID_ARGUMENT', operation, toBytes(key), fact, error);
    }
    if (!('isKept' in this.#codec && this.#codec.isKept(value, made))) {
      this.#expectReadable(operation, key, valueOf(body));
    }
    return this.#version === 1 && !isMarked(body) ? body : marked(body, this.#version);
  }

  /** What the schema has not changed it takes again; everything else is tried. */
  #expectReadable(operation: string, key: string, body: Uint8Array): void {
    try {
      validated(this.#schema, this.#codec.decode(body));
    } catch (error) {
      const fact = 'the schema does not take what it gave itself, as the codec brings it back: ';
      throw errorOf('INVALID_ARGUMENT', operation, toBytes(key), fact, error);
    }
  }

  /** Throws INVALID_VALUE. */
  decode({ key, value }: Entry): Value {
    try {
      return this.#read(value);
    } catch (error) {
      const fact = error instanceof Misfit ? 'does not fit the schema' : 'cannot be decoded';
      throw errorOf('INVALID_VALUE', 'read', key, `what is stored ${fact}: `, error);
    }
  }

  #read(bytes: Uint8Array): Value {
    if (!isMarked(bytes)) return this.#valueOf(bytes, 1);
    return this.#valueOf(bytes.subarray(mark.length + 1), bytes[mark.length] ?? 1);
  }

  #valueOf(body: Uint8Array, version: number): Value {
    if (version > this.#version) {
      throw new Error(`it is of version ${version}, and this collection knows up to ${this.#version}`);
    }
    const found = this.#codec.decode(body);
    if (version === this.#version || this.#upgrade === undefined) return validated(this.#schema, found);
    let upgraded: Input;
    try {
      upgraded = this.#upgrade(found, version);
    } catch (cause) {
      throw new Error(`upgrade threw the cause of this error for version ${version}`, { cause });
    }
    return validated(this.#schema, upgraded);
  }
}

function isMarked(body: string | Uint8Array): boolean {
  if (body.length <= mark.length) return false;
  if (typeof body === 'string') return body.startsWith(mark);
  // Nearly none begins with a zero.
  return body[0] === 0 && toByteString(body.subarray(0, mark.length)) === mark;
}

function marked(body: string | Uint8Array, version: number): string | Uint8Array {
  const head = mark + String.fromCharCode(version);
  return typeof body === 'string' ? head + body : concatBytes([toBytes(head), body]);
}

function errorOf(
  code: ErrorCode,
  operation: string,
  key: Uint8Array,
  fact: string,
  reason: unknown,
): KvorumError {
  const message = `${fact}${reason instanceof Error ? reason.message : String(reason)}`;
  const options = reason instanceof Misfit ? { details: { issues: reason.issues } } : { cause: reason };
  return errorOfKey(operation, toByteString(key), new KvorumError(code, message, options));
}
