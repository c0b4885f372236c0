// Names the keys at which the indexes of a collection are registered, so that a writer that knows only the prefix of the
// records can find them. This is a stored format, which docs/reference/indexes.md specifies.

export interface RegistrationKeys {
  /** Lists the state keys of the indexes. It is also a prefix of `validKey`. */
  readonly listKey: string;
  /** Exists until a record is written without the indexes. */
  readonly validKey: string;
}

/**
 * The keys for `users/` lie under `users-by/`. That is outside the records, which earlier releases would read as invalid
 * records, and inside the usual index prefix, to which an indexed writer has rights.
 */
export function registrationKeysOf(recordPrefix: string): RegistrationKeys {
  const listKey = `${recordPrefix.replace(/.$/su, (separator) => `${separator === '-' ? '_' : '-'}by${separator}`)}.indexes`;
  return { listKey, validKey: `${listKey}.valid` };
}

/** The indexes of a longer prefix are not registered, so the keys fit, and a search for them is short. */
export const prefixLengthMax = 512;

const registrationKeyPattern = /[-_]by.\.indexes(?:\.valid)?$/su;

export function isRegistrationKey(key: string): boolean {
  return (key.endsWith('.indexes') || key.endsWith('.indexes.valid')) && registrationKeyPattern.test(key);
}

/** Whether the key vouches for the indexes of a collection. Only the indexed collection may create it. */
export function isIndexValidityKey(key: string): boolean {
  return key.endsWith('.valid') && isRegistrationKey(key);
}

/** Whether a key with this value shows if an index is built. An old version of it could call an incomplete index built. */
export function isIndexStatus(key: string, value: () => string): boolean {
  return isRegistrationKey(key) || (key.endsWith('.state') && /^(?:building|ready|unique|drop) ./s.test(value()));
}

/** Reads the value of a `listKey`. */
export function listStateKeys(list: string): string[] {
  return list.split('\n').filter((key) => key.endsWith('.state'));
}

/** The prefixes of all collections that could hold the key. A prefix ends in a separator, and an id is not empty. */
export function listRecordPrefixes(key: string): string[] {
  const ends = Array.from(key.matchAll(/[^\p{L}\p{N}](?!$)/gu), (match) => match.index + match[0].length);
  return ends.filter((end) => end <= prefixLengthMax).map((end) => key.slice(0, end));
}
