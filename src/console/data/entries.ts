// Reads keys, and builds the conditional writes that change them.

import { fromUint8Array, readBytesField, type ByteString } from '../text/bytes.js';
import type { ApiCall, Query } from '../text/curl.js';
import { ApiError, getJson, send } from './api.js';

export interface Entry {
  readonly key: ByteString;
  readonly value: ByteString;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** 0 if the key has no lease. */
  readonly leaseId: number;
}

export interface TreeChild {
  readonly key: ByteString;
  readonly isDirectory: boolean;
  readonly modRevision?: number;
  readonly leaseId?: number;
  readonly valueBytes?: number;
  readonly previewBase64?: string;
}

export function parseEntry(json: object): Entry {
  return { ...(json as Entry), key: readBytesField(json, 'key') ?? '', value: readBytesField(json, 'value') ?? '' };
}

/** `null` if the key does not exist. */
export async function readEntry(key: ByteString, signal: AbortSignal): Promise<Entry | null> {
  try {
    const response = await send({ path: '/v1/kv', query: { key } }, { signal });
    const numberOf = (name: string): number => Number(/\d+/.exec(response.headers.get(name) ?? '')?.[0] ?? 0);
    return {
      key,
      value: fromUint8Array(new Uint8Array(await response.arrayBuffer())),
      createRevision: numberOf('kvorum-create-revision'),
      modRevision: numberOf('etag'),
      version: numberOf('kvorum-version'),
      leaseId: numberOf('kvorum-lease'),
    };
  } catch (error) {
    if (error instanceof ApiError && error.status === 404) return null;
    throw error;
  }
}

/** Reads pages until a limit is reached. `lastKey` is set if the range has more. */
export async function readRange(
  query: Query,
  { keysMax, bytesMax }: { readonly keysMax: number; readonly bytesMax: number },
  signal?: AbortSignal,
): Promise<{ readonly entries: Entry[]; readonly lastKey?: ByteString | undefined }> {
  const entries: Entry[] = [];
  for (let bytes = 0, cursor: string | undefined; entries.length < keysMax && bytes < bytesMax;) {
    const pageQuery = { ...query, cursor, limit: 1_000 };
    const page = await getJson<{ entries: object[]; next: string | null }>('/v1/range', pageQuery, signal);
    for (const entry of page.entries.map(parseEntry)) {
      entries.push(entry);
      bytes += entry.key.length + entry.value.length;
    }
    if (page.next === null) return { entries };
    cursor = page.next;
  }
  return { entries, lastKey: entries.at(-1)?.key };
}

export async function readTreeChildren(
  query: Query,
  signal: AbortSignal,
): Promise<{ children: TreeChild[]; more: boolean }> {
  const { children, more } = await getJson<{ children: TreeChild[]; more: boolean }>('/v1/tree', query, signal);
  return { children: children.map((child) => ({ ...child, key: readBytesField(child, 'key') ?? '' })), more };
}

/** Writes the value only if the key is still as in `base`. The key keeps its TTL or lease. */
export function buildPutCall(key: ByteString, value: ByteString, base: Entry | null): ApiCall {
  const headers = base === null ? { 'If-None-Match': '*' } : { 'If-Match': `"${base.modRevision}"` };
  return {
    method: 'PUT',
    path: '/v1/kv',
    query: { key, keepLease: base?.leaseId ? 'true' : undefined },
    headers,
    body: value,
  };
}

export function buildDeleteCall({ key, modRevision }: Entry): ApiCall {
  return { method: 'DELETE', path: '/v1/kv', query: { key }, headers: { 'If-Match': `"${modRevision}"` } };
}
