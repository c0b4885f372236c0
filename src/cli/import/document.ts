// Reads a file that is not an export, whole and into memory, and validates all of its keys and values.

import { decodeFileText } from '../../base/file-text.js';
import { checkKey, checkValue } from '../../client/arguments.js';
import { allowLargeValue } from '../../client/keys/copied-value.js';
import { KvorumError } from '../../client/index.js';
import type { NumberedLine } from '../import/entry-lines.js';
import { UsageError } from '../terminal/exit-codes.js';
import { isConsulExport, readConsul } from './consul.js';
import { readCsv, type CsvOptions } from './csv.js';
import { FileError, quote, type FileEntry, type WarnFunction } from './entries.js';
import { readEnv } from './env.js';
import type { ImportFormat } from './formats.js';
import { readJsonRows } from './json-rows.js';
import { parseJsonTree } from './json.js';
import { flatten, type DocumentTree } from './tree.js';
import { parseYamlTree, type YamlOptions } from './yaml.js';

export interface DocumentOptions extends CsvOptions, YamlOptions {
  /** The file's name in messages. */
  readonly name: string;
  readonly format: Exclude<ImportFormat, 'export'>;
  /** The format comes from the file's name, so JSON may also be an export of Consul. */
  readonly isFormatGuessed: boolean;
  /** Put before every key. */
  readonly prefix: Uint8Array;
  readonly warn: WarnFunction;
}

/** Throws `UsageError`. */
export function readDocument(bytes: Uint8Array, options: DocumentOptions): NumberedLine[] {
  const entries = new Map<string, NumberedLine>();
  try {
    for (const entry of readEntries(decodeText(bytes, options.name), options)) {
      const first = entries.get(entry.key)?.lineNumber;
      if (first !== undefined) {
        throw new FileError(entry.lineNumber, `duplicate key ${quote(entry.key)}, first on line ${first}`);
      }
      entries.set(entry.key, encodeEntry(entry, options.prefix));
    }
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    throw new UsageError(`${options.name}, line ${error.lineNumber}: ${error.message}`);
  }
  return [...entries.values()];
}

/** Line breaks become line feeds, also within values, so that the system that saved a file does not matter. */
function decodeText(bytes: Uint8Array, name: string): string {
  try {
    // Files that were joined have a byte order mark at the start of each part.
    return decodeFileText(bytes)
      .replace(/\r\n?/g, '\n')
      .replace(/^\ufeff+/gm, '');
  } catch (error) {
    const lenient = Buffer.from(bytes).toString();
    const lineNumber = lenient.slice(0, Math.max(0, lenient.indexOf('\ufffd'))).split('\n').length;
    throw new UsageError(`${name}, line ${lineNumber}: the file ${(error as Error).message}`);
  }
}

function readEntries(text: string, options: DocumentOptions): Iterable<FileEntry> {
  const { name, format, isFormatGuessed, warn } = options;
  if (text.startsWith('```')) throw new FileError(1, 'remove the Markdown code fence (```) around the data');
  if (format === 'env') return readEnv(text);
  if (format === 'csv') return readCsv(text, options, warn);
  if (options.keyColumn !== undefined) return readJsonRows(text, options.keyColumn);
  const root = format === 'yaml' ? parseYamlTree(text, name, options, warn) : parseJsonTree(text);
  if (root === undefined) return [];
  if (format === 'consul') return readConsul(root, warn);
  if (format === 'json' && isFormatGuessed) {
    if (isConsulExport(root)) return readConsul(root, warn);
    rejectAmbiguousJson(root);
  }
  return flatten(root);
}

/** Rejects JSON that looks like keys and values in another format. */
function rejectAmbiguousJson(root: DocumentTree): void {
  const isEntry = (tree: DocumentTree | undefined): boolean =>
    tree?.kind === 'object' &&
    [/^key(Base64)?$/, /^(value(Base64)?|modRevision)$/].every((name) =>
      tree.fields.some((field) => name.test(field.name)),
    );
  if (isEntry(root)) {
    const advice = 'give --format export if each line is an entry, or --format json if its names are the keys';
    throw new FileError(root.lineNumber, `this object may be an entry of an export; ${advice}`);
  }
  if (root.kind === 'list' && isEntry(root.items[0])) {
    const advice = 'give --format consul if they are base64, and otherwise write one object per line';
    throw new FileError(root.lineNumber, `the values in this list may be text or base64; ${advice}`);
  }
}

function encodeEntry({ key, value, lineNumber }: FileEntry, prefix: Uint8Array): NumberedLine {
  if (key === '') throw new FileError(lineNumber, 'the key is empty');
  if ([key, value].some((text) => typeof text === 'string' && /\p{Surrogate}/u.test(text))) {
    throw new FileError(lineNumber, 'the key or its value contains an unpaired surrogate');
  }
  const entry = { key: Buffer.concat([prefix, Buffer.from(key)]), value: Buffer.from(value), lineNumber };
  try {
    checkKey(entry.key);
    checkValue(allowLargeValue(entry.value));
  } catch (error) {
    throw KvorumError.is(error) ? new FileError(lineNumber, error.message) : error;
  }
  return { ...entry, modRevision: undefined };
}
