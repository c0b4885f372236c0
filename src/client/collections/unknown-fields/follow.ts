// Follows the objects that have unknown fields through an update's function, and puts those fields back.

import { findDifference } from '../difference.js';
import { hasFields, isContainer, nameAfterValidation, partAt, type Fields } from './parts.js';
import type { MissingField } from './find.js';

/** The unknown fields of an object or array, and its parts that have some. */
export interface FieldTree {
  readonly fields: Map<string, unknown>;
  readonly parts: Map<string, FieldTree>;
}

/** A part of the value before the update. If an array has unknown fields anywhere, each of its objects has one. */
interface Origin extends FieldTree {
  readonly parts: Map<string, Origin>;
  readonly path: readonly string[];
  readonly value: unknown;
}

/** An enumerable symbol, so that a spread copies it, whereas JSON and `Object.keys` skip it. */
const originMark = Symbol('kvorum.origin');

export class UnknownFields {
  readonly #root: Origin;
  readonly #marked: Fields[] = [];
  readonly #originByObject = new Map<object, Origin>();
  /** The origins that the new value is known to contain. */
  readonly #placed = new Set<Origin>();

  /** `value` is a validated copy that the function does not see. `stored` provides the values of the fields. */
  constructor(fields: readonly MissingField[], stored: unknown, value: unknown) {
    this.#root = createOrigin([], value);
    for (const { name, storedPath, valuePath } of fields)
      valuePath.reduce(originOfPart, this.#root).fields.set(name, partAt(stored, [...storedPath, name]));
  }

  /** Prepares another copy of the value for the function. */
  mark<Value>(value: Value): Value {
    return this.#mark(value, this.#root, false) as Value;
  }

  /** Removes the marks, and returns where the unknown fields belong in the function's result. Throws if that is ambiguous. */
  locate(result: unknown): FieldTree | undefined {
    this.#takeMarks(result);
    this.unmark();
    return this.#locate(result, this.#root);
  }

  unmark(): void {
    for (const object of this.#marked.splice(0)) Reflect.deleteProperty(object, originMark);
  }

  #mark(value: unknown, origin: Origin, needsMark: boolean): unknown {
    if (!isContainer(value)) return value;
    // A schema may freeze its output.
    const object = Object.isExtensible(value) ? value : copyOf(value);
    for (const [name, part] of origin.parts)
      object[name] = this.#mark(object[name], part, Array.isArray(object) || part.fields.size > 0);
    if (needsMark && hasFields(object)) this.#marked.push(Object.assign(object, { [originMark]: origin }));
    return object;
  }

  #takeMarks(value: unknown, visited = new Set<object>()): void {
    if (!isContainer(value) || visited.has(value)) return;
    visited.add(value);
    const origin = value[originMark] as Origin | undefined;
    if (origin !== undefined) {
      this.#originByObject.set(value, origin);
      this.#placed.add(origin);
      this.#marked.push(value);
    }
    for (const part of Object.values(value)) this.#takeMarks(part, visited);
  }

  /** `presumed` counts unless the object names its own origin. */
  #locate(value: unknown, presumed: Origin | undefined): FieldTree | undefined {
    if (!isContainer(value)) return undefined;
    const fitting = Array.isArray(value) === Array.isArray(presumed?.value) ? presumed : undefined;
    const origin = this.#originByObject.get(value) ?? fitting;
    const elements = origin && Array.isArray(value) ? this.#matchElements(value, origin) : undefined;
    const parts = new Map<string, FieldTree>();
    for (const [name, part] of Object.entries(value)) {
      const atPath = origin?.parts.get(name);
      const unmoved = atPath && this.#placed.has(atPath) ? undefined : atPath;
      const tree = this.#locate(part, elements ? elements[Number(name)] : unmoved);
      if (tree !== undefined) parts.set(name, tree);
    }
    const fields = origin?.fields ?? new Map<string, unknown>();
    return fields.size + parts.size === 0 ? undefined : { fields, parts };
  }

  /** The origins of the elements that have no mark, for example after `structuredClone`. */
  #matchElements(elements: readonly unknown[], array: Origin): (Origin | undefined)[] {
    const unplaced = new Set([...array.parts.values()].filter((origin) => !this.#placed.has(origin)));
    if (unplaced.size === 0) return [];
    const isSameLength = elements.length === (array.value as unknown[]).length;
    let hasStranger = false;
    const origins = elements.map((element, at) => {
      if (!isContainer(element) || this.#originByObject.has(element)) return undefined;
      const own = isSameLength ? array.parts.get(String(at)) : undefined;
      const isUnmoved = own !== undefined && unplaced.has(own) && isSameElement(own.value, element);
      const found = isUnmoved ? [own] : [...unplaced].filter(({ value }) => isSameElement(value, element));
      if (found[0] !== undefined && found.length === 1) unplaced.delete(found[0]);
      else hasStranger ||= found.length > 0 || !hasNewId(element, array);
      return found.length === 1 ? found[0] : undefined;
    });
    const lost = hasStranger ? unplaced.values().flatMap(this.#listUnplaced).next().value : undefined;
    if (lost === undefined) return origins;
    throw new Error(
      `the stored field ${lost} is not in the schema, and it is unclear which element of the new array should keep it; copy a changed element with { ...element }, remove and add elements in separate updates, or use put to drop the field`,
    );
  }

  /** The paths of the unknown fields that have no place in the new value. */
  readonly #listUnplaced = (origin: Origin): string[] => {
    if (this.#placed.has(origin)) return [];
    const own = [...origin.fields.keys()].map((name) => [...origin.path, name].join('.'));
    return [...own, ...[...origin.parts.values()].flatMap(this.#listUnplaced)];
  };
}

/** Returns `validated` with the unknown fields. `given` is what the schema has made it from. Neither is changed. */
export function restoreFields(tree: FieldTree, given: unknown, validated: unknown): unknown {
  const toJSON = hasFields(validated) ? validated['toJSON'] : undefined;
  const target: unknown = typeof toJSON === 'function' ? toJSON.call(validated) : validated;
  if (!isContainer(given) || !isContainer(target)) return validated;
  const added = [...tree.fields].filter(([name]) => !Object.hasOwn(target, name));
  const restored: Fields = Array.isArray(target) ? copyOf(target) : { ...target, ...Object.fromEntries(added) };
  for (const [name, part] of tree.parts) {
    const newName = nameAfterValidation(given, target, name);
    if (newName !== undefined) restored[newName] = restoreFields(part, given[name], restored[newName]);
  }
  return restored;
}

function createOrigin(path: readonly string[], value: unknown): Origin {
  const origin: Origin = { path, value, fields: new Map(), parts: new Map() };
  if (Array.isArray(value))
    for (const [at, element] of value.entries()) if (isContainer(element)) originOfPart(origin, String(at));
  return origin;
}

function originOfPart(parent: Origin, name: string): Origin {
  const origin = parent.parts.get(name) ?? createOrigin([...parent.path, name], partAt(parent.value, [name]));
  parent.parts.set(name, origin);
  return origin;
}

function copyOf(value: Fields): Fields {
  return Object.assign(Array.isArray(value) ? [] : (Object.create(Object.getPrototypeOf(value)) as object), value);
}

function idOf(element: unknown): unknown {
  const id = partAt(element, ['id']);
  return typeof id === 'object' ? undefined : id;
}

function isSameElement(old: unknown, element: unknown): boolean {
  return idOf(old) === undefined ? findDifference(old, element) === undefined : idOf(old) === idOf(element);
}

function hasNewId(element: unknown, array: Origin): boolean {
  const id = idOf(element);
  return id !== undefined && array.parts.values().every(({ value }) => ![undefined, id].includes(idOf(value)));
}
