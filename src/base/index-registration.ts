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

const registrationKeyPattern = /[-_]by.\.indexes(?:\.valid)?$/su;

export function isRegistrationKey(key: string): boolean {
  return (key.endsWith('.indexes') || key.endsWith('.indexes.valid')) && registrationKeyPattern.test(key);
}
