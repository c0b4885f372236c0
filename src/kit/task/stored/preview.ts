// Shows a stored value as text, without its schema and within a size limit.

import { decodeMsgpack } from '../../../client/internal.js';
import { msgpackTag, splitVersion } from '../../common/values.js';
import type { ValuePreview } from '../types.js';

const decoder = new TextDecoder('utf-8', { fatal: true });

export function previewValue(stored: Uint8Array, charactersMax: number): ValuePreview {
  const { version, body } = splitVersion(stored);
  const [format, whole] = renderAsText(body);
  // A slice would keep the whole string in memory, and could end in half a character.
  const text = Buffer.from(whole.slice(0, charactersMax).replace(/\p{Surrogate}$/u, '')).toString();
  return { format, text, isTruncated: whole.length > charactersMax, bytes: stored.length, version };
}

/** The codec is not stored, so the format is the first that fits. */
function renderAsText(body: Uint8Array): [ValuePreview['format'], string] {
  const text = tryConvert(() => decoder.decode(body));
  if (text !== undefined && tryConvert(() => JSON.parse(text) as unknown) !== undefined) return ['json', text];
  if (text !== undefined && !/[^\P{Cc}\t\n\r]/u.test(text)) return ['text', text];
  const packed = body[0] === msgpackTag && body.length > 1 ? body.subarray(1) : body;
  const json = tryConvert(() => JSON.stringify(decodeMsgpack(packed), toJson));
  return json === undefined ? ['base64', Buffer.from(body).toString('base64')] : ['msgpack', json];
}

function toJson(this: Record<string, unknown>, name: string, value: unknown): unknown {
  const original = this[name];
  if (original instanceof Uint8Array) return Buffer.from(original).toString('base64');
  if (value instanceof Map || value instanceof Set) return [...value];
  return typeof value === 'bigint' ? String(value) : value;
}

function tryConvert<T>(convert: () => T): T | undefined {
  try {
    return convert();
  } catch {
    return undefined;
  }
}
