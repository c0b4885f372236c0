// Builds the steps for a transaction's failure branch that read the current revision of each key, so that a
// conflict error can name the changed keys.

import type { ByteString } from '../../base/bytes.js';
import type { RangeStep, Revision } from '../../kv/commands.js';
import type { TransactionResponse } from '../../wire/clients/responses.js';

/** The most keys that a conflict error names. */
export const conflictErrorKeysMax = 32;

/** Returns one read step per key, in the order of `keys`. */
export function revisionReadSteps(keys: readonly ByteString[]): RangeStep[] {
  return keys.map((start) => {
    return { kind: 'range', start, end: `${start}\x00`, limit: 1, reverse: false, keysOnly: true };
  });
}

/** The revision that the step at this index read; 0 if the key does not exist. */
export function revisionReadByStep({ results }: TransactionResponse, at: number): Revision {
  return results[at]?.records[0]?.modRevision ?? 0;
}
