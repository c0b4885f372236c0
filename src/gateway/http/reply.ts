// Builds successful responses, and the JSON form of records. Bytes that are not UTF-8 are sent as base64, in a
// field whose name ends in `Base64`.

import { isUtf8 } from 'node:buffer';
import { asBuffer, fromByteString, type ByteString } from '../../base/bytes.js';
import type { ApiContent, ApiResponse } from '../../base/http.js';
import type { KeyRecord, Revision } from '../../kv/commands.js';
import { toJsonText, writeJson } from './json-writer.js';

export interface Reply extends ApiResponse {
  readonly headers: Record<string, string>;
}

export type Json = Record<string, unknown>;

export const revisionHeader = 'kvorum-revision';

/** Without `revision`, the response gets the latest revision that this node has applied. */
export function jsonReply(body: unknown, revision?: Revision, status = 200): Reply {
  return encodedJsonReply(`${JSON.stringify(body)}\n`, revision, status);
}

/** Like `jsonReply`, for a body that may hold many records or large values. */
export function recordsReply(body: Json, revision: Revision): Reply {
  const encoded = writeJson((output) => {
    output.json(body);
    output.text('\n');
  });
  return encodedJsonReply(encoded, revision, 200);
}

function encodedJsonReply(body: ApiContent, revision: Revision | undefined, status: number): Reply {
  const headers: Record<string, string> = {
    'content-type': 'application/json',
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
  };
  if (revision !== undefined) headers[revisionHeader] = String(revision);
  return { status, headers, body };
}

const nonAsciiPattern = /[\x80-\xff]/;

/** The text of which these are the UTF-8 bytes, or `undefined` if they are not UTF-8. */
export function decodeUtf8(bytes: ByteString): string | undefined {
  if (!nonAsciiPattern.test(bytes)) return bytes;
  const buffer = asBuffer(fromByteString(bytes));
  return isUtf8(buffer) ? buffer.toString() : undefined;
}

export function keyToJson(key: ByteString, json: Json = {}): Json {
  const text = decodeUtf8(key);
  if (text === undefined) json['keyBase64'] = asBuffer(fromByteString(key)).toString('base64');
  else json['key'] = text;
  return json;
}

export function recordToJson(record: KeyRecord, keysOnly = false, json: Json = {}): Json {
  keyToJson(record.key, json);
  if (record.version === 0) json['value'] = null;
  else if (!keysOnly) {
    const value = asBuffer(record.value);
    if (isUtf8(value)) json['value'] = toJsonText(value, 'utf8');
    else json['valueBase64'] = toJsonText(value, 'base64');
  }
  json['createRevision'] = record.createRevision;
  json['modRevision'] = record.version === 0 ? 0 : record.modRevision;
  json['version'] = record.version;
  json['leaseId'] = record.leaseId;
  return json;
}

/** A put or, if the record's version is 0, a delete. */
export function eventToJson(record: KeyRecord, keysOnly = false): Json {
  const kind = record.version === 0 ? 'delete' : 'put';
  return recordToJson(record, keysOnly, { kind, revision: record.modRevision });
}
