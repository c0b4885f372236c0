// Opens the file of an import: determines its format, and yields its entries with the target prefix.

import { createReadStream, statSync } from 'node:fs';
import { addAbortSignal, type Readable } from 'node:stream';
import { storeLimits } from '../../client/engine/limits.js';
import { adviceForLine, LineError, parseEntryLine, type NumberedLine } from '../import/entry-lines.js';
import { readLines } from '../import/text-lines.js';
import { UsageError } from '../terminal/exit-codes.js';
import { printMessage } from '../terminal/output.js';
import type { CsvOptions } from './csv.js';
import { formatFromName, type ImportFormat } from './formats.js';
import { createSeparatorCheck } from './prefix.js';
import type { YamlOptions } from './yaml.js';

export interface ImportSourceOptions extends CsvOptions, YamlOptions {
  /** `-` means stdin. */
  readonly file: string;
  /** Default: from the file's name and first line. */
  readonly format?: ImportFormat | undefined;
  /** Put before every key. */
  readonly prefix?: Uint8Array | undefined;
  readonly signal: AbortSignal;
}

export interface ImportSource {
  readonly name: string;
  /** Whether `entries` may be called more than once. */
  readonly isRereadable: boolean;
  entries(): AsyncIterable<NumberedLine> | Iterable<NumberedLine>;
}

/** Only exports are streamed. The YAML parser needs about a hundred times a file's size in memory. */
const documentMiBMax = 64;
const yamlMiBMax = 8;

/** Throws `UsageError`. A format other than `export` is validated completely. */
export async function openSource(options: ImportSourceOptions): Promise<ImportSource> {
  const { file, keyColumn, delimiter, documentNumber, prefix = new Uint8Array() } = options;
  const name = file === '-' ? 'stdin' : file;
  const format = options.format ?? (await detectFormat(options, name));
  if (format !== 'csv' && format !== 'json' && keyColumn !== undefined) {
    throw new UsageError(`--key-column is for CSV and JSON, but ${name} is read as ${format}; see --format`);
  }
  if (format !== 'csv' && delimiter !== undefined) {
    throw new UsageError(`--delimiter is for CSV, but ${name} is read as ${format}; see --format`);
  }
  if (format !== 'yaml' && documentNumber !== undefined) {
    throw new UsageError(`--document is for YAML, but ${name} is read as ${format}; see --format`);
  }
  const checkSeparator = createSeparatorCheck(prefix, printMessage);
  if (format === 'export')
    return { name, isRereadable: isFile(file), entries: () => readExportFile(options, name, checkSeparator) };
  const bytes = await readWholeFile(options, name, format === 'yaml' ? yamlMiBMax : documentMiBMax);
  const { readDocument } = await import('./document.js');
  const warn = (message: string): void => printMessage(`${name}: ${message}`);
  const isFormatGuessed = options.format === undefined;
  const entries = readDocument(bytes, {
    name,
    format,
    isFormatGuessed,
    prefix,
    keyColumn,
    delimiter,
    documentNumber,
    warn,
  });
  for (const { key } of entries) checkSeparator(key);
  return { name, isRereadable: true, entries: () => entries };
}

/** An export may have any name, so its first line decides before the name does. */
async function detectFormat(options: ImportSourceOptions, name: string): Promise<ImportFormat> {
  const implied = formatFromOptions(options);
  const named = formatFromName(options.file) ?? implied ?? 'export';
  // A table may have the columns of an export, so with a key column the first line does not decide.
  if (options.keyColumn !== undefined && (named === 'json' || named === 'export')) return 'json';
  if (named === 'export') return named;
  if (!isFile(options.file)) return implied ?? 'export';
  try {
    for await (const line of readLines(openStream(options), name)) {
      if (line.trim() === '') continue;
      parseEntryLine(line);
      return 'export';
    }
  } catch (error) {
    if (error instanceof LineError || error instanceof UsageError) return named;
    throw error;
  }
  return implied === undefined ? 'export' : named;
}

function formatFromOptions({ keyColumn, documentNumber }: ImportSourceOptions): ImportFormat | undefined {
  if (keyColumn !== undefined) return 'csv';
  return documentNumber === undefined ? undefined : 'yaml';
}

async function* readExportFile(
  options: ImportSourceOptions,
  name: string,
  checkSeparator: (key: Uint8Array) => void,
): AsyncGenerator<NumberedLine, void> {
  const { file, format, prefix, signal } = options;
  let isKnownExport = (format ?? formatFromName(file)) === 'export';
  let lineNumber = 0;
  for await (const line of readLines(openStream(options), name)) {
    lineNumber++;
    signal.throwIfAborted();
    if (line.trim() === '') continue;
    try {
      const entry = parseEntryLine(line);
      isKnownExport = true;
      const key = prefix === undefined ? entry.key : Buffer.concat([prefix, entry.key]);
      if (key.length > storeLimits.keyBytesMax) {
        throw new LineError(
          1,
          `with --prefix the key has ${key.length} bytes; its limit is ${storeLimits.keyBytesMax}`,
        );
      }
      checkSeparator(key);
      yield { ...entry, key, lineNumber };
    } catch (error) {
      if (!(error instanceof LineError)) throw error;
      const advice = adviceForLine(line, error) + (isKnownExport ? '' : '; if this is not an export, give --format');
      throw new UsageError(`${name}, line ${lineNumber}, column ${error.column}: ${error.message}${advice}`);
    }
  }
}

async function readWholeFile(options: ImportSourceOptions, name: string, sizeMiBMax: number): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of openStream(options) as AsyncIterable<Buffer>) {
      chunks.push(chunk);
      if ((bytes += chunk.length) <= sizeMiBMax * 1_048_576) continue;
      throw new UsageError(
        `${name} exceeds this format's limit of ${sizeMiBMax} MiB; split it, or use JSON lines with "key" and "value"`,
      );
    }
  } catch (error) {
    if (!(error instanceof Error) || !('syscall' in error)) throw error;
    throw new UsageError(`cannot read ${name}: ${error.message}`);
  }
  return Buffer.concat(chunks);
}

/** A terminal or pipe may block forever, so the read must be abortable. */
function openStream({ file, signal }: ImportSourceOptions): Readable {
  return addAbortSignal(signal, file === '-' ? process.stdin : createReadStream(file));
}

/** Whether this is a regular file, which unlike a pipe can be read twice. */
function isFile(file: string): boolean {
  return file !== '-' && statSync(file, { throwIfNoEntry: false })?.isFile() === true;
}
