// Reads the output of `consul kv export`: a JSON list of keys with their flags and base64 values. Consul's HTTP API
// returns the same fields with capital letters.

import { FileError, quote, type FileEntry, type WarnFunction } from './entries.js';
import type { DocumentTree } from './tree.js';

/** Requires `flags`, because in any other list of keys and values the values may be plain text. */
export function isConsulExport(root: DocumentTree): boolean {
  const hasFields = (item: DocumentTree): boolean =>
    ['key', 'flags'].every((name) => findField(item, name) !== undefined);
  return root.kind === 'list' && root.items.slice(0, 1).every(hasFields);
}

export function* readConsul(root: DocumentTree, warn: WarnFunction): Generator<FileEntry, void> {
  if (root.kind !== 'list') throw new FileError(root.lineNumber, 'expected the list that consul kv export writes');
  let flaggedCount = 0;
  for (const item of root.items) {
    const [key, value, flags] = ['key', 'value', 'flags'].map((name) => findField(item, name));
    if (!isText(key)) throw new FileError(item.lineNumber, 'expected an object with text in "key"');
    const isEmpty = value?.kind === 'scalar' && value.json === 'null';
    const bytes = isEmpty ? new Uint8Array() : isText(value) ? decodeBase64(value.value) : undefined;
    if (bytes === undefined) {
      throw new FileError((value ?? item).lineNumber, `expected base64 in the "value" of ${quote(key.value)}`);
    }
    if (flags?.kind === 'scalar' && flags.value !== '0') flaggedCount++;
    yield { key: key.value, value: bytes, lineNumber: key.lineNumber };
  }
  if (flaggedCount > 0) warn(`kvorum does not store Consul's flags, which are set on ${flaggedCount} of the keys`);
}

function findField(item: DocumentTree, name: string): DocumentTree | undefined {
  return item.kind === 'object' ? item.fields.find((field) => field.name.toLowerCase() === name)?.value : undefined;
}

function isText(tree: DocumentTree | undefined): tree is DocumentTree & { readonly value: string } {
  return tree?.kind === 'scalar' && tree.json.startsWith('"');
}

function decodeBase64(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text, 'base64');
  return bytes.toString('base64') === text ? bytes : undefined;
}
