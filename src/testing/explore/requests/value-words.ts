// Describes the values of the user's keys. Of a value that is too long to show, it keeps the parts that change in the run.

import { asBuffer, type ByteString } from '../../../base/bytes.js';
import { escapeControls, tryDecodeUtf8 } from '../../../base/escapes.js';
import { excerpt, shorten, shortenIds } from './shorten.js';

/** The leaves of a JSON value as text, by their path. */
type Fields = ReadonlyMap<string, string>;

interface Value {
  readonly byteCount: number;
  readonly text: string | undefined;
  readonly fields: Fields | undefined;
}

const valueLengthMax = 48;
export const fullValueLengthMax = 2_000;
const fieldLengthMax = 28;
const fieldsShownMax = 4;
const depthMax = 6;

export class ValueWords {
  private readonly isFull: boolean;
  /** The different values of each key, by their bytes. */
  private readonly valuesByKey = new Map<ByteString, Map<string, Value>>();
  private readonly changingPathsByKey = new Map<ByteString, readonly string[]>();
  private readonly valuesByWords = new Map<string, Value[]>();

  constructor(isFull: boolean) {
    this.isFull = isFull;
  }

  /** Learn all values of the run before describing any. */
  learn(key: ByteString, bytes: Uint8Array): void {
    this.decode(key, bytes);
  }

  /** `replaced` is the value that a write has replaced, if it is known. Different values never get the same words. */
  describe(key: ByteString, bytes: Uint8Array, replaced?: Uint8Array): string {
    const value = this.decode(key, bytes);
    const words = this.toWords(key, value, replaced && this.decode(key, replaced));
    const namesakes = this.valuesByWords.get(`${key} ${words}`) ?? [];
    if (!namesakes.includes(value)) namesakes.push(value);
    this.valuesByWords.set(`${key} ${words}`, namesakes);
    return namesakes[0] === value ? words : `${words} [variant ${namesakes.indexOf(value) + 1}]`;
  }

  private decode(key: ByteString, bytes: Uint8Array): Value {
    const values = this.valuesByKey.get(key) ?? new Map<string, Value>();
    this.valuesByKey.set(key, values);
    const id = asBuffer(bytes).toString('latin1');
    const known = values.get(id);
    if (known !== undefined) return known;
    const text = tryDecodeUtf8(bytes);
    const value = { byteCount: bytes.length, text: text && shortenIds(text), fields: toFields(text) };
    values.set(id, value);
    return value;
  }

  private toWords(key: ByteString, { byteCount, text, fields }: Value, replaced: Value | undefined): string {
    if (text === undefined) return `(${byteCount} bytes)`;
    if (text === '') return '""';
    if (text.length <= (this.isFull ? fullValueLengthMax : valueLengthMax)) return escapeControls(text);
    const before = replaced?.fields;
    const changed = fields && before ? listChangedPaths([before, fields]) : [];
    const paths = changed.length > 0 ? changed : this.findChangingPaths(key);
    if (fields === undefined || paths.length === 0) {
      const others = [replaced, ...(this.valuesByKey.get(key)?.values() ?? [])];
      const other = others.find((candidate) => candidate?.text !== undefined && candidate.text !== text);
      return escapeControls(excerpt(text, other?.text, valueLengthMax));
    }
    const parts = paths.slice(0, fieldsShownMax).map((path) => {
      const [now = 'none', earlier = 'none'] = [fields.get(path), before?.get(path)];
      const change = changed.length > 0 ? `${excerpt(earlier, now, fieldLengthMax)} → ` : '';
      const others = [replaced, ...(this.valuesByKey.get(key)?.values() ?? [])].map((other) =>
        other?.fields?.get(path),
      );
      const other = others.find((candidate) => candidate !== undefined && candidate !== now);
      return `${shorten(path, valueLengthMax)}: ${change}${excerpt(now, other, fieldLengthMax)}`;
    });
    const hiddenCount = changed.length - fieldsShownMax;
    return escapeControls(`{${parts.join(', ')}, ${hiddenCount > 0 ? `${hiddenCount} more changes` : '…'}}`);
  }

  private findChangingPaths(key: ByteString): readonly string[] {
    const paths =
      this.changingPathsByKey.get(key) ??
      listChangedPaths([...(this.valuesByKey.get(key)?.values() ?? [])].flatMap(({ fields }) => fields ?? []));
    this.changingPathsByKey.set(key, paths);
    return paths;
  }
}

function listChangedPaths(versions: readonly Fields[]): string[] {
  const paths = new Set(versions.flatMap((fields) => [...fields.keys()]));
  return [...paths].filter((path) => versions.some((fields) => fields.get(path) !== versions[0]?.get(path)));
}

function toFields(text: string | undefined): Fields | undefined {
  if (text === undefined || !/^\s*[[{]/.test(text)) return undefined;
  const fields = new Map<string, string>();
  const add = (value: unknown, path: string, depth: number): void => {
    const entries = typeof value === 'object' && value !== null && depth < depthMax ? Object.entries(value) : [];
    if (entries.length === 0) fields.set(path, shortenIds(JSON.stringify(value)));
    for (const [name, inner] of entries) {
      add(inner, Array.isArray(value) ? `${path}[${name}]` : `${path}${path === '' ? '' : '.'}${name}`, depth + 1);
    }
  };
  try {
    add(JSON.parse(text), '', 0);
  } catch {
    return undefined;
  }
  return fields;
}
