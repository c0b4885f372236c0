// Turns the tree of a JSON or YAML document into keys: nested objects become `/`-separated keys, and a list becomes one
// JSON value.

import { FileError, quote, type FileEntry } from './entries.js';

export type DocumentTree =
  | { readonly kind: 'object'; readonly lineNumber: number; readonly fields: readonly Field[] }
  | { readonly kind: 'list'; readonly lineNumber: number; readonly items: readonly DocumentTree[] }
  /** `value` is as written, without quotes and escapes. `json` is its form within a list. */
  | {
      readonly kind: 'scalar';
      readonly lineNumber: number;
      readonly value: string | Uint8Array;
      readonly json: string;
    };

export interface Field {
  readonly name: string;
  readonly lineNumber: number;
  readonly value: DocumentTree;
}

export const depthMax = 100;

export function checkDepth(depth: number, lineNumber: number): void {
  if (depth > depthMax) throw new FileError(lineNumber, `the data is nested more than ${depthMax} levels deep`);
}

/** Rejects a name that occurs twice in one object. */
export function checkUniqueNames(fields: readonly Field[]): void {
  const lines = new Map<string, number>();
  for (const { name, lineNumber } of fields) {
    const first = lines.get(name);
    if (first !== undefined) throw new FileError(lineNumber, `duplicate key ${quote(name)}, first on line ${first}`);
    lines.set(name, lineNumber);
  }
}

export function flatten(root: DocumentTree): Iterable<FileEntry> {
  if (root.kind === 'object') return flattenFields(root.fields, '');
  const found =
    root.kind === 'list' ? 'a list; if it has the rows of a table in JSON, give --key-column' : 'a single value';
  throw new FileError(root.lineNumber, `expected an object of names and values, found ${found}`);
}

function* flattenFields(fields: readonly Field[], prefix: string): Generator<FileEntry, void> {
  for (const { name, lineNumber, value } of fields) {
    const key = prefix + name;
    if (value.kind === 'object' && value.fields.length > 0) yield* flattenFields(value.fields, `${key}/`);
    else yield { key, value: value.kind === 'scalar' ? value.value : toJson(value), lineNumber };
  }
}

export function toJson(tree: DocumentTree): string {
  if (tree.kind === 'scalar') return tree.json;
  if (tree.kind === 'list') return `[${tree.items.map(toJson).join(',')}]`;
  return `{${tree.fields.map(({ name, value }) => `${JSON.stringify(name)}:${toJson(value)}`).join(',')}}`;
}
