// The cursor of a paged `GET /v1/range`: the revision of the first page and the last key returned. It grants
// nothing, since each page is selected and authorized by its own request, so it needs no signature.

import type { ByteString } from '../../base/bytes.js';
import { formatKey } from '../../client/internal.js';
import { kvLimits, type Revision } from '../../kv/commands.js';
import { invalidArgumentError } from './problem.js';

export interface Cursor {
  readonly revision: Revision;
  readonly key: ByteString;
}

/** The cursor includes the key's length, so that truncation is detected. */
export function encodeCursor({ revision, key }: Cursor): string {
  return Buffer.from(`${revision}:${key.length}:${key}`, 'latin1').toString('base64url');
}

export function decodeCursor(text: string): Cursor {
  const decoded = Buffer.from(text, 'base64url').toString('latin1');
  const [, digits, key = ''] = /^([1-9]\d{0,15}):\d+:(.+)$/s.exec(decoded) ?? [];
  const cursor = { revision: Number(digits), key };
  const isValid = Number.isSafeInteger(cursor.revision) && key.length <= kvLimits.keyBytesMax;
  if (isValid && encodeCursor(cursor) === text) return cursor;
  throw invalidArgumentError(`cursor must be the "next" of the previous page, not "${formatKey(text)}"`);
}
