// Finds the collections with a built index to which keys belong. `undo`, `import` and `revert` write records without
// their entries, so they refuse to write such keys unless they may mark the indexes as not built.

import type { ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import { listRecordPrefixes, listStateKeys, registrationKeysOf } from '../../base/index-registration.js';

/** The symbol that names the client's method for this search, which is not part of the public API. */
export const indexedPrefixesMethod = Symbol('indexedPrefixes');

export interface RegistrationReader {
  /** Whether the client may read and write every key with this prefix. */
  mayUse(prefix: string): boolean | Promise<boolean>;
  read(keys: readonly string[]): Promise<(string | undefined)[]>;
}

/** By the prefix of a collection, the keys whose deletion marks its indexes as not built. */
export type IndexedPrefixes = Map<string, string[]>;

/** So many keys of the largest size fit into one request. */
const lookupKeysMax = 500;
const namedPrefixesMax = 5;

export async function findIndexedPrefixes(
  reader: RegistrationReader,
  keys: Iterable<ByteString>,
): Promise<IndexedPrefixes> {
  const isUsableByPrefix = new Map<string, boolean>();
  const mayUse = async (prefix: string): Promise<boolean> => {
    if (!isUsableByPrefix.has(prefix)) isUsableByPrefix.set(prefix, await reader.mayUse(prefix));
    return isUsableByPrefix.get(prefix) === true;
  };
  const validKeyByPrefix = new Map<string, string>();
  for (const key of keys) {
    // The rights to a prefix cover the registrations of all longer ones, which saves asking for each.
    let isCovered = false;
    for (const prefix of listRecordPrefixes(Buffer.from(key, 'latin1').toString())) {
      const { listKey, validKey } = registrationKeysOf(prefix);
      if (isCovered || (await mayUse(listKey))) validKeyByPrefix.set(prefix, validKey);
      isCovered ||= await mayUse(prefix);
    }
  }
  const candidates = [...validKeyByPrefix];
  const lookups: Promise<(string | undefined)[]>[] = [];
  for (let at = 0; at < candidates.length; at += lookupKeysMax)
    lookups.push(reader.read(candidates.slice(at, at + lookupKeysMax).map(([, validKey]) => validKey)));
  const values = (await Promise.all(lookups)).flat();
  const indexed: IndexedPrefixes = new Map();
  for (const [prefix, validKey] of candidates.filter((_candidate, at) => values[at] !== undefined)) {
    // The state keys also reach the readers that do not see the registration.
    const [list] = await reader.read([registrationKeysOf(prefix).listKey]);
    const marks = [validKey];
    for (const key of listStateKeys(list ?? '')) if (await mayUse(key)) marks.push(key);
    indexed.set(prefix, marks);
  }
  return indexed;
}

export function describePrefixes(prefixes: readonly string[]): string {
  const more = prefixes.length - namedPrefixesMax;
  return `${prefixes.slice(0, namedPrefixesMax).join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
}

/** `remedy` names the option that allows the write. */
export function indexedRecordsError(operation: string, prefixes: readonly string[], remedy: string): KvorumError {
  return new KvorumError(
    'INVALID_ARGUMENT',
    `${operation} would write records of ${describePrefixes(prefixes)}, whose indexes it cannot maintain; ${remedy} to mark those as not built, so that their queries fail until you call reindex()`,
    { details: { reason: 'indexed', prefixes } },
  );
}
