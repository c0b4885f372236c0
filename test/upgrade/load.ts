// The load that one client puts on a cluster during an upgrade, and the check that nothing was lost or repeated.

import assert from 'node:assert/strict';
import type { KvorumClient } from '../../src/client/index.js';
import { isFullRun } from '../iterations.js';
import { AbortWait, aWhile, waitTimeoutMs, until } from '../waiting.js';

const writerCount = 4;

/** Writers increment counters and put distinct keys, while a watch follows the keys and a lease stays alive. */
export class Load {
  private readonly client: KvorumClient;
  private readonly prefix: string;
  /** Acknowledged rounds, per writer. */
  private readonly rounds = Array.from({ length: writerCount }, () => 0);
  private readonly watched: string[] = [];
  private readonly watchAbort = new AbortController();
  private writers: Promise<void>[] = [];
  private isStopped = false;
  private failure: Error | undefined;

  constructor(client: KvorumClient, prefix: string) {
    this.client = client;
    this.prefix = prefix;
  }

  async start(): Promise<void> {
    const { client, prefix } = this;
    const lease = await client.lease({ ttlMs: waitTimeoutMs });
    const { revision } = await client.put(`${prefix}leased`, 'alive', { lease });
    const noteFailure = (error: unknown): void => void (this.failure ??= error as Error);
    this.watch(revision).catch((error: unknown) => this.watchAbort.signal.aborted || noteFailure(error));
    this.writers = this.rounds.map((_, writer) => this.write(writer).catch(noteFailure));
  }

  /** Waits until every writer has finished a round that began after this call. */
  async untilProgress(): Promise<void> {
    const before = [...this.rounds];
    await this.waitFor(() => this.rounds.every((count, writer) => count >= (before[writer] ?? 0) + 2), 'writes');
  }

  /** Returns the number of acknowledged rounds. */
  async stopAndVerify(): Promise<number> {
    const { client, prefix, rounds, watched } = this;
    this.isStopped = true;
    await Promise.all(this.writers);
    const expected = rounds
      .flatMap((count, writer) => Array.from({ length: count }, (_, round) => this.keyOf(writer, round)))
      .sort();
    await this.waitFor(() => watched.length >= expected.length, 'the watch to catch up');
    this.watchAbort.abort();
    assert.deepEqual(watched.sort(), expected, 'the watch reports every put once');
    const stored: string[] = [];
    for await (const entry of client.range({ prefix: `${prefix}keys/` }))
      stored.push(`${entry.text()} v${entry.version}`);
    assert.deepEqual(
      stored,
      expected.map((key) => `${key} v1`),
      'every put is applied once',
    );
    for (const [writer, count] of rounds.entries()) {
      assert.equal((await client.get(`${prefix}counter/${writer}`))?.text(), String(count));
    }
    assert.equal((await client.get(`${prefix}leased`))?.text(), 'alive');
    return expected.length;
  }

  private keyOf(writer: number, round: number): string {
    return `${this.prefix}keys/${writer}/${round}`;
  }

  private async write(writer: number): Promise<void> {
    const { client, prefix } = this;
    for (let round = 0; !this.isStopped; round++) {
      await client.update(`${prefix}counter/${writer}`, (entry) => String(Number(entry?.text() ?? 0) + 1));
      await client.put(this.keyOf(writer, round), this.keyOf(writer, round));
      this.rounds[writer] = round + 1;
      // Without a pause, the writers take the CPU time that the restarting nodes need.
      if (!isFullRun) await aWhile(200);
    }
  }

  private async watch(after: number): Promise<void> {
    const options = {
      prefix: `${this.prefix}keys/`,
      startRevision: after + 1,
      resync: false,
      signal: this.watchAbort.signal,
    };
    for await (const { events } of this.client.watch(options))
      this.watched.push(...events.map(({ keyText }) => keyText));
  }

  private async waitFor(condition: () => boolean, what: string): Promise<void> {
    await until(() => {
      if (this.failure === undefined) return condition();
      throw new AbortWait(`the load on ${this.prefix} failed: ${this.failure.message}`, {
        cause: this.failure,
      });
    }, `${what} on ${this.prefix}`);
  }
}
