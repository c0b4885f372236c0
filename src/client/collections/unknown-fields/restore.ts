// Puts unknown fields back into the validated result of an update.

import { copyOf, hasFields, isContainer, namesAfterValidation, type Fields } from './parts.js';

/** The unknown fields of an object or array, and its parts that have some. */
export interface FieldTree {
  readonly fields: Map<string, unknown>;
  readonly parts: Map<string, FieldTree>;
}

/** Returns `validated` with the unknown fields. `given` is what the schema has made it from. Neither is changed. */
export function restoreFields(tree: FieldTree, given: unknown, validated: unknown): unknown {
  const toJSON = hasFields(validated) ? validated['toJSON'] : undefined;
  const target: unknown = typeof toJSON === 'function' ? toJSON.call(validated) : validated;
  if (!isContainer(given) || !isContainer(target)) return validated;
  const added = [...tree.fields].filter(([name]) => !Object.hasOwn(target, name));
  const restored: Fields = Array.isArray(target) ? copyOf(target) : { ...target, ...Object.fromEntries(added) };
  const newNameOf = namesAfterValidation(given, target);
  for (const [name, part] of tree.parts) {
    const newName = newNameOf(name);
    if (newName !== undefined) restored[newName] = restoreFields(part, given[name], restored[newName]);
  }
  return restored;
}
