// Converts keys and values between bytes, text, hex and base64. Whatever is shown for them has no control
// characters, and can be typed back.

/** Each character is one byte, so bytes compare and sort as strings do. */
export type ByteString = string;

const strictUtf8Decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const nonAsciiPattern = /[^\0-\x7f]/;
/** The bytes of one UTF-8 character above ASCII, or else one such byte. */
const sequencePattern = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;
/** Controls, and the characters that are invisible or change the direction of text. */
const hiddenCharacterPattern = /[\0-\x1f\x7f-\x9f\u061c\u200b\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff]/g;

export function fromUint8Array(array: Uint8Array): ByteString {
  let bytes = '';
  for (let at = 0; at < array.length; at += 8_192) bytes += String.fromCharCode(...array.subarray(at, at + 8_192));
  return bytes;
}

export function toUint8Array(bytes: ByteString): Uint8Array<ArrayBuffer> {
  const array = new Uint8Array(bytes.length);
  for (let at = 0; at < bytes.length; at++) array[at] = bytes.charCodeAt(at);
  return array;
}

export function encodeUtf8(text: string): ByteString {
  return nonAsciiPattern.test(text) ? fromUint8Array(new TextEncoder().encode(text)) : text;
}

/** `undefined` if the bytes are not UTF-8. */
export function decodeUtf8(bytes: ByteString): string | undefined {
  try {
    return nonAsciiPattern.test(bytes) ? strictUtf8Decoder.decode(toUint8Array(bytes)) : bytes;
  } catch {
    return undefined;
  }
}

/** The text, if a text field shows all of it and returns it unchanged. Browsers rewrite carriage returns. */
export function toEditableText(bytes: ByteString): string | undefined {
  const text = decodeUtf8(bytes);
  return text !== undefined && toPrintableLines(text) === text ? text : undefined;
}

const byteToHex = (byte: string): string => byte.charCodeAt(0).toString(16).padStart(2, '0');
const escapeBytes = (bytes: ByteString): string => bytes.replace(/[^]/g, (byte) => `\\x${byteToHex(byte)}`);

/** Replaces hidden characters with `\xNN`, except line feeds and tabs. */
export function toPrintableLines(text: string): string {
  return text.replace(hiddenCharacterPattern, (one) =>
    one === '\n' || one === '\t' ? one : escapeBytes(encodeUtf8(one)),
  );
}

/** One line for any bytes, with `\xNN` for a hidden character or a byte that is not UTF-8. */
export function toPrintable(bytes: ByteString): string {
  const text = decodeUtf8(bytes) ?? bytes.replace(sequencePattern, (one) => decodeUtf8(one) ?? escapeBytes(one));
  return text.replace(hiddenCharacterPattern, (one) => escapeBytes(encodeUtf8(one)));
}

/** Removes the start of a character from the end of bytes that were cut short. */
export function dropCutCharacter(bytes: ByteString): ByteString {
  return bytes.replace(/(?:[\xc2-\xf4]|[\xe0-\xf4][\x80-\xbf]|[\xf0-\xf4][\x80-\xbf]{2})$/, '');
}

/** The form of a key that `parseKey` reads, as on the command line. */
export function formatKey(key: ByteString): string {
  return toPrintable(key.replaceAll('\\', '\\\\'));
}

/** Reads `\xNN` as a byte and `\\` as a backslash. Any other backslash is itself. */
export function parseKey(text: string): ByteString {
  return encodeUtf8(text).replace(/\\(?:\\|x([0-9a-fA-F]{2}))/g, (_, digits?: string) =>
    digits === undefined ? '\\' : String.fromCharCode(parseInt(digits, 16)),
  );
}

/** 16 bytes to a line. */
export function toHex(bytes: ByteString): string {
  return bytes.replace(/[^]/g, (byte, at: number) => byteToHex(byte) + (at % 16 === 15 ? '\n' : ' ')).trimEnd();
}

/** `undefined` unless the text is pairs of hex digits, with any white space between them. */
export function parseHex(text: string): ByteString | undefined {
  let isValid = true;
  const bytes = text.replace(/([0-9a-f]{2})|(\S)|\s+/gi, (_, digits?: string, other?: string) => {
    isValid &&= other === undefined;
    return digits === undefined ? '' : String.fromCharCode(parseInt(digits, 16));
  });
  return isValid ? bytes : undefined;
}

/** Offsets, hex digits and ASCII. */
export function hexDump(bytes: ByteString): string {
  return bytes.replace(/[^]{1,16}/g, (line, at: number) => {
    const offset = at.toString(16).padStart(6, '0');
    return `${offset}  ${toHex(line).padEnd(47)}  ${line.replace(/[^ -~]/g, '.')}\n`;
  });
}

export function percentEncode(bytes: ByteString): string {
  return bytes.replace(/[^\w.~/-]/g, (byte) => `%${byteToHex(byte).toUpperCase()}`);
}

export function percentDecode(text: string): ByteString {
  return encodeUtf8(text).replace(/%([0-9a-f]{2})/gi, (_, digits: string) => String.fromCharCode(parseInt(digits, 16)));
}

/** Reads the field `name` or `<name>Base64` of the API's JSON. */
export function readBytesField(json: object, name: string): ByteString | undefined {
  const { [name]: text, [`${name}Base64`]: base64 } = json as Record<string, unknown>;
  if (typeof base64 === 'string') return atob(base64);
  return typeof text === 'string' ? encodeUtf8(text) : undefined;
}

/** The field `name` or `<name>Base64` for the API's JSON. */
export function toBytesField(name: string, bytes: ByteString): Record<string, string> {
  const text = decodeUtf8(bytes);
  return text === undefined ? { [`${name}Base64`]: btoa(bytes) } : { [name]: text };
}
