// Refuses a condition, guard, bound, prefix or filter that is present but `undefined`, as in `ifRevision:
// entry?.modRevision` for a missing key. Treating it as absent would widen the call.

import { KvorumError } from '../../base/errors.js';

type Fields = Readonly<Record<string, unknown>>;

/** Throws if the field `name` must not be `undefined`. `fields` has the other fields, and `what` names their object. */
export type UndefinedFieldCheck = (name: string, fields: Fields, what: string) => void;

const ofSelection = 'it could select keys that you did not mean; check the value, or omit the field if you want none';
const ofCondition = 'it would not be checked; omit the field if you want no condition';
const ofBound = 'the counter would not be bounded; check the value, or omit the field if you want no bound';
const ofKeyNumber = `${ofCondition}, or add "?? 0", which requires that a missing key is still missing`;

const adviceByField = new Map([
  [
    'guard',
    'the write would not need the lock; check that the lock was acquired, or omit the field if you want no guard',
  ],
  ['ifRevision', `${ofCondition}; if the key may be missing, add "?? 0" in a put, and skip a delete or setTtl`],
  ['ifAbsent', ofCondition],
  ['ifVersion', `${ofCondition}, or pass the version of access.table()`],
  ['compare', ofCondition],
  ['min', ofBound],
  ['max', ofBound],
  ...['key', 'ranges', 'prefix', 'start', 'end', 'equals'].map((name) => [name, ofSelection] as const),
  ['filter', 'it would deliver every change; omit the field if you want that'],
]);

const adviceByCompareField = new Map([
  ['exists', ofCondition],
  ['value', `${ofCondition}, or compare modRevision with "entry?.modRevision ?? 0"`],
  ...['version', 'createRevision', 'modRevision', 'leaseId'].map((name) => [name, ofKeyNumber] as const),
]);

/** The check of options, ranges, transactions and grants. */
export const rejectUndefinedField: UndefinedFieldCheck = (name, fields, what) => {
  // A put that has the other of its two conditions is conditional, as in
  // `{ ifRevision: entry?.modRevision, ifAbsent: entry === undefined }`.
  if (name === 'ifRevision' && fields['ifAbsent'] === true) return;
  if (name === 'ifAbsent' && fields['ifRevision'] !== undefined) return;
  throwIfAdvised(name, what, adviceByField.get(name));
};

export const rejectUndefinedInStep: UndefinedFieldCheck = (name, fields, what) => {
  // In other steps, `min` and `max` are kinds of steps, and not bounds.
  if ((name === 'min' || name === 'max') && fields['increment'] === undefined) return;
  rejectUndefinedField(name, fields, what);
};

export const rejectUndefinedInCompare: UndefinedFieldCheck = (name, fields, what) => {
  // `exists: false` implies every other condition, as in `{ exists: entry !== undefined, value: entry?.value }`.
  if (fields['exists'] !== false) throwIfAdvised(name, what, adviceByCompareField.get(name));
  rejectUndefinedField(name, fields, what);
};

/** The check of the options and questions of `kv.access`. */
export const rejectUndefinedInAccess: UndefinedFieldCheck = (name, fields, what) => {
  if (name === 'user') throwIfAdvised(name, what, 'it would not select a user; check the value, or omit the field');
  rejectUndefinedField(name, fields, what);
};

function throwIfAdvised(name: string, what: string, advice: string | undefined): void {
  if (advice !== undefined) throw new KvorumError('INVALID_ARGUMENT', `${name} is undefined in ${what}, so ${advice}`);
}

type WithoutUndefined<T> = { [Name in keyof T as undefined extends T[Name] ? never : Name]: T[Name] } & {
  [Name in keyof T as undefined extends T[Name] ? Name : never]?: Exclude<T[Name], undefined>;
};

/** Copies the fields that are not `undefined`, for a caller to which `undefined` does mean "none". */
export function omitUndefined<const T extends object>(fields: T): WithoutUndefined<T> {
  const copy: Record<string, unknown> = {};
  for (const name in fields) if (fields[name] !== undefined) copy[name] = fields[name];
  return copy as WithoutUndefined<T>;
}
