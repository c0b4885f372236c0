// Validators for plan files, which hold the input of a simulated run as JSON. Each validator checks one value
// and reports its path on failure. An object validator needs a check for every field of its type, which the
// compiler enforces. They stop at the first problem; zod collects all, which takes gigabytes for a large bad file.

import { toBytes } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';

/** Throws INVALID_ARGUMENT with `path` if the value is invalid. */
export type Validator = (value: unknown, path: string) => void;

/** One check for each field, also for those that may be absent. */
export type FieldValidators<T> = { readonly [Field in keyof T]-?: Validator };

/** Throws INVALID_ARGUMENT for the value at `path`. */
export function reject(path: string, problem: string): never {
  throw new KvorumError('INVALID_ARGUMENT', `invalid plan: ${path} ${problem}`, { details: { path } });
}

/** `faults[3].untilMs` from `faults[3]` and `untilMs`. */
export function fieldPath(parent: string, field: string): string {
  return parent === '' ? field : `${parent}.${field}`;
}

/** An object with these fields and no others. */
export function objectValidator<T extends object>(shape: FieldValidators<T>): Validator {
  const checks = new Map<string, Validator>(Object.entries(shape));
  return (value, where) => {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      reject(where, `is ${formatValue(value)}, not an object`);
    }
    const fields = value as Readonly<Record<string, unknown>>;
    for (const [field, check] of checks) {
      if (Object.hasOwn(fields, field)) check(fields[field], fieldPath(where, field));
      else if (!optionalValidators.has(check)) reject(fieldPath(where, field), 'is missing');
    }
    const unknown = Object.keys(fields).find((field) => !checks.has(field));
    if (unknown !== undefined) {
      reject(fieldPath(where, unknown), `is not a known field; the fields are ${[...checks.keys()].join(', ')}`);
    }
  };
}

export function listValidator(check: Validator, lengthMax = Number.POSITIVE_INFINITY): Validator {
  return (value, where) => {
    if (!Array.isArray(value)) reject(where, `is ${formatValue(value)}, not a list`);
    if (value.length > lengthMax) {
      reject(where, `has ${value.length} items, the limit is ${lengthMax}`);
    }
    for (const [i, item] of value.entries()) check(item, `${where}[${i}]`);
  };
}

const optionalValidators = new WeakSet<Validator>();

/** The field may be absent. */
export function optionalValidator(check: Validator): Validator {
  const copy: Validator = (value, where) => check(value, where);
  optionalValidators.add(copy);
  return copy;
}

/** Accepts the members of a string union. The compiler requires `known` to list all of them. */
export function oneOfValidator<Word extends string>(known: Readonly<Record<Word, 1>>): Validator {
  const description = Object.keys(known);
  return (value, where) => {
    if (typeof value !== 'string' || !description.includes(value)) {
      reject(where, `is ${formatValue(value)}, not one of ${description.join(', ')}`);
    }
  };
}

export const validateText: Validator = (value, where) => {
  if (typeof value !== 'string' || value === '') reject(where, `is ${formatValue(value)}, not a non-empty string`);
};

/** Like `boundedTextValidator`, but also accepts the empty string. */
export function prefixValidator(bytesMax: number): Validator {
  const check = boundedTextValidator(bytesMax);
  return (value, where) => {
    if (value !== '') check(value, where);
  };
}

/** Accepts a non-empty string of at most `bytesMax` UTF-8 bytes. */
export function boundedTextValidator(bytesMax: number): Validator {
  return (value, where) => {
    validateText(value, where);
    const bytes = toBytes(value as string).length;
    if (bytes > bytesMax) reject(where, `has ${bytes} bytes, the limit is ${bytesMax}`);
  };
}

export const validateBoolean: Validator = (value, where) => {
  if (typeof value !== 'boolean') reject(where, `is ${formatValue(value)}, not true or false`);
};

export const validateNumber: Validator = (value, where) => checkRange(value, where, -1e15, 1e15);

/** A time, a count or a size: 0 or more. */
export const validateNonNegative: Validator = (value, where) => checkRange(value, where, 0, 1e15);

export const validatePositive: Validator = (value, where) => {
  checkRange(value, where, 0, 1e15);
  if (value === 0) reject(where, 'is 0, but must be positive');
};

/** 0 to 1. */
export const validateFraction: Validator = (value, where) => checkRange(value, where, 0, 1);

export const validateInteger: Validator = (value, where) => {
  if (!Number.isSafeInteger(value)) reject(where, `is ${formatValue(value)}, not a whole number`);
};

export function numberRangeValidator(min: number, max: number): Validator {
  return (value, where) => checkRange(value, where, min, max);
}

/** A whole number, from `min` to `max`. */
export function integerRangeValidator(min: number, max: number): Validator {
  return (value, where) => {
    validateInteger(value, where);
    checkRange(value, where, min, max);
  };
}

/** Directed routes between hosts: `[["n1", "n2"], …]`. */
export const validateRouteList: Validator = listValidator((value, where) => {
  if (!Array.isArray(value) || value.length !== 2) reject(where, `is ${formatValue(value)}, not [from, to]`);
  listValidator(validateText)(value, where);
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
