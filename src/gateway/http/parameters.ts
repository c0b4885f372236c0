// The parameters that several routes share, and the validation of a request's parameters against a route's
// schemas. A parameter of type string is a `ByteString`, and one of type array may be repeated.

import { z } from 'zod';
import { fromByteString, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { formatKey, nextKey, checkRange } from '../../client/internal.js';
import { kvLimits, type KeySpan } from '../../kv/commands.js';
import type { Consistency } from '../../wire/clients/consistency.js';
import { invalidArgumentError } from './problem.js';
import { forEachParameter, percentDecode } from './target.js';

export type ParameterSchemas = Readonly<Record<string, z.ZodType>>;
export type ParsedParameters<S extends ParameterSchemas> = { readonly [Name in keyof S]: z.output<S[Name]> };

/** The longest wait of one request. Proxies commonly give up after 60 s. */
export const waitMsMax = 50_000;

export function integerSchema(min: number, max = Number.MAX_SAFE_INTEGER): z.ZodInt {
  const error = `must be an integer ${max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`}`;
  return z.int({ error }).min(min, { error }).max(max, { error });
}

export function flagSchema(description: string): z.ZodOptional<z.ZodBoolean> {
  return z.boolean({ error: 'must be true or false' }).optional().describe(description);
}

/** The length is checked separately, because too long a key is `TOO_LARGE`. */
export const keySchema = z.string().min(1, 'must not be empty').describe('The key: 1 to 4,096 bytes.');
export const leaseIdSchema = integerSchema(1).describe('The id of a lease.');
export const ttlMsSchema = integerSchema(kvLimits.leaseTtlMsMin, kvLimits.leaseTtlMsMax);

const keyTtlError = `must be a number above 0 and at most ${kvLimits.keyTtlMsMax}`;
/** The client library rounds the TTL of a key up. OpenAPI keeps the released type, on which generated clients depend. */
export const keyTtlMsSchema = z
  .number(keyTtlError)
  .positive(keyTtlError)
  .max(kvLimits.keyTtlMsMax, keyTtlError)
  .meta({ type: 'integer' });

export const callParameters = {
  timeoutMs: integerSchema(1, waitMsMax).optional().describe('How long the node keeps trying. Default 10,000.'),
};

export const spanParameters = {
  prefix: z.string().optional().describe('Selects the keys with this prefix. Cannot be combined with start or end.'),
  start: z.string().optional().describe('The first key, inclusive.'),
  end: z.string().optional().describe('The end of the range, exclusive.'),
};

export const readParameters = {
  revision: integerSchema(1).optional().describe('Reads the state at this past revision.'),
  minRevision: integerSchema(0).optional().describe('Waits until the node has applied this revision.'),
  consistency: z
    .enum(['linearizable', 'leaderLease', 'serializable'], 'must be linearizable, leaderLease or serializable')
    .optional()
    .describe('Default linearizable. A serializable read needs no quorum and may be stale.'),
  maxStalenessMs: integerSchema(0, 2 ** 31 - 1)
    .optional()
    .describe('Accepts a state that is at most this old. Cannot be combined with consistency.'),
  ...callParameters,
};

export function parseConsistency(given: ParsedParameters<typeof readParameters>): Consistency | undefined {
  const { consistency, maxStalenessMs } = given;
  if (maxStalenessMs === undefined) return consistency === undefined ? undefined : { kind: consistency };
  if (consistency === undefined) return { kind: 'bounded', maxStalenessMs };
  throw invalidArgumentError('consistency and maxStalenessMs exclude each other; give one of them');
}

/** The selected keys: all of them if nothing is given. */
export function parseSpan(given: ParsedParameters<typeof spanParameters> & { key?: ByteString | undefined }): KeySpan {
  const [prefix, start, end] = [given.prefix, given.start, given.end].map((bound) =>
    bound === undefined ? undefined : fromByteString(bound),
  );
  if (given.key === undefined) return checkRange({ prefix, start, end });
  if ((prefix ?? start ?? end) === undefined) return { start: given.key, end: nextKey(given.key) };
  throw invalidArgumentError('key cannot be combined with prefix, start or end; give either a key or a range');
}

interface Parameter {
  readonly schema: z.ZodType;
  readonly isRepeatable: boolean;
  readonly convert: (name: string, text: ByteString) => unknown;
}

const booleansByText: Readonly<Record<string, boolean>> = { '': true, true: true, 1: true, false: false, 0: false };

/** Text that is not of the parameter's type stays text, so that the schema rejects it. */
function createConverter(name: string, schema: z.ZodType): Parameter['convert'] {
  const inner = schema instanceof z.ZodOptional ? (schema.unwrap() as z.ZodType) : schema;
  const { type } = inner.def;
  if (inner instanceof z.ZodNumber) {
    const pattern = inner.format === 'safeint' ? /^\d{1,16}$/ : /^\d{1,16}(\.\d{1,32})?$/;
    return (_, text) => (pattern.test(text) ? Number(text) : text);
  }
  if (type === 'boolean') return (_, text) => (Object.hasOwn(booleansByText, text) ? booleansByText[text] : text);
  return name === 'cursor' ? (_, text) => text : checkKeyLength;
}

function checkKeyLength(name: string, bytes: ByteString): ByteString {
  const { keyBytesMax } = kvLimits;
  if (bytes.length <= keyBytesMax) return bytes;
  throw new KvorumError('TOO_LARGE', `${name} has ${bytes.length} bytes, over the limit of ${keyBytesMax}`);
}

/** Validates only the parameters that are given, which for a plain get or put is one. */
export class ParameterParser {
  private readonly parameters = new Map<string, Parameter>();
  private readonly requiredNames: string[] = [];
  private readonly pathName: string | undefined;

  /** `pathName` is the parameter that is part of the path, if there is one. */
  constructor(shape: ParameterSchemas, pathName: string | undefined) {
    this.pathName = pathName;
    for (const [name, schema] of Object.entries(shape)) {
      this.parameters.set(name, {
        schema,
        isRepeatable: schema instanceof z.ZodArray,
        convert: createConverter(name, schema),
      });
      if (!(schema instanceof z.ZodOptional)) this.requiredNames.push(name);
    }
  }

  /** Both arguments are still percent-encoded. */
  parse(pathValue: string, query: string): Record<string, unknown> {
    const values: Record<string, unknown> = {};
    if (this.pathName !== undefined) this.add(values, this.pathName, percentDecode(pathValue));
    forEachParameter(query, (name, text) => this.add(values, name, text));
    for (const name of this.requiredNames) {
      if (values[name] === undefined) throw invalidArgumentError(`the parameter ${name} is missing`);
    }
    return values;
  }

  private add(values: Record<string, unknown>, name: string, text: ByteString): void {
    const parameter = this.parameters.get(name);
    if (parameter === undefined) {
      const known = [...this.parameters.keys()].join(', ') || 'none';
      throw invalidArgumentError(`unknown parameter "${formatKey(name)}"; the parameters of this route are: ${known}`);
    }
    const { isRepeatable } = parameter;
    if (values[name] !== undefined && !isRepeatable)
      throw invalidArgumentError(`the parameter ${name} is given twice; give it once`);
    const value = parameter.convert(name, text);
    const parsed = parameter.schema.safeParse(isRepeatable ? [value] : value);
    if (!parsed.success)
      throw invalidArgumentError(`${name} ${parsed.error.issues[0]?.message}, not "${formatKey(text)}"`);
    if (Array.isArray(values[name])) values[name].push(value);
    else values[name] = parsed.data;
  }
}
