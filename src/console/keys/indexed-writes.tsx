// The console writes records without their index entries. If a collection has a built index, the review says so, and the
// write also marks the indexes as not built.

import { listRecordPrefixes, listStateKeys, registrationKeysOf } from '../../base/index-registration.js';
import { fetchJson, getJson } from '../data/api.js';
import { buildPutCall, readEntry, type Entry } from '../data/entries.js';
import { currentUser, isRoot } from '../data/session.js';
import { decodeUtf8, encodeUtf8, toBytesField, toPrintable, type ByteString } from '../text/bytes.js';
import { buildJsonCall, type ApiCall } from '../text/curl.js';
import { confirmAction, reportFailure, type Action } from '../ui/action.js';
import { Notice } from '../ui/parts.js';

export interface ConditionalWrites {
  readonly compare: readonly object[];
  readonly success: readonly object[];
}

const lookupKeysMax = 250;

/** Reviews the put of one key, which keeps its TTL or lease, if the key is still as in `base`. */
export function confirmPut(action: Omit<Action, 'call'>, key: ByteString, value: ByteString, base: Entry | null): void {
  const compare = [{ ...toBytesField('key', key), modRevision: base?.modRevision ?? 0 }];
  const put = { ...toBytesField('put', key), ...toBytesField('value', value) };
  const success = [{ ...put, keepLease: base?.leaseId ? true : undefined }];
  confirmWrites(action, [key], { compare, success }, buildPutCall(key, value, base));
}

/** `keys` are those that get a value. `plainCall` is sent if none of them has an index. */
export function confirmWrites(
  action: Omit<Action, 'call'>,
  keys: readonly ByteString[],
  { compare, success }: ConditionalWrites,
  plainCall: ApiCall = buildJsonCall('POST', '/v1/txn', { compare, success }),
): void {
  const review = async (prefixes: readonly string[]): Promise<void> => {
    if (prefixes.length === 0) return confirmAction({ ...action, call: plainCall });
    const marks = (await Promise.all(prefixes.map(listMarks))).flat().map((key) => ({ delete: key }));
    confirmAction({
      ...action,
      details: (
        <>
          {action.details}
          <Notice tone="bad">
            The console cannot maintain the indexes of <code>{toPrintable(encodeUtf8(prefixes.join(', ')))}</code>, so
            this marks them as not built. Their queries fail until the service calls <code>reindex()</code>.
          </Notice>
        </>
      ),
      call: buildJsonCall('POST', '/v1/txn', { compare, success: [...success, ...marks] }),
      confirmLabel: `${action.confirmLabel} and invalidate indexes`,
      isDangerous: true,
    });
  };
  reportFailure('Cannot check for indexes', findIndexedPrefixes(keys).then(review));
}

async function findIndexedPrefixes(keys: readonly ByteString[]): Promise<string[]> {
  const candidates: string[] = [];
  const all = new Set(keys.flatMap((key) => listRecordPrefixes(decodeUtf8(key) ?? '')));
  const writable: string[] = [];
  for (const prefix of all) {
    // The rights to a prefix cover the registrations of all longer ones.
    const isCovered = writable.some((other) => prefix.startsWith(other));
    if (isCovered || (await mayUse(registrationKeysOf(prefix).listKey))) candidates.push(prefix);
    if (!isCovered && (await mayUse(prefix))) writable.push(prefix);
  }
  const found: string[] = [];
  while (candidates.length > 0) {
    const some = candidates.splice(0, lookupKeysMax);
    const success = some.map((prefix) => ({ get: registrationKeysOf(prefix).validKey }));
    const { results } = await fetchJson<{ results: { entry?: object | null }[] }>(
      buildJsonCall('POST', '/v1/txn', { success }),
    );
    found.push(...some.filter((_prefix, at) => results[at]?.entry));
  }
  return found;
}

/** The keys whose deletion marks a collection's indexes as not built. */
async function listMarks(prefix: string): Promise<string[]> {
  const { listKey, validKey } = registrationKeysOf(prefix);
  const list = await readEntry(encodeUtf8(listKey), new AbortController().signal);
  const marks = [validKey];
  for (const key of listStateKeys(decodeUtf8(list?.value ?? '') ?? '')) if (await mayUse(key)) marks.push(key);
  return marks;
}

/** It asks, because a refused read would be audited. */
async function mayUse(prefix: string): Promise<boolean> {
  if (isRoot(currentUser.peek())) return true;
  const answers = await Promise.all(
    ['read', 'write'].map((right) =>
      getJson<{ isAllowed: boolean }>('/v1/access/explain', { right, prefix: encodeUtf8(prefix) }),
    ),
  );
  return answers.every(({ isAllowed }) => isAllowed);
}
