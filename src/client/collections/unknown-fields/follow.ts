// Follows the objects that have unknown fields through an update's function.

import { copyOf, fingerprintOf, hasFields, isContainer, partAt, type Fields } from './parts.js';
import type { MissingField } from './find.js';
import type { FieldTree } from './restore.js';

/** A part of the value before the update. If an array has unknown fields anywhere, each of its objects has one. */
interface Origin extends FieldTree {
  readonly parts: Map<string, Origin>;
  readonly path: readonly string[];
  readonly value: unknown;
  partsById?: Map<unknown, Origin[]>;
}

type FoundObject = readonly [object: Fields, path: readonly string[]];

/** An enumerable symbol, so that a spread copies it, whereas JSON and `Object.keys` skip it. */
const originMark = Symbol('kvorum.origin');

export class UnknownFields {
  readonly #root: Origin;
  readonly #marked: Fields[] = [];
  /** The objects that the function was given, and those of its result. */
  readonly #originByGiven = new Map<object, Origin>();
  readonly #originByObject = new Map<object, Origin>();
  /** The origins that the result is known to contain, and also those that it is presumed to contain. */
  readonly #placed = new Set<Origin>();
  readonly #reached = new Set<Origin>();
  /** The objects of the result that equal an old one except for their id, which may therefore be a position. */
  readonly #renumbered = new Set<object>();
  /** The elements of the result that have no origin, each with the origin of its array. */
  readonly #unmatched: (readonly [Fields, Origin | undefined])[] = [];
  #lostElements: { readonly owner: Origin; readonly element: Origin; readonly field: string | undefined }[] | undefined;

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
    const objects = listObjects(result);
    for (const [object] of objects) {
      const origin = (object[originMark] as Origin | undefined) ?? this.#originByGiven.get(object);
      if (origin !== undefined) this.#place(object, origin);
      if (originMark in object) this.#marked.push(object);
    }
    this.unmark();
    this.#recognizeMoved(objects);
    const tree = this.#locate(result, this.#root);
    for (const [unmatched, array] of this.#unmatched) this.#checkUnmatched(unmatched, array);
    return tree;
  }

  unmark(): void {
    for (const object of this.#marked.splice(0)) Reflect.deleteProperty(object, originMark);
  }

  #mark(value: unknown, origin: Origin, canMove: boolean): unknown {
    if (!isContainer(value)) return value;
    // A schema may freeze its output.
    const object = Object.isExtensible(value) ? value : copyOf(value);
    for (const [name, part] of origin.parts)
      object[name] = this.#mark(object[name], part, Array.isArray(object) || part.fields.size > 0);
    if (canMove && hasFields(object)) {
      this.#originByGiven.set(object, origin);
      if (isCarrier(origin)) this.#marked.push(Object.assign(object, { [originMark]: origin }));
    }
    return object;
  }

  #place(object: object, origin: Origin): void {
    this.#originByObject.set(object, origin);
    this.#placed.add(origin);
  }

  /** Finds the origins of objects without a mark, as after `structuredClone`, by their content or else by their id. */
  #recognizeMoved(objects: ReadonlyMap<Fields, readonly string[]>): void {
    const origins = listOrigins(this.#root).filter(({ value, path }) => hasFields(value) && path.length > 0);
    const listUnplaced = (): Origin[] => origins.filter((origin) => !this.#placed.has(origin));
    const listUnknown = (): FoundObject[] =>
      [...objects].filter(
        ([object, path]) => hasFields(object) && path.length > 0 && !this.#originByObject.has(object),
      );
    if (listUnplaced().length === 0) return;
    this.#pair(listUnplaced(), listUnknown(), fingerprintOf, hasText);
    const withoutId = (value: unknown): string => fingerprintOf({ ...(value as Fields), id: undefined });
    const originsByContent = Map.groupBy(listUnplaced(), ({ value }) => withoutId(value));
    for (const [object] of listUnknown()) {
      const alike = hasText({ ...object, id: undefined }) ? originsByContent.get(withoutId(object)) : undefined;
      if (alike !== undefined && idOf(object) !== undefined) this.#renumbered.add(object);
    }
    const numbered = listUnknown().filter(([object]) => !this.#renumbered.has(object));
    this.#pair(listUnplaced(), numbered, identifyById, () => true);
  }

  /** Equal objects can be told apart only if none of them has moved. `provesMove` says whether one can have. */
  #pair(
    origins: readonly Origin[],
    objects: readonly FoundObject[],
    identify: (value: unknown) => string | undefined,
    provesMove: (value: unknown) => boolean,
  ): void {
    const originsByIdentity = Map.groupBy(origins, ({ value }) => identify(value));
    for (const [identity, found] of Map.groupBy(objects, ([object]) => identify(object))) {
      const candidates = identity === undefined ? [] : (originsByIdentity.get(identity) ?? []);
      if (candidates.length !== found.length) continue;
      const isUnmoved = found.every(([, path], at) => path.join('\0') === candidates[at]?.path.join('\0'));
      if (!isUnmoved && (found.length > 1 || !provesMove(found[0]?.[0]))) continue;
      for (const [at, [object]] of found.entries()) this.#place(object, candidates[at] as Origin);
    }
  }

  #trustedIdOf(object: object): unknown {
    return this.#renumbered.has(object) ? undefined : idOf(object);
  }

  /** `presumed` counts unless the object has an origin of its own. */
  #locate(value: unknown, presumed: Origin | undefined): FieldTree | undefined {
    if (!isContainer(value)) return undefined;
    const fitting = Array.isArray(value) === Array.isArray(presumed?.value) ? presumed : undefined;
    const origin = this.#originByObject.get(value) ?? fitting;
    if (origin !== undefined) this.#reached.add(origin);
    const parts = new Map<string, FieldTree>();
    for (const [name, part] of Object.entries(value)) {
      const tree = this.#locate(
        part,
        Array.isArray(value) ? this.#presumeElement(part, origin) : this.#presumeField(part, origin?.parts.get(name)),
      );
      if (tree !== undefined) parts.set(name, tree);
    }
    const fields = origin?.fields ?? new Map<string, unknown>();
    return fields.size + parts.size === 0 ? undefined : { fields, parts };
  }

  /** An object takes the unknown fields at its path, unless their own object has moved or has another id. */
  #presumeField(part: unknown, atPath: Origin | undefined): Origin | undefined {
    if (atPath === undefined || this.#placed.has(atPath)) return undefined;
    const [oldId, newId] = [idOf(atPath.value), idOf(part)];
    return oldId !== undefined && newId !== undefined && oldId !== newId ? undefined : atPath;
  }

  #presumeElement(element: unknown, array: Origin | undefined): Origin | undefined {
    if (!isContainer(element) || this.#originByObject.has(element)) return undefined;
    const id = this.#trustedIdOf(element);
    const same = id === undefined ? undefined : this.#elementsById(array).get(id);
    if (same?.length === 1 && same[0] !== undefined && !this.#placed.has(same[0])) return same[0];
    this.#unmatched.push([element, array]);
    return undefined;
  }

  #elementsById(array: Origin | undefined): Map<unknown, Origin[]> {
    if (array === undefined) return new Map();
    return (array.partsById ??= Map.groupBy(array.parts.values(), ({ value }) => idOf(value)));
  }

  /** Throws if the element may be a changed copy of one whose unknown fields have no place in the new value. */
  #checkUnmatched(unmatched: Fields, array: Origin | undefined): void {
    this.#lostElements ??= listOrigins(this.#root)
      .filter(({ value }) => Array.isArray(value))
      .flatMap((owner) =>
        [...owner.parts.values()].map((element) => ({ owner, element, field: this.#findLostField(element) })),
      )
      .filter(({ field }) => field !== undefined);
    const [id, shape] = [this.#trustedIdOf(unmatched), shapeOf(unmatched)];
    const lost = this.#lostElements.find(({ owner, element: { value } }) => {
      const hasOtherId = id !== undefined && ![undefined, id].includes(idOf(value));
      return !hasOtherId && (owner === array || shapeOf(value) === shape);
    });
    if (lost === undefined) return;
    throw new Error(
      `the stored field ${lost.field} is not in the schema, and it is unclear which element of the new value should keep it; change the elements of entry.value in place or copy them with { ...element }, which a clone does not replace; remove and add elements in separate updates; or use put to drop the field`,
    );
  }

  #findLostField(origin: Origin): string | undefined {
    if (this.#reached.has(origin)) return undefined;
    const [name] = origin.fields.keys();
    if (name !== undefined) return [...origin.path, name].join('.');
    return origin.parts
      .values()
      .map((part) => this.#findLostField(part))
      .find((field) => field !== undefined);
  }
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

function idOf(element: unknown): unknown {
  const id = partAt(element, ['id']);
  return typeof id === 'object' ? undefined : id;
}

/** An edit can easily give one element the flags and numbers of another, so only equal text shows that it has moved. */
function hasText(value: unknown): boolean {
  return isContainer(value) ? Object.values(value).some(hasText) : typeof value === 'string' && value !== '';
}

function shapeOf(value: unknown): string {
  return isContainer(value) ? Object.keys(value).sort().join() : '';
}

/** Objects of different kinds may share an id, so their fields count too. */
function identifyById(value: unknown): string | undefined {
  return idOf(value) === undefined ? undefined : `${shapeOf(value)} ${fingerprintOf(idOf(value))}`;
}

function isCarrier(origin: Origin): boolean {
  return origin.fields.size > 0 || origin.parts.values().some(isCarrier);
}

function listOrigins(origin: Origin): Origin[] {
  return [origin, ...[...origin.parts.values()].flatMap(listOrigins)];
}

/** Every object and array of a value, with its path. */
function listObjects(value: unknown, path: string[] = [], found = new Map<Fields, string[]>()): Map<Fields, string[]> {
  if (!isContainer(value) || found.has(value)) return found;
  found.set(value, path);
  for (const name of Object.keys(value)) listObjects(value[name], [...path, name], found);
  return found;
}
