// Finds the fields of a stored value that have no influence on what a collection makes of it.

import { findDifference } from '../difference.js';
import { hasFields, isContainer, namesAfterValidation, partAt, type Fields } from './parts.js';

/** The steps by which a collection reads one stored value. */
export interface Reading {
  /** Returns a new copy of what the codec decodes. */
  decode(): unknown;
  upgrade(decoded: unknown): unknown;
  validate(upgraded: unknown): unknown;
}

/** A field that the stored value has, and the validated one lacks. */
export interface MissingField {
  readonly name: string;
  /** The paths of the object that holds it. */
  readonly storedPath: readonly string[];
  readonly valuePath: readonly string[];
}

/** Fields with the same name, in objects of the same shape. */
type FieldGroup = readonly MissingField[];

/** Each experiment validates the whole value up to four times. */
const experimentsMax = 256;
const inventedName = '\0unknown';

/** `value` is the validated value. Throws if too many experiments would be needed. */
export function findUnknownFields(reading: Reading, value: unknown): MissingField[] {
  const groups = groupMissingFields(reading.decode(), value);
  let experimentCount = 0;
  const keepUnread = (some: readonly FieldGroup[]): MissingField[] => {
    if (++experimentCount > experimentsMax)
      throw new Error(`the schema converts too many stored fields to find those that it ignores; use put instead`);
    const fields = some.flat();
    if (!affectsValue(reading, value, fields, remove) && !affectsValue(reading, value, fields, retype)) return fields;
    const half = some.length >> 1;
    return half === 0 ? [] : [...keepUnread(some.slice(0, half)), ...keepUnread(some.slice(half))];
  };
  return groups.length === 0 ? [] : withoutSingledOut(reading, keepUnread(groups));
}

function groupMissingFields(stored: unknown, value: unknown): FieldGroup[] {
  const groups = new Map<string, MissingField[]>();
  const visit = (before: Fields, after: unknown, storedPath: string[], valuePath: string[]): void => {
    if (!isContainer(after)) return;
    let shape: string | undefined;
    const newNameOf = namesAfterValidation(before, after);
    for (const name of Object.keys(before)) {
      const part = before[name];
      if (hasFields(before) && hasFields(after) && !Object.hasOwn(after, name)) {
        shape ??= `${storedPath.length} ${Object.keys(after).join()}`;
        const group = groups.get(`${shape} ${name}`) ?? [];
        groups.set(`${shape} ${name}`, group);
        group.push({ name, storedPath, valuePath });
      } else if (isContainer(part)) {
        const newName = newNameOf(name);
        if (newName !== undefined) visit(part, after[newName], [...storedPath, name], [...valuePath, newName]);
      }
    }
  };
  if (isContainer(stored) && findDifference(stored, value) !== undefined) visit(stored, value, [], []);
  return [...groups.values()];
}

type Alteration = (owner: Fields, name: string) => void;

const remove: Alteration = (owner, name) => void Reflect.deleteProperty(owner, name);
const retype: Alteration = (owner, name) => void (owner[name] = typeof owner[name] === 'string' ? 1 : inventedName);
const addInvented: Alteration = (owner) => void (owner[inventedName] = true);

function decodeAltered(reading: Reading, fields: readonly MissingField[], alter: Alteration): unknown {
  const decoded = reading.decode();
  for (const { storedPath, name } of fields) alter(partAt(decoded, storedPath) as Fields, name);
  return decoded;
}

function affectsValue(reading: Reading, value: unknown, fields: readonly MissingField[], alter: Alteration): boolean {
  const read = (decoded: unknown): unknown => reading.validate(reading.upgrade(decoded));
  try {
    const altered = read(decodeAltered(reading, fields, alter));
    return findDifference(value, altered) !== undefined && differsStably(value, altered, read(reading.decode()));
  } catch {
    return true;
  }
}

/** Ignores the parts that also differ between two unaltered reads, such as a default that is the current time. */
function differsStably(earlier: unknown, altered: unknown, later: unknown): boolean {
  if (findDifference(earlier, altered) === undefined) return false;
  if (findDifference(earlier, later) === undefined) return true;
  if (!isContainer(earlier) || !isContainer(altered) || !isContainer(later)) return false;
  return Object.keys({ ...earlier, ...altered }).some((name) =>
    differsStably(earlier[name], altered[name], later[name]),
  );
}

/** Leaves out the fields that a step drops on purpose, which shows in that it passes on a field with an invented name. */
function withoutSingledOut(reading: Reading, fields: MissingField[]): MissingField[] {
  const isSingledOut = (result: unknown, path: readonly string[], name: string): boolean =>
    partAt(result, [...path, inventedName]) !== undefined && partAt(result, [...path, name]) === undefined;
  let kept = fields;
  try {
    const upgraded = reading.upgrade(decodeAltered(reading, fields, addInvented));
    kept = kept.filter(({ storedPath, name }) => !isSingledOut(upgraded, storedPath, name));
    const validated = reading.validate(upgraded);
    return kept.filter(({ valuePath, name }) => !isSingledOut(validated, valuePath, name));
  } catch {
    // A step that refuses the invented field shows nothing about the others.
    return kept;
  }
}
