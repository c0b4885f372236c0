// Knows which keys of an attempt only maintain indexes, so that they change neither how the transaction is retried nor
// how much of the quota's reserve it may use. `kv/quota-rules.ts` states how the shape of a commit achieves the latter.

import type { ByteString } from '../../base/bytes.js';
import type { Compare, Revision, TransactionStep } from '../../kv/commands.js';
import {
  entryDataBytes,
  indexMarker,
  isFence,
  smallLeasedWriteBytesMax,
  toUnfencedCompares,
} from '../../kv/quota-rules.js';
import type { WriteBuffer } from './write-buffer.js';

export interface CommitDescription {
  readonly compare: readonly Compare[];
  readonly buffer: WriteBuffer;
  /** The steps that the kit adds to the buffered writes. */
  readonly extraSteps: readonly TransactionStep[];
  /** 0 for a key that did not exist. */
  readonly readRevisionByKey: ReadonlyMap<ByteString, Revision>;
  /** The size of the value of each existing key that was read. */
  readonly valueBytesByKey: ReadonlyMap<ByteString, number>;
  readonly hasGuard: boolean;
}

export class IndexUpkeep {
  readonly #entryPrefixByStateKey = new Map<ByteString, ByteString>();
  readonly #emptyPrefixes = new Set<ByteString>();

  addIndex(stateKey: ByteString, entryPrefix: ByteString): void {
    this.#entryPrefixByStateKey.set(stateKey, entryPrefix);
  }

  addEmptyPrefix(prefix: ByteString): void {
    this.#emptyPrefixes.add(prefix);
  }

  /** Whether all writers of a collection read this key, which changes too rarely for their retries to conflict again. */
  isSharedByAllWriters(key: ByteString): boolean {
    return this.#entryPrefixByStateKey.has(key) || this.#emptyPrefixes.has(key);
  }

  /**
   * Returns equivalent compares, with which the commit gets no more of the reserve than it would without indexes.
   * Returns `undefined` if the caller's own writes are entitled to the reserve, which their entries then need too.
   */
  comparesWithoutReserve(commit: CommitDescription): Compare[] | undefined {
    const [stateKey] = this.#entryPrefixByStateKey.keys();
    if (stateKey === undefined || this.#mayUseReserve(commit)) return undefined;
    const compares = commit.hasGuard ? commit.compare : commit.compare.flatMap((one) => this.#withoutFence(one));
    // Only the leader knows whether such a deletion frees space, and the marker would hide it.
    if (this.#mayDeleteOwnKey(commit)) return [...compares];
    return [...compares, { ...indexMarker, of: stateKey }];
  }

  #mayDeleteOwnKey({ buffer, readRevisionByKey }: CommitDescription): boolean {
    for (const [key, { kind }] of buffer.writes)
      if (kind === 'delete' && !this.#isIndexKey(key) && readRevisionByKey.get(key) !== 0) return true;
    return false;
  }

  #mayUseReserve({ buffer, extraSteps, valueBytesByKey }: CommitDescription): boolean {
    if (extraSteps.some(mayDelete)) return true;
    let growthBytes = 0;
    let areAllLeased = buffer.stampedPuts.length === 0;
    for (const { prefix, value } of buffer.stampedPuts) growthBytes += entryDataBytes(prefix, value.length);
    for (const [key, write] of buffer.writes) {
      if (this.#isIndexKey(key) || write.kind === 'delete') continue;
      const valueBytes = write.kind === 'put' ? write.value.length : 0;
      const storedBytes = valueBytesByKey.get(key);
      growthBytes += storedBytes === undefined ? entryDataBytes(key, valueBytes) : valueBytes - storedBytes;
      areAllLeased &&= write.expiry !== undefined && 'leaseId' in write.expiry;
    }
    return growthBytes <= 0 || (areAllLeased && growthBytes <= smallLeasedWriteBytesMax);
  }

  #withoutFence(compare: Compare): Compare[] {
    const isOnIndex = isFence(compare) && typeof compare.of === 'string' && this.#isIndexKey(compare.of);
    return isOnIndex ? toUnfencedCompares(compare) : [compare];
  }

  #isIndexKey(key: ByteString): boolean {
    for (const [stateKey, entryPrefix] of this.#entryPrefixByStateKey)
      if (key === stateKey || key.startsWith(entryPrefix)) return true;
    return false;
  }
}

function mayDelete(step: TransactionStep): boolean {
  if (step.kind === 'transaction') return step.success.some(mayDelete) || step.failure.some(mayDelete);
  return step.kind === 'delete' || step.kind === 'deleteRange';
}
