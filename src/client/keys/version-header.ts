// The header that precedes a collection's values from schema version 2 on: a marker, and one byte with the version.

import { concatBytes, toByteString, toBytes } from '../../base/bytes.js';

/**
 * The prefix of stored values of version 2 and above. One version byte follows it. No JSON, protobuf or
 * multi-byte MessagePack value starts with these bytes. A text or raw value that does start with them gets
 * the marker even in version 1.
 */
export const versionMarker = '\0kv';

export function hasVersionMarker(body: string | Uint8Array): boolean {
  if (body.length <= versionMarker.length) return false;
  if (typeof body === 'string') return body.startsWith(versionMarker);
  // Fast path: few values start with a zero byte.
  return body[0] === 0 && toByteString(body.subarray(0, versionMarker.length)) === versionMarker;
}

export function withVersionMarker(body: string | Uint8Array, version: number): string | Uint8Array {
  const head = versionMarker + String.fromCharCode(version);
  return typeof body === 'string' ? head + body : concatBytes([toBytes(head), body]);
}
