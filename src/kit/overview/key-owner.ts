// Recognizes the log, task queue or service to which a key belongs. Unlike the search in `discovery.ts`, it reads only
// near that key, and it also finds what existed at earlier revisions.

import { KvorumError, type Entry, type Kvorum } from '../../client/index.js';
import { tryParseRecord } from '../common/json-record.js';
import { LogKeys } from '../log/layout.js';
import { parseInstance } from '../service/layout.js';
import { indexNames, type KitResource } from './discovery.js';
import { namesByKind } from './key-classifier.js';

/** A name that follows a separator, and is either a directory or the end of the key. */
const childPattern = /(?<=[^\p{L}\p{N}])[a-z]+(?:\/|$)/gu;
const cachedPrefixesMax = 1_000;

export class KeyOwners {
  readonly #kv: Kvorum;
  readonly #revisions: readonly number[];
  readonly #checks = new Map<string, Promise<boolean>>();

  /** A log or queue is recognized if it existed at any of the `revisions`. */
  constructor(kv: Kvorum, revisions: readonly number[]) {
    this.#kv = kv;
    this.#revisions = [...new Set(revisions)];
  }

  async find(entry: Pick<Entry, 'keyText' | 'value' | 'leaseId'>): Promise<KitResource | undefined> {
    const instance = parseInstance(entry);
    if (instance !== undefined) return { kind: 'service', prefix: instance.service };
    for (const { 0: name, index } of entry.keyText.matchAll(childPattern)) {
      for (const kind of ['log', 'queue'] as const) {
        const candidate = { kind, prefix: entry.keyText.slice(0, index) };
        if (namesByKind[kind].includes(name) && (await this.#exists(candidate))) return candidate;
      }
    }
    return undefined;
  }

  #exists(candidate: KitResource): Promise<boolean> {
    const id = `${candidate.kind} ${candidate.prefix}`;
    if (this.#checks.size >= cachedPrefixesMax) this.#checks.clear();
    const check = this.#checks.get(id) ?? this.#check(candidate);
    this.#checks.set(id, check);
    return check;
  }

  async #check({ kind, prefix }: KitResource): Promise<boolean> {
    try {
      for (const revision of this.#revisions)
        if (await (kind === 'log' ? this.#isLog(prefix, revision) : this.#isQueue(prefix, revision))) return true;
    } catch (error) {
      // The candidate may begin above the keys that the user may read, or be too long for the kit.
      if (!KvorumError.is(error, 'DENIED') && !KvorumError.is(error, 'TOO_LARGE')) throw error;
    }
    return false;
  }

  async #isLog(prefix: string, revision: number): Promise<boolean> {
    const settings = await this.#kv.get(new LogKeys(prefix).settingsKey, { revision });
    return settings !== undefined && tryParseRecord(settings.value, { floor: 'string' }) !== undefined;
  }

  async #isQueue(prefix: string, revision: number): Promise<boolean> {
    const has = async (name: string): Promise<boolean> =>
      (await this.#kv.range({ prefix: prefix + name, revision, limit: 1, keysOnly: true }).all()).length > 0;
    if ((await has('t/')) && (await Promise.all(indexNames.map(has))).includes(true)) return true;
    return (await has('cron/')) && has('ct/');
  }
}
