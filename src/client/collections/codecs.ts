// The codecs of collections: how values become bytes. The schema validates what a codec takes and returns.

import { parseExactly, parseVerbatim, stringifyExactly } from '../../base/exact-json.js';
import { convertIntegers, decodeMsgpack, encodeMsgpack } from './msgpack-codec.js';
import type { ValuePath } from './schema.js';

/**
 * A custom encoding for the values of a collection, such as protobuf. Both functions may throw on invalid
 * input.
 */
export interface Codec<Value = unknown> {
  /** Converts a validated value to bytes. A string is stored as UTF-8. */
  encode(value: Value): string | Uint8Array;
  /** Converts stored bytes to the schema's input, normally the value that `encode` received. */
  decode(bytes: Uint8Array): unknown;
}

/** The built-in codecs: JSON, MessagePack, UTF-8 strings (`text`) and unchanged bytes (`raw`). */
export type CodecName = 'json' | 'msgpack' | 'text' | 'raw';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** A codec, with what only the built-in ones can do. */
export interface FullCodec<Value = unknown> {
  encode(value: Value): string | Uint8Array;
  /** Like `encode`, but can also write back the large integers that `decode` has returned. */
  encodeUpdate?(value: Value): string | Uint8Array;
  /** Adds each integer that a number would change, and that is therefore decoded as a bigint, to `largeIntegers`. */
  decode(bytes: Uint8Array, largeIntegers: bigint[]): unknown;
  /** Decodes a value whose parts will only be encoded again. */
  decodeVerbatim?(bytes: Uint8Array): unknown;
  /**
   * Returns an alternative interpretation of a decoded value, after the schema rejected the value at the
   * paths in `rejected`.
   */
  reinterpret?(decoded: unknown, rejected: readonly ValuePath[]): unknown;
}

export const codecs: Readonly<Record<CodecName, FullCodec>> = {
  json: {
    encode: (value) => JSON.stringify(value) ?? refuseInJson(value),
    encodeUpdate: (value) => stringifyExactly(value) ?? refuseInJson(value),
    decode: (bytes, largeIntegers) => parseExactly(decoder.decode(bytes), largeIntegers),
    decodeVerbatim: (bytes) => parseVerbatim(decoder.decode(bytes)),
  },
  msgpack: { encode: encodeMsgpack, decode: decodeMsgpack, reinterpret: convertIntegers },
  text: { encode: (value: unknown) => value as string, decode: (bytes) => decoder.decode(bytes) },
  raw: { encode: (value: unknown) => value as Uint8Array, decode: (bytes) => bytes },
};

function refuseInJson(value: unknown): never {
  throw new TypeError(`JSON cannot hold a value of type ${typeof value}`);
}
