// Parses the JSON records in which logs, services and migrations keep their state. This file has no Node imports.

import { KvorumError } from '../../base/errors.js';

type FieldType = 'string' | 'number' | 'object';

const decoder = new TextDecoder();

/** Returns `undefined` unless the bytes are a JSON object with fields of the `required` types. */
export function tryParseRecord<Parsed>(
  bytes: Uint8Array,
  required: Readonly<Record<string, FieldType>>,
): Parsed | undefined {
  let value: unknown;
  try {
    value = JSON.parse(decoder.decode(bytes));
  } catch {
    return undefined;
  }
  if (typeof value !== 'object' || value === null) return undefined;
  const fields = value as Record<string, unknown>;
  const isValid = Object.entries(required).every(
    ([name, type]) => typeof fields[name] === type && fields[name] !== null,
  );
  return isValid ? (value as Parsed) : undefined;
}

/** Like `tryParseRecord`, but throws INVALID_VALUE. `what` says what the key should hold. */
export function parseRecord<Parsed>(
  { keyText, value }: { readonly keyText: string; readonly value: Uint8Array },
  what: string,
  required: Readonly<Record<string, FieldType>>,
): Parsed {
  const parsed = tryParseRecord<Parsed>(value, required);
  if (parsed !== undefined) return parsed;
  const message = `the key ${JSON.stringify(keyText)} does not hold ${what}; only the kit may write below its prefixes`;
  throw new KvorumError('INVALID_VALUE', message, { details: { key: keyText } });
}
