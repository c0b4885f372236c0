// Converts a value to the text of an editor and back. What a text field would hide or rewrite is kept aside: a
// collection's version marker, a byte order mark, Windows line ends, and the layout of one-line JSON.

import { decodeUtf8, encodeUtf8, toPrintableLines, type ByteString } from './bytes.js';
import { compactJson, indentJson } from './format.js';

/** How a value stores its text. */
export interface TextLayout {
  /** The version marker or byte order mark before the text. */
  readonly marker: ByteString;
  readonly lineEnd: '\n' | '\r\n';
  /** The stored text, if it is one line of JSON. It is edited indented, and saved as one line. */
  readonly originalOneLineJson?: string | undefined;
}

export interface EditableText {
  readonly text: string;
  readonly layout: TextLayout;
}

export const plainLayout: TextLayout = { marker: '', lineEnd: '\n' };

const byteOrderMark = '\xef\xbb\xbf';

/** Separates the marker from the rest. A collection of version 2 or above writes NUL, "kv" and the version. */
export function splitVersionOrBomPrefix(value: ByteString): { readonly marker: ByteString; readonly body: ByteString } {
  const marker = /^(?:\0kv[^]|\xef\xbb\xbf)/.exec(value)?.[0] ?? '';
  return { marker, body: value.slice(marker.length) };
}

/** `undefined` if the value can only be edited as hex. That includes mixed line ends, which a save would change. */
export function toEditable(value: ByteString): EditableText | undefined {
  const { marker, body } = splitVersionOrBomPrefix(value);
  const stored = decodeUtf8(body);
  if (stored === undefined) return undefined;
  const lineEnd = stored.includes('\r\n') && !/(?<!\r)\n/.test(stored) ? '\r\n' : '\n';
  const text = stored.replaceAll(lineEnd, '\n');
  if (toPrintableLines(text) !== text) return undefined;
  const indented = /^[[{].*\n?$/.test(text) ? indentJson(text) : undefined;
  return {
    text: indented ?? text,
    layout: { marker, lineEnd, originalOneLineJson: indented === undefined ? undefined : text },
  };
}

export function fromEditable({ text, layout: { marker, lineEnd, originalOneLineJson } }: EditableText): ByteString {
  const stored = originalOneLineJson === undefined ? text : toOneLineJson(text, originalOneLineJson);
  return marker + encodeUtf8(stored.replaceAll('\n', lineEnd));
}

function toOneLineJson(text: string, original: string): string {
  const compact = compactJson(text);
  if (compact === undefined) return text;
  if (compact === compactJson(original)) return original;
  return original.endsWith('\n') ? `${compact}\n` : compact;
}

/** Empty for plain text. */
export function describeLayout({ marker, lineEnd }: TextLayout): string {
  const markerName = marker === byteOrderMark ? 'byte order mark' : `schema version ${marker.charCodeAt(3)}`;
  return [marker === '' ? [] : markerName, lineEnd === '\n' ? [] : 'CRLF line ends'].flat().join(', ');
}

/** The syntax error of a value that replaces JSON, or of a new value that starts like JSON. */
export function findJsonError(before: ByteString | undefined, after: ByteString): string | undefined {
  const mustBeJson =
    before === undefined ? /^\s*(?:\{|\[\s*["{])/.test(after) : describeSyntaxError(before) === undefined;
  return mustBeJson ? describeSyntaxError(after) : undefined;
}

function describeSyntaxError(value: ByteString): string | undefined {
  const text = decodeUtf8(splitVersionOrBomPrefix(value).body);
  if (text === undefined) return 'it is not UTF-8';
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return toPrintableLines((error as Error).message);
  }
}
