// Walks decoded values: which parts have fields, and which array elements correspond after validation.

export type Fields = Record<PropertyKey, unknown>;

export function hasFields(value: unknown): value is Fields {
  // Unlike a prototype, the tag also matches an object from another realm, as under Jest.
  return Object.prototype.toString.call(value) === '[object Object]';
}

export function isContainer(value: unknown): value is Fields {
  return Array.isArray(value) || hasFields(value);
}

export function partAt(value: unknown, path: readonly string[]): unknown {
  return path.reduce((part, name) => (isContainer(part) && Object.hasOwn(part, name) ? part[name] : undefined), value);
}

/**
 * The name that a part of `before` has in `after`, which a schema has made of it. That is the same name, unless the
 * schema sorts or filters an array.
 */
export function nameAfterValidation(before: Fields, after: Fields, name: string): string | undefined {
  if (Array.isArray(before) !== Array.isArray(after)) return undefined;
  if (!Array.isArray(before) || !Array.isArray(after)) return Object.hasOwn(after, name) ? name : undefined;
  const element = before[name];
  const isSameLength = before.length === after.length;
  if (isSameLength && countDifferences(element, after[name]) === 0) return name;
  const differences = after.map((other) => countDifferences(element, other));
  const fewest = differences.reduce((least, count) => Math.min(least, count), Infinity);
  if (!isSameLength && fewest > 0) return undefined;
  return differences[Number(name)] === fewest ? name : String(differences.indexOf(fewest));
}

/** Counts the scalars that both values have, with the same type but not the same value. */
function countDifferences(left: unknown, right: unknown): number {
  if (!isContainer(left) || !isContainer(right))
    return Number(typeof left === typeof right && typeof left !== 'object' && left !== right);
  let count = 0;
  for (const name of Object.keys(left)) count += countDifferences(left[name], right[name]);
  return count;
}
