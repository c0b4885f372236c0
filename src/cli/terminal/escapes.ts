// Bytes and foreign text as visible characters, and back. What comes from outside (keys, values, messages of
// servers, names of nodes, arguments) never reaches a terminal as a control sequence. A key is written the
// same way wherever it is printed and wherever it is given: what a command printed can be given to the next.

import { Buffer } from 'node:buffer';
import { hiddenCharacters, visibleJson } from '../../base/text.js';

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** The text the bytes encode, or `undefined` when they are not UTF-8. */
export function decodeText(bytes: Uint8Array): string | undefined {
  try {
    return utf8.decode(bytes);
  } catch {
    return undefined;
  }
}

const hiddenCharacter = new RegExp(`[${hiddenCharacters}]`, 'g');
/** U+FFFD too: on a command line it stands for bytes that were lost, and is refused (`checkArguments`). */
const notVerbatim = new RegExp(`[${hiddenCharacters}\\ufffd\\\\]`, 'g');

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
  return escapeWith(bytes, (character) => lineEscapes.get(character) ?? hexOf(character));
}

/**
 * As `escapeBytes`, in the form that keys are given in (`parseKey`), for every shell: the next command takes
 * no key for an option, and no space at its ends gets lost, of whatever script it is.
 */
export function escapeKey(bytes: Uint8Array): string {
  return escapeWith(bytes, hexOf).replace(/^[-\s]|\s$/g, hexOf);
}

function escapeWith(bytes: Uint8Array, escape: (character: string) => string): string {
  const escapeText = (text: string): string =>
    text.replace(notVerbatim, (character) => (character === '\\' ? '\\\\' : escape(character)));
  const text = decodeText(bytes);
  if (text !== undefined) return escapeText(text);
  return [...bytes].map((byte) => (byte < 0x80 ? escapeText(String.fromCharCode(byte)) : hex(byte))).join('');
}

function hexOf(character: string): string {
  return [...Buffer.from(character)].map(hex).join('');
}

function hex(byte: number): string {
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

/** Foreign text as visible characters on one line; a backslash of its own stays one. */
export function visible(text: string): string {
  return text.replace(hiddenCharacter, (character) => lineEscapes.get(character) ?? hexOf(character));
}

/** As `visible`, for text of several lines: line feeds and tabs stay, and so do backslashes. */
export function visibleLines(text: string): string {
  return text.replace(hiddenCharacter, (character) =>
    /[\n\t]/.test(character) ? character : hexOf(character),
  );
}

/** The colours of `paint`, line feeds and tabs, or a character to escape. */
const lineParts = new RegExp(`\\u001b\\[(?:[012]|3[123])m|[\\n\\t]|[${hiddenCharacters}]`, 'g');

/** What commands print to people: whatever got into it, nothing but lines, tabs and colours has an effect. */
export function harmless(lines: string): string {
  return lines.replace(lineParts, (part) => (part.length > 1 || /[\n\t]/.test(part) ? part : hexOf(part)));
}

/** The value as JSON on one line, without control characters. */
export function jsonOf(value: unknown): string {
  return visibleJson(JSON.stringify(value));
}
