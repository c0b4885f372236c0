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

/** Equal for values with the same content, in any order of fields. */
export function fingerprintOf(value: unknown): string {
  return JSON.stringify([...listLeaves(value)].sort(([left], [right]) => (left < right ? -1 : 1)));
}

/** The parts that have no parts of their own, as text by their paths. */
function listLeaves(value: unknown, path = '', leaves = new Map<string, string>()): Map<string, string> {
  if (isContainer(value)) for (const name of Object.keys(value)) listLeaves(value[name], `${path}\0${name}`, leaves);
  else if (value !== undefined)
    leaves.set(path, `${typeof value} ${value instanceof Date ? Number(value) : String(value)}`);
  return leaves;
}

/**
 * Returns a function that gives the name which a part of `before` has in `after`, which a schema has made of it. That is
 * the same name, unless the schema sorts or filters an array.
 */
export function namesAfterValidation(before: Fields, after: Fields): (name: string) => string | undefined {
  if (Array.isArray(before) !== Array.isArray(after)) return () => undefined;
  if (!Array.isArray(before) || !Array.isArray(after)) return (name) => (Object.hasOwn(after, name) ? name : undefined);
  let positions: (number | undefined)[] | undefined;
  return (name) => (positions ??= pairElements(before, after))[Number(name)]?.toString();
}

/** Pairs elements by those of their leaves that the schema has left as they are. Equal elements keep their order. */
function pairElements(before: readonly unknown[], after: readonly unknown[]): (number | undefined)[] {
  const [oldLeaves, newLeaves] = [before.map((one) => listLeaves(one)), after.map((one) => listLeaves(one))];
  const unused = new Map<string, number>();
  for (const leaves of oldLeaves)
    for (const [path, text] of leaves) unused.set(`${path} ${text}`, (unused.get(`${path} ${text}`) ?? 0) + 1);
  const isKeptByPath = new Map<string, boolean>();
  for (const leaves of newLeaves) {
    for (const [path, text] of leaves) {
      const count = unused.get(`${path} ${text}`) ?? 0;
      unused.set(`${path} ${text}`, count - 1);
      isKeptByPath.set(path, count > 0 && isKeptByPath.get(path) !== false);
    }
  }
  const keyOf = (leaves: Map<string, string>): string =>
    JSON.stringify([...leaves].filter(([path]) => isKeptByPath.get(path) === true).sort());
  const positionsByKey = Map.groupBy([...after.keys()].reverse(), (at) => keyOf(newLeaves[at] ?? new Map()));
  const positions = oldLeaves.map((leaves) => positionsByKey.get(keyOf(leaves))?.pop());
  return before.length === after.length && positions.includes(undefined) ? [...before.keys()] : positions;
}

export function copyOf(value: Fields): Fields {
  return Object.assign(Array.isArray(value) ? [] : (Object.create(Object.getPrototypeOf(value)) as object), value);
}
