// The codecs of collections: how values become bytes. The schema validates what a codec takes and returns.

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

/** A codec whose bytes can stand for more than one JavaScript value. */
export interface AmbiguousCodec extends Codec {
  /**
   * Returns an alternative interpretation of a decoded value, after the schema rejected the value at the
   * paths in `rejected`.
   */
  reinterpret(decoded: unknown, rejected: readonly ValuePath[]): unknown;
}

export const codecs: Readonly<Record<CodecName, Codec | AmbiguousCodec>> = {
  json: {
    encode(value: unknown) {
      const text = JSON.stringify(value) as string | undefined;
      if (text === undefined) throw new TypeError(`JSON cannot hold a value of type ${typeof value}`);
      return text;
    },
    decode: (bytes) => JSON.parse(decoder.decode(bytes)) as unknown,
  },
  msgpack: { encode: encodeMsgpack, decode: decodeMsgpack, reinterpret: convertIntegers },
  text: { encode: (value: unknown) => value as string, decode: (bytes) => decoder.decode(bytes) },
  raw: { encode: (value: unknown) => value as Uint8Array, decode: (bytes) => bytes },
};
