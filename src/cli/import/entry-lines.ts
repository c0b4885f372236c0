// Parses the JSON lines of `export` and `import`, each with one key and value. Users edit these files, so
// errors give the column, and unknown or duplicate fields are rejected rather than ignored.

import { Buffer } from 'node:buffer';
import { checkKey, checkValue } from '../../client/arguments.js';
import { allowLargeValue } from '../../client/keys/copied-value.js';
import { KvorumError } from '../../client/index.js';
import { parseZonedTime } from '../../server/backup/periods.js';

export interface EntryLine {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** The key's `modRevision` at export time, if the line has one. */
  readonly modRevision: number | undefined;
  /** Identifies the cluster that issued `modRevision` (`clusterTagOf`). */
  readonly cluster?: string | undefined;
  /** When the key expires, in Unix milliseconds. */
  readonly expiresAtMs?: number | undefined;
}

export interface NumberedLine extends EntryLine {
  readonly lineNumber: number;
}

/** An error in a line. Columns count from 1. */
export class LineError extends Error {
  override readonly name = 'LineError';
  readonly column: number;

  constructor(column: number, message: string) {
    super(message);
    this.column = column;
  }
}

const fieldNames = [
  'key',
  'keyBase64',
  'value',
  'valueBase64',
  'expiresAt',
  'modRevision',
  'cluster',
  // `range --json` also prints these.
  'createRevision',
  'version',
  'leaseId',
] as const;
type FieldName = (typeof fieldNames)[number];

interface Field {
  readonly value: unknown;
  /** The value's JSON text. */
  readonly jsonText: string;
  /** The column where the value starts. */
  readonly column: number;
}

const spacePattern = /[ \t\r]*/y;
const stringPattern = /"(?:[^"\\\u0000-\u001f]|\\(?:["\\/bfnrt]|u[0-9a-fA-F]{4}))*"/y;
const openingPattern = /[[{]/y;
const closingPattern = /[\]}]/y;
const unquotedPattern = /[^"[\]{}]+/y;
const scalarPattern = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;

/** The start of a cluster's ID. It only has to distinguish the few clusters that one file is used with. */
export function clusterTagOf(clusterId: string | undefined): string | undefined {
  return clusterId?.slice(0, 8);
}

/** Throws `LineError`. */
export function parseEntryLine(line: string): EntryLine {
  const fields = new JsonLineParser(line).parseFields();
  const modRevision = fields.get('modRevision');
  if (modRevision !== undefined && !isRevision(modRevision.value)) {
    throw new LineError(
      modRevision.column,
      `modRevision must be a whole number of at least 1${typeof modRevision.value === 'string' ? ', without quotes' : ''}`,
    );
  }
  const cluster = fields.get('cluster');
  if (cluster !== undefined && typeof cluster.value !== 'string')
    throw new LineError(cluster.column, 'cluster must be text');
  return {
    key: decodeBytesField(fields, 'key', (bytes) => checkKey(bytes)),
    value: decodeBytesField(fields, 'value', (bytes) => checkValue(allowLargeValue(bytes))),
    modRevision: modRevision?.value as number | undefined,
    cluster: cluster?.value as string | undefined,
    expiresAtMs: decodeDeadline(fields),
  };
}

function decodeDeadline(fields: ReadonlyMap<FieldName, Field>): number | undefined {
  const [field, lease] = [fields.get('expiresAt'), fields.get('leaseId')];
  if (field === undefined) {
    if (lease === undefined || lease.value === 0) return undefined;
    throw new LineError(
      lease.column,
      'the key has a lease, and would become permanent; use kvorum export, which writes "expiresAt", or remove "leaseId"',
    );
  }
  const expiresAtMs = typeof field.value === 'string' ? parseZonedTime(field.value) : undefined;
  if (expiresAtMs !== undefined) return expiresAtMs;
  throw new LineError(field.column, 'expiresAt must be a time with a zone, such as "2026-01-31T14:06:00Z"');
}

/** Names the likely cause of a syntax error and its fix, as text to append to the message. It may be empty. */
export function adviceForLine(line: string, { column }: LineError): string {
  const [before, rest] = [line.slice(0, column - 1), line.slice(column - 1)];
  if (before.trim() === '') {
    if (rest.startsWith('```')) return '; remove the Markdown code fence (```) around the data';
    if (rest.startsWith('[')) return "; write one object per line instead of a list, for example with jq -c '.[]'";
    if (/^(?:\/\/|#)/.test(rest)) return '; JSON lines cannot have comments, so remove this line';
  }
  if (before.endsWith('\r') && rest.startsWith('{'))
    return '; the lines end with carriage returns, so save the file with LF or CRLF';
  if (before.trimEnd().endsWith(',') && rest.startsWith('}')) return '; remove the comma after the last field';
  if (rest.trim() === ',') return '; remove the comma at the end of the line';
  return '';
}

function isRevision(value: unknown): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 1;
}

/** Decodes the field `name` or its base64 variant. `check` throws if the bytes are invalid. */
function decodeBytesField(
  fields: ReadonlyMap<FieldName, Field>,
  name: 'key' | 'value',
  check: (bytes: Uint8Array) => unknown,
): Uint8Array {
  const [plain, encoded] = [fields.get(name), fields.get(`${name}Base64`)];
  const field = plain ?? encoded;
  if (field === undefined) {
    throw new LineError(1, `missing "${name}": give text in "${name}" or base64 in "${name}Base64"`);
  }
  if (plain !== undefined && encoded !== undefined) {
    throw new LineError(encoded.column, `duplicate field "${name}"`);
  }
  const { column } = field;
  // Any JSON but null may be the value, and is stored as written.
  const isJson = name === 'value' && field === plain && field.value !== null && typeof field.value !== 'string';
  const value = isJson ? field.jsonText : field.value;
  if (typeof value !== 'string') throw new LineError(column, `the ${name} must be text`);
  if (/\p{Surrogate}/u.test(value)) throw new LineError(column, `the ${name} contains an unpaired surrogate`);
  const bytes = Buffer.from(value, encoded === undefined ? 'utf8' : 'base64');
  if (encoded !== undefined && bytes.toString('base64').replace(/=+$/, '') !== value.replace(/=+$/, '')) {
    throw new LineError(column, `"${name}Base64" is not valid base64`);
  }
  try {
    check(bytes);
  } catch (error) {
    if (!KvorumError.is(error)) throw error;
    throw new LineError(column, error.message);
  }
  return bytes;
}

/** Parses one line that contains a JSON object. */
class JsonLineParser {
  private readonly line: string;
  private offset = 0;

  constructor(line: string) {
    this.line = line;
  }

  parseFields(): Map<FieldName, Field> {
    const fields = new Map<FieldName, Field>();
    this.expect('{', 'an object such as {"key":"a","value":"1"}');
    if (this.accept('}')) return this.expectEndOfLine(fields);
    do {
      const { value: given, column } = this.parseValue('a name in quotes');
      const name = fieldNames.find((known) => known === given);
      if (name === undefined) {
        throw new LineError(column, `unknown field ${JSON.stringify(given)}; the fields are ${fieldNames.join(', ')}`);
      }
      if (fields.has(name)) throw new LineError(column, `duplicate field "${name}"`);
      this.expect(':', 'a colon');
      fields.set(name, this.parseNested() ?? this.parseValue('text in quotes, or another JSON value'));
    } while (this.accept(','));
    this.expect('}', 'a comma, or the end of the object');
    return this.expectEndOfLine(fields);
  }

  private expectEndOfLine(fields: Map<FieldName, Field>): Map<FieldName, Field> {
    this.consumeMatch(spacePattern);
    if (this.offset < this.line.length) throw this.syntaxError('the end of the line');
    return fields;
  }

  private parseValue(expected: string): Field {
    this.consumeMatch(spacePattern);
    const column = this.offset + 1;
    const found = this.consumeMatch(stringPattern) ?? this.consumeMatch(scalarPattern);
    if (found === undefined) throw this.syntaxError(expected);
    return { value: JSON.parse(found) as unknown, jsonText: found, column };
  }

  /** Reads an object or array, if one starts here. */
  private parseNested(): Field | undefined {
    this.consumeMatch(spacePattern);
    const start = this.offset;
    if (this.consumeMatch(openingPattern) === undefined) return undefined;
    for (let depth = 1; depth > 0;) {
      if (this.consumeMatch(openingPattern) !== undefined) depth++;
      else if (this.consumeMatch(closingPattern) !== undefined) depth--;
      else if ((this.consumeMatch(stringPattern) ?? this.consumeMatch(unquotedPattern)) === undefined) {
        throw this.syntaxError('the rest of the value');
      }
    }
    const jsonText = this.line.slice(start, this.offset);
    try {
      return { value: JSON.parse(jsonText) as unknown, jsonText, column: start + 1 };
    } catch {
      throw new LineError(start + 1, 'the value is not valid JSON');
    }
  }

  private accept(character: string): boolean {
    this.consumeMatch(spacePattern);
    if (this.line[this.offset] !== character) return false;
    this.offset++;
    return true;
  }

  private expect(character: string, expected: string): void {
    if (!this.accept(character)) throw this.syntaxError(expected);
  }

  private consumeMatch(pattern: RegExp): string | undefined {
    pattern.lastIndex = this.offset;
    const [found] = pattern.exec(this.line) ?? [];
    if (found !== undefined) this.offset = pattern.lastIndex;
    return found;
  }

  private syntaxError(expected: string): LineError {
    const found =
      this.offset < this.line.length
        ? JSON.stringify(this.line.slice(this.offset, this.offset + 10))
        : 'the end of the line';
    return new LineError(this.offset + 1, `expected ${expected}, found ${found}`);
  }
}
