// Parses and validates a JSON request body. Errors name the position or the field.

import { isUtf8 } from 'node:buffer';
import { z } from 'zod';
import { asBuffer } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { parseJsonStrictly } from '../../base/json.js';
import { invalidArgumentError } from './problem.js';

/** These limits bound how long one body blocks the event loop. The largest transaction fits within them. */
const jsonLimits = { valuesMax: 100_000, propertiesMax: 1_000 };

/** A number that a double would change, such as `1.10` or an integer above 2^53. */
export class NumberLiteral {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

function parseNumber(written: string): number | NumberLiteral {
  const number = Number(written);
  return Number.isSafeInteger(number) && String(number) === written ? number : new NumberLiteral(written);
}

/** Lets a schema for an integer also accept one that is written as `5000.0` or `5e3`. */
export function allowFloatNotation(schema: z.ZodNumber): z.ZodType<number> {
  return z.preprocess((given) => (given instanceof NumberLiteral ? Number(given.text) : given), schema);
}

/** Any JSON value, as `JSON.parse` returns it. An integer that this would round is refused. */
export const plainJsonSchema = z
  .unknown()
  .refine((value) => value !== undefined, 'is missing')
  .transform(toPlainJson)
  .describe('Any JSON value of up to 512 KiB. Send integers above 2^53 as strings.');

function toPlainJson(value: unknown): unknown {
  if (value instanceof NumberLiteral) {
    const number = Number(value.text);
    if (/^-?\d+$/.test(value.text) ? Number.isSafeInteger(number) : Number.isFinite(number)) return number + 0;
    throw invalidArgumentError(
      `the number ${value.text.slice(0, 40)} would be rounded, because it is above 2^53; send it as a string`,
    );
  }
  if (typeof value !== 'object' || value === null) return value;
  if (Array.isArray(value)) return value.map(toPlainJson);
  return Object.fromEntries(Object.entries(value).map(([name, field]) => [name, toPlainJson(field)]));
}

/** A syntax error quotes the text at its position, unless the body `isSecret`. */
export function parseJsonBody<T>(bytes: Uint8Array, schema: z.ZodType<T>, isSecret = false): T {
  const parsed = schema.safeParse(bytes.length === 0 ? {} : parseJson(bytes, isSecret), {
    error: describeIssue,
  });
  if (parsed.success) return parsed.data;
  const { path = [], message = 'is invalid' } = parsed.error.issues[0] ?? {};
  const field = path.map((part) => (typeof part === 'number' ? `[${part}]` : `.${String(part)}`)).join('');
  throw invalidArgumentError(`${field === '' ? 'the body' : field.slice(1)} ${message}`);
}

function parseJson(bytes: Uint8Array, isSecret: boolean): unknown {
  if (!isUtf8(bytes))
    throw invalidArgumentError('the body is not UTF-8; send bytes as base64, in a field such as valueBase64');
  try {
    // Some Windows tools write a byte order mark.
    return parseJsonStrictly(
      asBuffer(bytes)
        .toString()
        .replace(/^\ufeff/, ''),
      { ...jsonLimits, parseNumber },
    );
  } catch (error) {
    const { message } = error as Error;
    if (error instanceof RangeError) throw new KvorumError('TOO_LARGE', `the body is too large: ${message}`);
    throw invalidArgumentError(`the body is not JSON: ${isSecret ? message.split(':', 1).join() : message}`);
  }
}

/** A phrase to follow the name of the field. A schema's own message takes precedence. */
export function describeIssue(issue: z.core.$ZodRawIssue): string | undefined {
  if (issue.code === 'unrecognized_keys') {
    const known = Object.keys((issue.inst as z.ZodObject | undefined)?.shape ?? {}).join(', ');
    return `has the unknown field ${JSON.stringify(issue.keys[0]?.slice(0, 80))}${known && `; its fields are ${known}`}`;
  }
  if (issue.code !== 'invalid_type') return undefined;
  return issue.input === undefined ? 'is missing' : `must be of type ${issue.expected}`;
}
