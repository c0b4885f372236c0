// Validators for plan files, which hold the input of a simulated run as JSON. Each validator checks one value
// and reports its path on failure. An object validator needs a check for every field of its type, which the
// compiler enforces. They stop at the first problem; zod collects all, which takes gigabytes for a large bad file.

import { toBytes } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';

/** Throws INVALID_ARGUMENT with `path` if the value is invalid. */
export type Check = (value: unknown, path: string) => void;

/** One check for each field, also for those that may be absent. */
export type FieldChecks<T> = { readonly [Field in keyof T]-?: Check };

/** Throws INVALID_ARGUMENT for the value at `path`. */
export function reject(path: string, problem: string): never {
  throw new KvorumError('INVALID_ARGUMENT', `invalid plan: ${path} ${problem}`, { details: { path } });
}

/** `faults[3].untilMs` from `faults[3]` and `untilMs`. */
export function fieldPath(parent: string, field: string): string {
  return parent === '' ? field : `${parent}.${field}`;
}

/** An object with these fields and no others. */
export function objectCheck<T extends object>(shape: FieldChecks<T>): Check {
  const checks = new Map<string, Check>(Object.entries(shape));
  return (value, where) => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      reject(where, `is ${formatValue(value)}, not an object`);
    }
    const fields = value as Readonly<Record<string, unknown>>;
    for (const [field, check] of checks) {
      if (Object.hasOwn(fields, field)) check(fields[field], fieldPath(where, field));
      else if (!optionalChecks.has(check)) reject(fieldPath(where, field), 'is missing');
    }
    const unknown = Object.keys(fields).find((field) => !checks.has(field));
    if (unknown !== undefined) {
      reject(fieldPath(where, unknown), `is not a known field; the fields are ${[...checks.keys()].join(', ')}`);
    }
  };
}

export function listCheck(check: Check, lengthMax = Number.POSITIVE_INFINITY): Check {
  return (value, where) => {
    if (!Array.isArray(value)) reject(where, `is ${formatValue(value)}, not a list`);
    if (value.length > lengthMax) {
      reject(where, `has ${value.length} items, the limit is ${lengthMax}`);
    }
    for (const [i, item] of value.entries()) check(item, `${where}[${i}]`);
  };
}

const optionalChecks = new WeakSet<Check>();

/** The field may be absent. */
export function optionalCheck(check: Check): Check {
  const copy: Check = (value, where) => check(value, where);
  optionalChecks.add(copy);
  return copy;
}

/** Accepts the members of a string union. The compiler requires `known` to list all of them. */
export function oneOfCheck<Word extends string>(known: Readonly<Record<Word, 1>>): Check {
  const description = Object.keys(known);
  return (value, where) => {
    if (typeof value !== 'string' || !description.includes(value)) {
      reject(where, `is ${formatValue(value)}, not one of ${description.join(', ')}`);
    }
  };
}

export const textCheck: Check = (value, where) => {
  if (typeof value !== 'string' || value === '') reject(where, `is ${formatValue(value)}, not a non-empty string`);
};

/** Like `boundedTextCheck`, but also accepts the empty string. */
export function prefixCheck(bytesMax: number): Check {
  const check = boundedTextCheck(bytesMax);
  return (value, where) => {
    if (value !== '') check(value, where);
  };
}

/** Accepts a non-empty string of at most `bytesMax` UTF-8 bytes. */
export function boundedTextCheck(bytesMax: number): Check {
  return (value, where) => {
    textCheck(value, where);
    const bytes = toBytes(value as string).length;
    if (bytes > bytesMax) reject(where, `has ${bytes} bytes, the limit is ${bytesMax}`);
  };
}

export const booleanCheck: Check = (value, where) => {
  if (typeof value !== 'boolean') reject(where, `is ${formatValue(value)}, not true or false`);
};

export const numberCheck: Check = (value, where) => checkRange(value, where, -1e15, 1e15);

/** A time, a count or a size: 0 or more. */
export const timeCheck: Check = (value, where) => checkRange(value, where, 0, 1e15);

export const positiveCheck: Check = (value, where) => {
  checkRange(value, where, 0, 1e15);
  if (value === 0) reject(where, 'is 0, but must be positive');
};

/** 0 to 1. */
export const fractionCheck: Check = (value, where) => checkRange(value, where, 0, 1);

export const integerCheck: Check = (value, where) => {
  if (!Number.isSafeInteger(value)) reject(where, `is ${formatValue(value)}, not a whole number`);
};

export function numberRangeCheck(min: number, max: number): Check {
  return (value, where) => checkRange(value, where, min, max);
}

/** A whole number, from `min` to `max`. */
export function integerRangeCheck(min: number, max: number): Check {
  return (value, where) => {
    integerCheck(value, where);
    checkRange(value, where, min, max);
  };
}

/** Directed routes between hosts: `[["n1", "n2"], …]`. */
export const routeListCheck: Check = listCheck((value, where) => {
  if (!Array.isArray(value) || value.length !== 2) reject(where, `is ${formatValue(value)}, not [from, to]`);
  listCheck(textCheck)(value, where);
});

function checkRange(value: unknown, where: string, min: number, max: number): void {
  if (typeof value !== 'number' || !Number.isFinite(value)) reject(where, `is ${formatValue(value)}, not a number`);
  if (value < min || value > max) reject(where, `is ${value}, but must be from ${min} to ${max}`);
}

const shownLengthMax = 60;

function formatValue(value: unknown): string {
  const description = JSON.stringify(value) ?? 'nothing';
  return description.length > shownLengthMax ? `${description.slice(0, shownLengthMax)}…` : description;
}
