// Joins the single-key reads that a page of tasks makes at the same time into one request.

import { KvorumError } from '../../../base/errors.js';
import type { Entry, Kvorum } from '../../../client/index.js';
import type { TaskReader } from '../stored/locate.js';

export type BatchSource = TaskReader & Pick<Kvorum, 'getMany'>;

/** After these errors, each key may still be readable on its own, or must fail on its own. */
const splittingCodes: readonly string[] = ['TOO_LARGE', 'DENIED', 'UNSUPPORTED'];

export function createBatchedReader(kv: BatchSource): TaskReader {
  let batch: { keys: Parameters<Kvorum['get']>[0][]; entries: Promise<(Entry | undefined)[] | undefined> } | undefined;
  const send = async (): Promise<(Entry | undefined)[] | undefined> => {
    const keys = batch?.keys ?? [];
    batch = undefined;
    if (keys.length === 1) return undefined;
    return kv.getMany(keys).catch((error: unknown) => {
      if (KvorumError.is(error) && splittingCodes.includes(error.code)) return undefined;
      throw error;
    });
  };
  return {
    range: (options) => kv.range(options),
    getWithRevision: (key, options) => kv.getWithRevision(key, options),
    async get(key, options) {
      if (options !== undefined) return kv.get(key, options);
      batch ??= { keys: [], entries: Promise.resolve().then(send) };
      const index = batch.keys.push(key) - 1;
      const entries = await batch.entries;
      return entries === undefined ? kv.get(key) : entries[index];
    },
  };
}
