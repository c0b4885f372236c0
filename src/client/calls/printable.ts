// Makes public objects show their fields in `JSON.stringify` and `console.log`. Both skip getters and private
// fields, which hold most of the state of these objects.

import { asBuffer } from '../../base/bytes.js';

type Fields = Record<string, unknown>;
type InspectValue = (value: unknown, options: object) => string;

const strictDecoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** `{ name: text }`, or `{ nameBase64: … }` for bytes that are not UTF-8. */
export function printableBytes(name: string, bytes: Uint8Array): Record<string, string> {
  try {
    return { [name]: strictDecoder.decode(bytes) };
  } catch {
    return { [`${name}Base64`]: asBuffer(bytes).toString('base64') };
  }
}

/** Gives the instances of a class a `toJSON` with these fields, and prints them under the public `name`. */
export function defineInspectFields<T>(prototype: T, name: string, fieldsOf: (object: T) => Fields): void {
  const method = { configurable: true, writable: true };
  Object.defineProperty(prototype, 'toJSON', {
    ...method,
    value(this: T): Fields {
      return fieldsOf(this);
    },
  });
  Object.defineProperty(prototype, Symbol.for('nodejs.util.inspect.custom'), {
    ...method,
    value(this: T, _depth: number, options: object, inspect: InspectValue): string {
      return `${name} ${inspect(fieldsOf(this), options)}`;
    },
  });
}
