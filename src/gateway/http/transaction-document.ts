// The JSON form of a transaction. It is the document of `kvorum txn`, where each key or value may also be given
// as base64, in a field whose name ends in `Base64`. The schemas check names and types; the client library checks
// which fields go together.

import { z } from 'zod';
import type { Transaction } from '../../client/index.js';
import type { StepKind } from '../../client/internal.js';
import { describeRoundedRevision, isRoundedNumber } from '../rounded-revision.js';
import { allowFloatNotation, describeIssue, NumberLiteral } from './json-body.js';
import { integerSchema, leaseIdSchema, keyTtlMsSchema } from './parameters.js';
import { invalidArgumentError } from './problem.js';
import type { Json } from './reply.js';
import { openApiComponent, componentRef } from './schemas.js';

/** As on the command line, a number or a boolean in the place of text means the text that was written. */
function scalarToText(given: unknown): unknown {
  if (given instanceof NumberLiteral) return given.text;
  return typeof given === 'number' || typeof given === 'boolean' ? String(given) : given;
}

const textSchema = z.preprocess(scalarToText, z.string());

/** Node's decoder skips invalid characters, so the result is encoded again and compared. */
const base64Schema = z.string().transform((given, context) => {
  const bytes = Buffer.from(given, 'base64');
  if (bytes.toString('base64').startsWith(given) && given.length % 4 !== 1) return bytes;
  context.addIssue({ code: 'custom', message: 'must be base64' });
  return z.NEVER;
});

/** The fields `name` and `<name>Base64`, for each name. */
export function bytesFields(descriptions: Readonly<Record<string, string>>): Record<string, z.ZodType> {
  return Object.fromEntries(
    Object.entries(descriptions).flatMap(([name, description]) => [
      [name, textSchema.optional().describe(description)],
      [`${name}Base64`, base64Schema.optional()],
    ]),
  );
}

/** Moves each field `<name>Base64`, which is decoded by now, to `name`. */
export function mergeBase64Fields(given: Json, context: z.RefinementCtx): Json {
  const merged: Json = {};
  for (const [field, value] of Object.entries(given)) {
    const name = field.replace(/Base64$/, '');
    if (name in merged) context.addIssue({ code: 'custom', message: `has both ${name} and ${name}Base64` });
    merged[name] = value;
  }
  return merged;
}

/** A value, which means equality, or an object with one relation. */
function comparisonSchema(value: z.ZodType, what: string): z.ZodType {
  const related = z.partialRecord(z.enum(['=', '!=', '<', '>']), value);
  return z.union([value, related], `must be ${what}, or an object such as { "!=": ... } with one`).optional();
}

/**
 * An array of the component `id`. Validation stops at the first invalid item, because describing thousands of
 * them would block the event loop.
 */
export function arraySchema(id: string, item: () => z.ZodType): z.ZodType {
  const items = z.array(z.unknown().meta({ $ref: componentRef(id) }));
  const parse = (given: unknown[], context: z.RefinementCtx): unknown[] => {
    const found: unknown[] = [];
    for (const [at, one] of given.entries()) {
      const parsed = item().safeParse(one, { error: describeIssue });
      const [issue] = parsed.error?.issues ?? [];
      if (issue !== undefined) {
        context.addIssue({ code: 'custom', message: issue.message, path: [at, ...issue.path] });
        break;
      }
      found.push(parsed.data);
    }
    return found;
  };
  return items.transform(parse).optional();
}

const spanFields = bytesFields({
  prefix: 'The keys with this prefix.',
  start: 'The first key, inclusive.',
  end: 'The end of the range, exclusive.',
});

const numberComparisonSchema = comparisonSchema(allowFloatNotation(integerSchema(0)), 'an integer of at least 0');
const revisionComparisonSchema = comparisonSchema(
  z.preprocess(toRevision, integerSchema(0)),
  'an integer of at least 0',
);

function toRevision(given: unknown): unknown {
  if (!(given instanceof NumberLiteral)) return given;
  if (!isRoundedNumber(given.text)) return Number(given.text);
  throw invalidArgumentError(`a compared revision ${describeRoundedRevision(given.text)}`);
}

const compareSchema = openApiComponent(
  'Compare',
  z
    .strictObject({
      ...bytesFields({ key: 'The key to compare. Give a key or a range.' }),
      ...spanFields,
      exists: z.boolean().optional(),
      value: comparisonSchema(textSchema, 'text'),
      valueBase64: comparisonSchema(base64Schema, 'base64'),
      version: numberComparisonSchema,
      createRevision: revisionComparisonSchema,
      modRevision: revisionComparisonSchema,
      leaseId: numberComparisonSchema,
    })
    .transform(mergeBase64Fields),
);

const spanSchema = openApiComponent('Span', z.strictObject(spanFields).transform(mergeBase64Fields));

const rangeStepSchema = openApiComponent(
  'RangeStep',
  z
    .strictObject({
      ...spanFields,
      limit: allowFloatNotation(integerSchema(1)).optional(),
      reverse: z.boolean().optional(),
      keysOnly: z.boolean().optional(),
    })
    .transform(mergeBase64Fields),
);

/** Integers have up to 18 digits. Anything else is left for the client library to reject. */
function toExactInteger(given: unknown): unknown {
  const written = scalarToText(given);
  return typeof written === 'string' && /^-?\d{1,20}$/.test(written) ? BigInt(written) : written;
}

/** Beside `increment`, the fields `min` and `max` are its bounds. Otherwise they are keys, and `value` is the integer. */
function normalizeMinMaxOperand(step: Json): Json {
  const given = ['min', 'max'].filter((field) => field in step);
  if (given.length === 0) return step;
  const integerFields = 'increment' in step ? given : ['value'];
  return { ...step, ...Object.fromEntries(integerFields.map((field) => [field, toExactInteger(step[field])])) };
}

const stepSchema: z.ZodType = openApiComponent(
  'Step',
  z
    .strictObject({
      ...bytesFields({
        put: 'Writes the field `value` to this key.',
        get: 'Reads this key.',
        increment: 'Adds the field `by` to the integer at this key.',
        min: 'Sets this key to the smaller of its current integer and the field `value`. With `increment`: the lowest allowed result.',
        max: 'Sets this key to the larger of its current integer and the field `value`. With `increment`: the highest allowed result.',
        append: 'Appends the field `value` to this key.',
        putStamped: 'Writes the field `value` to a new sequential key with this prefix.',
        value: 'The value to write. For min and max: a decimal integer.',
      } satisfies Record<Exclude<StepKind, 'delete' | 'range' | 'transaction'> | 'value', string>),
      delete: z.union([textSchema, spanSchema], 'must be a key, or a range such as { "prefix": "a/" }').optional(),
      deleteBase64: base64Schema.optional(),
      range: rangeStepSchema.optional(),
      get transaction() {
        return transactionSchema.optional();
      },
      by: z.unknown().meta({ type: 'integer' }).transform(toExactInteger).optional().describe('Default 1.'),
      previous: z.boolean().optional().describe("Also returns the key's entry before the write."),
      lease: allowFloatNotation(leaseIdSchema).optional(),
      ttlMs: allowFloatNotation(keyTtlMsSchema).optional(),
      keepLease: z.boolean().optional().describe('For put: keeps the TTL or lease of the key, which must exist.'),
    })
    .transform((given, context) => normalizeMinMaxOperand(mergeBase64Fields(given, context))),
);

export const transactionSchema = openApiComponent(
  'Transaction',
  z.strictObject({
    compare: arraySchema('Compare', () => compareSchema),
    success: arraySchema('Step', () => stepSchema),
    failure: arraySchema('Step', () => stepSchema),
  }),
) as z.ZodType<Transaction>;
