// Reads the keys that a live view lacks. One request is in flight at a time, and the misses that arrive meanwhile share
// the next. A miss never joins a request that has been sent, and no absence is remembered, because the key may have been
// created since.

import { fromByteString, type ByteString } from '../../base/bytes.js';
import { KvorumError } from '../../base/errors.js';
import type { Kvorum } from '../api.js';
import { timeLeftMs, WaitScope } from '../calls/wait-scope.js';
import type { ClientEngine } from '../engine/engine.js';
import { refusalError } from '../engine/failures.js';
import type { Entry } from '../entry.js';

export type KeyReader = Pick<Kvorum, 'get' | 'getMany'>;

interface Miss {
  readonly key: ByteString;
  readonly deadlineMs: number;
  readonly result: PromiseWithResolvers<Entry | undefined>;
}

const waitingMax = 10_000;
/** This many of the longest keys fit into one request. */
const requestKeysMax = 500;

export class ReadThrough {
  readonly #engine: ClientEngine;
  readonly #reader: KeyReader;
  readonly #unsent = new Set<Miss>();
  #waitingCount = 0;
  #isSending = false;

  constructor(engine: ClientEngine, reader: KeyReader) {
    this.#engine = engine;
    this.#reader = reader;
  }

  async read(key: ByteString, timeoutMs: number, signal: AbortSignal | undefined): Promise<Entry | undefined> {
    if (this.#waitingCount >= waitingMax)
      throw refusalError(
        `fetch: ${waitingMax} calls are already waiting for keys that the view lacks; retry later`,
        {},
      );
    const scope = new WaitScope();
    scope.endOnAbort(signal, (cause) => new KvorumError('ABORTED', 'fetch was aborted', { cause }));
    if (scope.endError !== undefined) throw scope.endError;
    scope.endAfter(this.#engine, timeoutMs, () => {
      const message = `fetch: the view lacks the key, and the cluster did not respond within ${timeoutMs} ms`;
      return new KvorumError('TIMEOUT', message, { details: { timeoutMs } });
    });
    this.#engine.beginCallerWait();
    scope.onClose(() => this.#engine.endCallerWait());
    const miss: Miss = { key, deadlineMs: this.#engine.nowMs() + timeoutMs, result: Promise.withResolvers() };
    this.#unsent.add(miss);
    this.#waitingCount++;
    try {
      if (!this.#isSending) void this.#sendAll();
      return await scope.race(miss.result.promise);
    } finally {
      this.#unsent.delete(miss);
      this.#waitingCount--;
      scope.close();
    }
  }

  async #sendAll(): Promise<void> {
    this.#isSending = true;
    while (this.#unsent.size > 0) {
      const [keys, misses] = [new Set<ByteString>(), [] as Miss[]];
      for (const miss of this.#unsent) {
        if (keys.size === requestKeysMax && !keys.has(miss.key)) break;
        keys.add(miss.key);
        misses.push(miss);
        this.#unsent.delete(miss);
      }
      try {
        const entryByKey = await this.#readKeys([...keys], Math.max(...misses.map(({ deadlineMs }) => deadlineMs)));
        for (const { key, result } of misses) result.resolve(entryByKey.get(key));
      } catch (error) {
        for (const { result } of misses) result.reject(error);
      }
    }
    this.#isSending = false;
  }

  async #readKeys(keys: readonly ByteString[], deadlineMs: number): Promise<Map<ByteString, Entry | undefined>> {
    const options = { timeoutMs: timeLeftMs(deadlineMs, this.#engine.nowMs()) };
    const bytes = keys.map((key) => fromByteString(key));
    const entries = await this.#reader.getMany(bytes, options).catch((error: unknown) => {
      // The values exceed what one request may read.
      if (!KvorumError.is(error, 'TOO_LARGE')) throw error;
      return Promise.all(bytes.map((key) => this.#reader.get(key, options)));
    });
    return new Map(keys.map((key, at) => [key, entries[at]]));
  }
}
