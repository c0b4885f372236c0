// Makes the puts of a plain collection mark its indexes as not built, by deleting the key that vouches for them. The
// deletion needs no read and no retry, so the puts keep their order, and it changes nothing if there is no index.

import type { ByteString } from '../../../base/bytes.js';
import * as check from '../../arguments.js';
import { companionDelete, type CompanionDelete } from '../../calls/companion-delete.js';
import { findScopeControl } from '../../transactions/control.js';
import type { TransactionScope } from '../../transactions/types.js';
import type { IndexRegistry } from './registry.js';

export class IndexInvalidator {
  readonly #registry: IndexRegistry;
  readonly #onRefused = (): void => this.#registry.forgetRights();
  #validKey: ByteString | undefined;

  constructor(registry: IndexRegistry) {
    this.#registry = registry;
  }

  /** Returns the options with which a put or an update invalidates the indexes. */
  extend<Options extends object>(options: Options): Options {
    const isAllowed = this.#mayInvalidate();
    if (isAllowed === false) return options;
    this.#validKey ??= check.checkKey(this.#registry.validKey);
    const companion: CompanionDelete = { key: this.#validKey, isAllowed, onRefused: this.#onRefused };
    return { ...options, [companionDelete]: companion };
  }

  invalidateIn(scope: TransactionScope): void {
    const isAllowed = this.#mayInvalidate();
    if (isAllowed === true) scope.delete(this.#registry.validKey);
    else if (isAllowed !== false) findScopeControl(scope)?.deleteIf(this.#registry.validKey, isAllowed);
  }

  #mayInvalidate(): boolean | Promise<boolean> {
    const rights = this.#registry.rights();
    if (!(rights instanceof Promise)) return rights.canWrite;
    const isAllowed = rights.then(({ canWrite }) => canWrite);
    // A call that writes nothing never awaits it.
    isAllowed.catch(() => undefined);
    return isAllowed;
  }
}
