// Makes the puts of a plain collection mark its indexes as not built, by deleting the key that vouches for them. The
// deletion needs no read and no retry, so the puts keep their order, and it changes nothing if there is no index.

import { KvorumError } from '../../../base/errors.js';
import type { Rights } from '../../access/prefix-rights.js';
import type { Kvorum } from '../../api.js';
import * as check from '../../arguments.js';
import { companionDelete, type CompanionDelete } from '../../calls/companion-delete.js';
import { findScopeControl } from '../../transactions/control.js';
import type { TransactionScope } from '../../transactions/types.js';
import type { IndexRegistry } from './registry.js';

export class IndexInvalidator {
  readonly #client: Kvorum;
  readonly #registry: IndexRegistry;
  #companion: CompanionDelete | undefined;

  constructor(client: Kvorum, registry: IndexRegistry) {
    this.#client = client;
    this.#registry = registry;
  }

  /** Calls `write` at once, with options that make its put invalidate the indexes. */
  write<Options extends object, T>(
    options: Options,
    write: (options: Options) => Promise<T>,
    mayHaveWritten: (result: T) => boolean,
  ): Promise<T> {
    const rights = this.#registry.rights();
    if (rights instanceof Promise) {
      rights.catch(() => undefined);
      return this.#invalidateAfter(write(options), rights, mayHaveWritten);
    }
    if (!rights.canWrite) return write(options);
    this.#companion ??= {
      key: check.checkKey(this.#registry.validKey),
      onRefused: () => this.#registry.forgetRights(),
    };
    return write({ ...options, [companionDelete]: this.#companion });
  }

  invalidateIn(scope: TransactionScope): void {
    const { validKey } = this.#registry;
    const rights = this.#registry.rights();
    if (rights instanceof Promise) {
      const isAllowed = rights.then(({ canWrite }) => canWrite);
      isAllowed.catch(() => undefined);
      findScopeControl(scope)?.deleteIf(validKey, isAllowed);
    } else if (rights.canWrite) scope.delete(validKey);
  }

  /** Waiting for the rights first would let later calls overtake the put, so the deletion follows it. */
  async #invalidateAfter<T>(
    write: Promise<T>,
    rights: Promise<Rights>,
    mayHaveWritten: (result: T) => boolean,
  ): Promise<T> {
    const invalidate = async (): Promise<void> => {
      if ((await rights).canWrite) await this.#client.delete(this.#registry.validKey, { guard: null });
    };
    const result = await write.catch(async (error: unknown) => {
      if (KvorumError.is(error) && error.outcome !== 'none') await invalidate().catch(() => undefined);
      throw error;
    });
    try {
      if (mayHaveWritten(result)) await invalidate();
    } catch (cause) {
      if (!KvorumError.is(cause)) throw cause;
      const message = `the record was written, but indexes of its collection may not be marked as incomplete; write it again: ${cause.message}`;
      throw new KvorumError(cause.code, message, { outcome: 'unknown', cause });
    }
    return result;
  }
}
