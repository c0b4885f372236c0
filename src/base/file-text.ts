// Turns the bytes of a user's file into text. A byte order mark selects UTF-16, which `>` writes in Windows PowerShell.
// The client must not import this file: its library is an ES module, which Jest's documented settings cannot load.

import { getBOMEncoding, legacyHookDecode } from '@exodus/bytes/encoding-lite.js';

/** The encoding of a file that begins with these bytes. */
export function encodingOf(bytes: Uint8Array): string {
  return getBOMEncoding(bytes) ?? 'utf-8';
}

/** Decodes a whole file. Throws an `Error` whose message is meant to follow the file name. */
export function decodeFileText(bytes: Uint8Array): string {
  const encoding = encodingOf(bytes);
  let text: string;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch (cause) {
    throw new Error(`is not valid ${encoding.toUpperCase()} text: save it as UTF-8`, { cause });
  }
  if (isWideText(text)) throw new Error(wideTextMessage);
  return text;
}

/** Replaces invalid bytes, for a file in which only comments can be outside ASCII. */
export function decodeLeniently(bytes: Uint8Array): string {
  return legacyHookDecode(bytes);
}

/** UTF-32, and UTF-16 without a byte order mark, decode without an error, but to text that is full of zeros. */
export function isWideText(text: string): boolean {
  return text.slice(0, 2).includes('\0');
}

export const wideTextMessage = 'is UTF-16 without a byte order mark, UTF-32 or binary: save it as UTF-8';
