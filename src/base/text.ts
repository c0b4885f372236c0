// Handles untrusted text: decodes files in the encodings that editors use, and escapes characters that are
// unsafe on a terminal.

/**
 * The contents of a regex character class of characters that must be escaped when printed: C0 and C1
 * controls, bidirectional controls and the byte order mark.
 */
export const hiddenCharacterRanges =
  '\\u0000-\\u001f\\u007f-\\u009f\\u061c\\u200e\\u200f\\u2028-\\u202e\\u2066-\\u2069\\ufeff';

/** Line feeds are kept: in JSON output they never occur inside a string. */
const hiddenInJsonPattern = new RegExp(`(?!\\n)[${hiddenCharacterRanges}]`, 'g');

/** Escapes the hidden characters that JSON allows in strings. The result parses to the same values. */
export function escapeHiddenInJson(json: string): string {
  return json.replace(
    hiddenInJsonPattern,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/**
 * Decodes a UTF-8 or UTF-16 file, with or without a byte order mark. Throws an `Error` whose message is meant
 * to follow the file name.
 */
export function decodeFileText(bytes: Uint8Array): string {
  const encoding = detectEncoding(bytes);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new Error(`is not valid ${encoding.toUpperCase()} text: save it as UTF-8`, { cause });
  }
}

/** Detects UTF-16 by its byte order mark, common on Windows, or by a zero byte in the first character. */
export function detectEncoding([first, second]: Uint8Array): 'utf-8' | 'utf-16le' | 'utf-16be' {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be';
  return 'utf-8';
}
