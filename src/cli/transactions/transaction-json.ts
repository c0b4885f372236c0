// Reads a transaction from JSON, with the reader of `import`. Keys and values stay exactly as written, and an object
// or a list in the place of a value is stored as JSON.

import { FileError } from '../import/entries.js';
import { toJson, type DocumentTree } from '../import/tree.js';
import { compareOperators, isKeyField } from '../terminal/transaction-yaml.js';
import type { YamlPath } from '../terminal/yaml-file.js';

/** Throws `FileError`. `parentField` is the name under which the tree, or its list, stands. */
export function toTransactionValue(tree: DocumentTree, parentField = ''): unknown {
  if (tree.kind === 'list') return tree.items.map((item) => toTransactionValue(item, parentField));
  if (tree.kind === 'scalar') return toScalar(tree.json);
  const hasNumericValue = tree.fields.some(({ name }) => name === 'min' || name === 'max');
  const isIncrement = tree.fields.some(({ name }) => name === 'increment');
  const entries = tree.fields.map(({ name, value, lineNumber }) => {
    const isRelation = parentField === 'compare' && value.kind === 'object';
    const isValue =
      name === 'value' ? !hasNumericValue && !isRelation : parentField === 'value' && compareOperators.has(name);
    const isKey = isKeyField(name, isIncrement) && value.kind === 'scalar';
    if (!isValue && !isKey) return [name, toTransactionValue(value, name)];
    if (value.kind !== 'scalar') return [name, toJson(value)];
    if (value.json === 'null') throw new FileError(lineNumber, `${name} is null; if this is text, put it in quotes`);
    return [name, value.value];
  });
  return Object.fromEntries(entries);
}

/** An integer above 2^53 stays exact. */
function toScalar(json: string): unknown {
  return /^-?\d+$/.test(json) && !Number.isSafeInteger(Number(json)) ? BigInt(json) : JSON.parse(json);
}

export function findLineNumber(tree: DocumentTree, [step, ...rest]: YamlPath): number {
  const child =
    tree.kind === 'list'
      ? tree.items.find((_item, at) => at === step)
      : tree.kind === 'object'
        ? tree.fields.find(({ name }) => name === step)?.value
        : undefined;
  return child === undefined ? tree.lineNumber : findLineNumber(child, rest);
}
