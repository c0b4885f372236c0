// Keeps an import from leaving an index incomplete: it refuses to write an indexed collection's records, or marks the
// indexes as not built.

import { toByteString } from '../../base/bytes.js';
import { escapeControls } from '../../base/escapes.js';
import { isIndexValidityKey, listRecordPrefixes } from '../../base/index-registration.js';
import {
  describePrefixes,
  indexedPrefixesMethod,
  indexedRecordsError,
  type IndexedPrefixes,
} from '../../client/history/indexed-prefixes.js';
import type { CallOptions, KvorumClient } from '../../client/index.js';
import type { NumberedLine } from '../import/entry-lines.js';
import { printMessage } from '../terminal/output.js';

export class ImportIndexes {
  readonly #client: KvorumClient;
  readonly #options: CallOptions;
  readonly #mayInvalidate: boolean;
  /** The indexed collections that the batches so far belong to. */
  readonly #indexed: IndexedPrefixes = new Map();
  readonly #invalidated = new Set<string>();
  #hasSeenAllKeys = false;
  #hasSkippedValidKey = false;

  constructor(client: KvorumClient, mayInvalidate: boolean, { timeoutMs, signal }: CallOptions) {
    this.#client = client;
    this.#mayInvalidate = mayInvalidate;
    this.#options = { timeoutMs, signal };
  }

  /** Returns the lines that belong to an indexed collection. */
  async find(batch: readonly NumberedLine[]): Promise<NumberedLine[]> {
    if (!this.#hasSeenAllKeys) {
      const keys = batch.map(({ key }) => toByteString(key));
      for (const found of await this.#client[indexedPrefixesMethod](keys, this.#options)) this.#indexed.set(...found);
    }
    return batch.filter(({ key }) => this.#prefixesOf([key]).length > 0);
  }

  /** Call it after `find` has been given every line, so that a second pass needs no look-ups. */
  endSearch(): void {
    this.#hasSeenAllKeys = true;
  }

  /** The file may have been edited, and the cluster may have other records, so an imported index never counts as built. */
  withoutValidKeys(batch: readonly NumberedLine[]): NumberedLine[] {
    const kept = batch.filter(({ key }) => !isIndexValidityKey(toByteString(key)));
    this.#hasSkippedValidKey ||= kept.length < batch.length;
    return kept;
  }

  /** Returns the keys to delete together with a write of `keys`, or throws. `find` must have seen the keys. */
  allow(keys: readonly Uint8Array[]): string[] {
    const prefixes = this.#prefixesOf(keys);
    if (prefixes.length > 0 && !this.#mayInvalidate)
      throw indexedRecordsError('the import', prefixes, 'add --invalidate-indexes');
    for (const prefix of prefixes) this.#invalidated.add(prefix);
    return prefixes.flatMap((prefix) => this.#indexed.get(prefix) ?? []);
  }

  printAdvice(hasWritten: boolean): void {
    if (this.#invalidated.size > 0)
      printMessage(`call reindex() on ${escapeControls(describePrefixes([...this.#invalidated]))}`);
    else if (this.#hasSkippedValidKey && hasWritten) printMessage('call reindex() on the imported indexed collections');
  }

  #prefixesOf(keys: readonly Uint8Array[]): string[] {
    if (this.#indexed.size === 0) return [];
    const candidates = keys.flatMap((key) => listRecordPrefixes(Buffer.from(key).toString()));
    return [...new Set(candidates).intersection(this.#indexed)];
  }
}
