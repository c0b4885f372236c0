// Keeps a schema from rounding a stored integer, which the next write of the value would store with other digits.

import { ValidationError } from './schema.js';
import { partAt } from './unknown-fields/parts.js';

/** Runs the validation of `decoded`, in which `largeIntegers` were decoded as bigints. Throws a `ValidationError`. */
export function validateWithoutRounding<Value>(
  decoded: unknown,
  largeIntegers: readonly bigint[],
  validate: () => Value,
): Value {
  const describe = (integer: bigint | undefined): string =>
    `a number cannot hold the stored integer ${integer}, so the schema must accept a bigint there too, as z.union([z.number(), z.bigint()]) does`;
  let value: Value;
  try {
    value = validate();
  } catch (error) {
    if (!(error instanceof ValidationError)) throw error;
    const refused = error.paths.flatMap((path) => listScalars(partAt(decoded, path)));
    const integer = largeIntegers.find((one) => refused.includes(one));
    if (integer !== undefined) error.message += `; ${describe(integer)}`;
    throw error;
  }
  const integerByNumber = new Map<unknown, bigint>(largeIntegers.map((integer) => [Number(integer), integer]));
  const rounded = listScalars(value).find((part) => integerByNumber.has(part));
  if (rounded === undefined) return value;
  throw new ValidationError([{ message: describe(integerByNumber.get(rounded)) }]);
}

export function listScalars(value: unknown): unknown[] {
  const parts = new Set([value]);
  for (const part of parts) {
    if (typeof part !== 'object' || part === null || ArrayBuffer.isView(part)) continue;
    for (const inner of part instanceof Map || part instanceof Set ? part.values() : Object.values(part))
      parts.add(inner);
  }
  return [...parts].filter((part) => typeof part !== 'object');
}
