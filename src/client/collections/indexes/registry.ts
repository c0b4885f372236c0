// The registration of a collection's indexes, through which a writer that does not declare an index marks it as not built.

import { KvorumError } from '../../../base/errors.js';
import { prefixLengthMax, registrationKeysOf } from '../../../base/index-registration.js';
import type { Revision } from '../../../kv/commands.js';
import type { PrefixRights, Rights } from '../../access/prefix-rights.js';
import * as check from '../../arguments.js';
import type { Entry } from '../../entry.js';
import { findScopeControl } from '../../transactions/control.js';
import type { TransactionScope } from '../../transactions/types.js';

/** What a read of both keys has found. */
export interface Registration {
  /** The state keys of the indexes that may be built, or being built. */
  readonly stateKeys: readonly string[];
  /** A plain collection has written a record, so no index is built, whatever its state key says. */
  readonly isInvalidated: boolean;
  /** The revision that created the key which vouches for the indexes, if that exists. */
  readonly validRevision: Revision | undefined;
}

export class IndexRegistry {
  readonly listKey: string;
  readonly validKey: string;
  readonly #rights: PrefixRights;
  readonly #fits: boolean;

  constructor(recordPrefix: string, rights: PrefixRights) {
    ({ listKey: this.listKey, validKey: this.validKey } = registrationKeysOf(recordPrefix));
    this.#rights = rights;
    this.#fits = recordPrefix.length <= prefixLengthMax;
  }

  /** The client's rights to the registration. It is a promise only for the first calls of a client with credentials. */
  rights(): Rights | Promise<Rights> {
    return this.#fits ? this.#rights.of(this.listKey) : { canRead: false, canWrite: false };
  }

  forgetRights(): void {
    this.#rights.forget(this.listKey);
  }

  /** The keys to read for `decode`. There are none if the client lacks the rights for its purpose. */
  keysFor(purpose: 'query' | 'change', { canRead, canWrite }: Rights): string[] {
    return canRead && (canWrite || purpose === 'query') ? [this.listKey, this.validKey] : [];
  }

  decode([list, valid]: readonly (Entry | undefined)[]): Registration {
    const validRevision = valid?.createRevision;
    if (list === undefined) return { stateKeys: [], isInvalidated: false, validRevision };
    const stateKeys = list.text().split('\n');
    if (stateKeys.every((key) => key.endsWith('.state')))
      return { stateKeys, isInvalidated: valid === undefined, validRevision };
    const message = `${this.listKey} is not a list of indexes: it holds ${check.describeArgument(list.text())}; delete that key, and call reindex()`;
    throw new KvorumError('CONFIG', message);
  }

  /** Makes a transaction treat the registration like the state key of an index. */
  declareIn(scope: TransactionScope): void {
    for (const key of [this.listKey, this.validKey]) findScopeControl(scope)?.addIndex(key, key);
  }

  /** Returns `undefined` if the client may not change the registration. */
  async readIn(scope: TransactionScope): Promise<Registration | undefined> {
    const keys = this.keysFor('change', await this.rights());
    if (keys.length === 0) return undefined;
    return this.decode(await Promise.all(keys.map((key) => scope.get(key))));
  }

  /** Buffers the new list. `isValid` ends an invalidation, so the caller must have made every state key true. */
  write(scope: TransactionScope, before: Registration, stateKeys: readonly string[], isValid = false): void {
    const list = [...new Set(stateKeys)].sort();
    if (list.length === 0) {
      if (before.stateKeys.length > 0) for (const key of [this.listKey, this.validKey]) scope.delete(key);
      return;
    }
    if (list.join('\n') !== before.stateKeys.join('\n')) scope.put(this.listKey, list.join('\n'));
    if (before.stateKeys.length === 0 || (before.isInvalidated && isValid)) scope.put(this.validKey, '');
  }

  /** Those of the state keys that the client may delete, which marks their indexes as not built. */
  async filterWritable(stateKeys: readonly string[]): Promise<string[]> {
    const rights = await Promise.all(stateKeys.map(async (key) => this.#rights.of(key)));
    return stateKeys.filter((_key, at) => rights[at]?.canWrite === true);
  }
}
