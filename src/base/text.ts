// Escapes the characters of untrusted text that are unsafe on a terminal.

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
