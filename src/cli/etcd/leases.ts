// Looks up the leases of etcd's keys, once each, to decide which keys an import copies and when they expire.

import { isCopiedEtcdLease } from '../../mirror/mirrored-keys.js';
import type { EtcdSource } from './source.js';

/** It holds one entry for each lease of etcd that it has seen. */
export class EtcdLeases {
  readonly #source: Pick<EtcdSource, 'leaseTimeToLive'>;
  readonly #deadlines = new Map<bigint, number | undefined>();

  constructor(source: Pick<EtcdSource, 'leaseTimeToLive'>) {
    this.#source = source;
  }

  /** When the lease ends, in Unix milliseconds; `undefined` if it has ended, or belongs to a running client. */
  async deadlineOf(id: bigint): Promise<number | undefined> {
    if (!this.#deadlines.has(id)) {
      const { TTL, grantedTTL } = await this.#source.leaseTimeToLive(id);
      const isCopied = TTL >= 0 && isCopiedEtcdLease(grantedTTL * 1_000);
      // etcd rounds the time left down to seconds.
      this.#deadlines.set(id, isCopied ? Date.now() + (TTL + 1) * 1_000 : undefined);
    }
    return this.#deadlines.get(id);
  }
}
