// Shares the result of a read among the callers that one change has woken, such as long polls. Each caller
// runs its own query first, so it gets only what it may read.

import { sharedEncodingBytesMin, LruValueCache } from '../base/sharing.js';
import type { KeyRecord } from '../kv/commands.js';
import type { Backend } from './backend.js';

/** The keys and values that are remembered for one node and one kind of result. */
const cacheBytesMax = 8 * 1_048_576;
/** About what a record takes in a response, apart from its key and value. */
const recordOverheadBytes = 100;

export class RecordResultCache<Result> {
  private readonly cachesByBackend = new WeakMap<Backend, LruValueCache<Result>>();

  /** The result for exactly these records. `create` must depend on nothing else. */
  getOrCreate(backend: Backend, records: readonly (KeyRecord & { sub?: number })[], create: () => Result): Result {
    const bytes = records.reduce((sum, { key, value }) => sum + key.length + value.length + recordOverheadBytes, 0);
    if (bytes < sharedEncodingBytesMin) return create();
    const values = this.cachesByBackend.get(backend) ?? new LruValueCache<Result>(cacheBytesMax);
    this.cachesByBackend.set(backend, values);
    const name = records.map(({ key, modRevision, sub }) => `${modRevision} ${sub} ${key.length} ${key}`).join('');
    return values.getOrCreate(name, bytes, create);
  }
}
