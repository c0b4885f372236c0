// Prints grants as text and as JSON, and compares them.

import type { AccessGrant, AccessRoleDefinition, AccessTable } from '../../../client/index.js';
import type { BytesLike } from '../../../client/options.js';
import { tryDecodeUtf8, escapeKey, escapeControls } from '../../../base/escapes.js';

export const rangeFieldNames = ['key', 'prefix', 'start', 'end'] as const;

/** A bound that is not printable text is in a field such as `prefixBase64`. Rights that are off are omitted. */
export function grantToJson(grant: AccessGrant): Record<string, string | boolean> {
  const json: Record<string, string | boolean> = {};
  for (const name of rangeFieldNames) {
    const bound = grant[name];
    if (bound === undefined) continue;
    const bytes = boundToBytes(bound);
    const text = tryDecodeUtf8(bytes);
    if (text !== undefined && escapeControls(text) === text) json[name] = text;
    else json[`${name}Base64`] = bytes.toString('base64');
  }
  return { ...json, ...(grant.read ? { read: true } : {}), ...(grant.write ? { write: true } : {}) };
}

function boundToBytes(bound: BytesLike): Buffer {
  return typeof bound === 'string' ? Buffer.from(bound) : Buffer.from(bound as Uint8Array);
}

/** Such as `read-write prefix orders/`. */
export function describeGrant(grant: AccessGrant): string {
  const right = grant.read && grant.write ? 'read-write' : grant.read ? 'read' : 'write';
  if (grant.prefix === '') return `${right} all keys`;
  const bounds = rangeFieldNames.flatMap((name) => {
    const bound = grant[name];
    return bound === undefined ? [] : [`${name} ${escapeKey(boundToBytes(bound)) || '""'}`];
  });
  return [right, ...bounds].join(' ');
}

/** Whether the prefixes among `others` give each right of `grant` to all of its keys. */
export function isCovered(grant: AccessGrant, others: readonly AccessGrant[]): boolean {
  // Only the empty prefix covers a range without an end.
  const bounds = grant.start === undefined ? [grant.key ?? grant.prefix ?? ''] : [grant.start, grant.end ?? ''];
  const covering = others.filter(({ prefix }) => {
    if (prefix === undefined) return false;
    const start = boundToBytes(prefix);
    return bounds.every((bound) => boundToBytes(bound).subarray(0, start.length).equals(start));
  });
  return (['read', 'write'] as const).every((right) => !grant[right] || covering.some((other) => other[right]));
}

/** The prefixes of the roles' grants, except for the grants that the table already has. */
export function listNewPrefixes(table: AccessTable, roles: readonly AccessRoleDefinition[]): Uint8Array[] {
  const existing = new Map(table.roles.map(({ name, grants }) => [name, new Set(grants.map(describeGrant))]));
  return roles.flatMap(({ name, grants = [] }) =>
    grants.flatMap((grant) =>
      grant.prefix === undefined || existing.get(name)?.has(describeGrant(grant)) ? [] : [boundToBytes(grant.prefix)],
    ),
  );
}
