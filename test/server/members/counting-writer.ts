// Write load whose result can be verified: no acknowledged write may be lost or applied twice.

import { expect } from 'vitest';
import type { KvorumClient } from '../../../src/client/index.js';
import { aWhile, until } from '../../waiting.js';

const counters = 3;

/**
 * Writes numbered keys, each once, and increments counters until stopped. Every write must be acknowledged.
 */
export class Writer {
  written = 0;
  readonly counted = Array.from({ length: counters }, () => 0);
  private isStopped = false;
  private readonly ended: Promise<void>;

  private readonly name: string;
  private readonly client: KvorumClient;

  constructor(name: string, client: KvorumClient) {
    this.name = name;
    this.client = client;
    this.ended = this.run();
    // The error is reported to callers that wait for the next write or for the end.
    this.ended.catch(() => undefined);
  }

  stop(): Promise<void> {
    this.isStopped = true;
    return this.ended;
  }

  /** Waits for a write that began after this call. */
  async next(): Promise<void> {
    const before = this.written;
    await Promise.race([until(() => this.written > before + 1, `writes of ${this.name}`), this.ended]);
  }

  private async run(): Promise<void> {
    while (!this.isStopped) {
      const number = this.written;
      await this.client.put(`written/${this.name}/${number}`, String(number));
      await this.client.increment(`counter/${number % counters}`);
      this.counted[number % counters] = (this.counted[number % counters] ?? 0) + 1;
      this.written += 1;
      // Throttle, to leave CPU time for the nodes that start, and to bound what the final check reads.
      await aWhile(40);
    }
  }
}

/** Checks that each acknowledged key exists and was written once, and that the counters add up. */
export async function expectEachWriteOnce(client: KvorumClient, writers: ReadonlyMap<string, Writer>): Promise<void> {
  const numbers = new Map([...writers.keys()].map((name) => [name, new Set<number>()]));
  for await (const { keyText, version, createRevision, modRevision, ...entry } of client.range({
    prefix: 'written/',
  })) {
    expect([keyText, version, modRevision]).toEqual([keyText, 1, createRevision]);
    const [, name = '', number] = keyText.split('/');
    numbers.get(name)?.add(Number(number));
    expect(Buffer.from(entry.value).toString()).toBe(number);
  }
  for (const [name, { written }] of writers) {
    expect([name, numbers.get(name)?.size]).toEqual([name, written]);
  }
  for (let counter = 0; counter < counters; counter++) {
    const acknowledged = [...writers.values()].reduce((sum, { counted }) => sum + (counted[counter] ?? 0), 0);
    expect((await client.get(`counter/${counter}`))?.text()).toBe(String(acknowledged));
  }
}
