// Escapes and unescapes bytes and untrusted text, so that keys, values, server messages, node names and
// arguments never reach a terminal as control sequences. Keys use the same escapes in input and output, so a
// printed key can be passed to another command.

import { Buffer } from 'node:buffer';
import { hiddenCharacterRanges, escapeHiddenInJson } from './text.js';

const utf8Decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The text the bytes encode, or `undefined` when they are not UTF-8. */
export function tryDecodeUtf8(bytes: Uint8Array): string | undefined {
  try {
    return utf8Decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

const hiddenCharacterPattern = new RegExp(`[${hiddenCharacterRanges}]`, 'g');
/** Also escapes U+FFFD, which `checkArguments` rejects on a command line. */
const needsEscapePattern = new RegExp(`[${hiddenCharacterRanges}\\ufffd\\\\]`, 'g');

const lineEscapes = new Map([
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
]);

/**
 * One line of visible text that stands for exactly these bytes: control characters and bytes that are not
 * UTF-8 as `\n`, `\t`, `\r` or `\xNN`, a backslash as `\\`.
 */
export function escapeBytes(bytes: Uint8Array): string {
  return escapeWith(bytes, (character) => lineEscapes.get(character) ?? hexEscape(character));
}

/**
 * Like `escapeBytes`, in the form that `parseKey` reads. It also escapes a leading hyphen and any Unicode
 * space at either end, so that the key survives a shell and is not taken for an option.
 */
export function escapeKey(bytes: Uint8Array): string {
  return escapeWith(bytes, hexEscape).replace(/^[-\s]|\s$/g, hexEscape);
}

function escapeWith(bytes: Uint8Array, escape: (character: string) => string): string {
  const escapeText = (text: string): string =>
    text.replace(needsEscapePattern, (character) => (character === '\\' ? '\\\\' : escape(character)));
  const text = tryDecodeUtf8(bytes);
  if (text !== undefined) return escapeText(text);
  return [...bytes].map((byte) => (byte < 0x80 ? escapeText(String.fromCharCode(byte)) : toHexDigits(byte))).join('');
}

function hexEscape(character: string): string {
  return [...Buffer.from(character)].map(toHexDigits).join('');
}

function toHexDigits(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, '0')}`;
}

/**
 * The bytes of a key on the command line: its text in UTF-8, with `\xNN` for the byte NN and `\\` for a
 * backslash. Text with any other backslash, such as `CORP\ada` or `\\host\share`, cannot come from
 * `escapeKey`, so all of it is taken literally.
 */
export function parseKey(text: string): Uint8Array {
  const parts = text.match(/\\x[0-9a-fA-F]{2}|\\\\|\\|[^\\]+/g) ?? [];
  if (parts.some((part) => part === '\\')) return Buffer.from(text);
  return Buffer.concat(
    parts.map((part) => {
      if (part === '\\\\') return Buffer.from('\\');
      return part.startsWith('\\x') ? Buffer.from(part.slice(2), 'hex') : Buffer.from(part);
    }),
  );
}

/** Escapes the control characters of untrusted text for one line. Backslashes are unchanged. */
export function escapeControls(text: string): string {
  return text.replace(hiddenCharacterPattern, (character) => lineEscapes.get(character) ?? hexEscape(character));
}

/** Like `escapeControls`, but keeps line feeds and tabs. */
export function escapeLines(text: string): string {
  return text.replace(hiddenCharacterPattern, (character) =>
    /[\n\t]/.test(character) ? character : hexEscape(character),
  );
}

/** Matches a colour code of `colorize`, a line feed, a tab, or a character to escape. */
const colorOrControlPattern = new RegExp(`\\u001b\\[(?:[12]|22|3[1239])m|[\\n\\t]|[${hiddenCharacterRanges}]`, 'g');

/** Escapes every control character except line feeds, tabs and the colours of `colorize`. */
export function escapeForTerminal(lines: string): string {
  return lines.replace(colorOrControlPattern, (part) =>
    part.length > 1 || /[\n\t]/.test(part) ? part : hexEscape(part),
  );
}

/** The value as JSON on one line, without control characters. */
export function toJsonLine(value: unknown): string {
  return escapeHiddenInJson(JSON.stringify(value));
}

/** A field `name` with the text, or `<name>Base64` if the bytes are not UTF-8. */
export function bytesToJson(name: string, bytes: Uint8Array): Record<string, string> {
  const text = tryDecodeUtf8(bytes);
  return text === undefined ? { [`${name}Base64`]: Buffer.from(bytes).toString('base64') } : { [name]: text };
}
