// Keys with a TTL that the clients of two builds write and update during an upgrade. None may expire early or become
// permanent, and the earlier client must still be able to save a backup of them.

import assert from 'node:assert/strict';
import type { KvorumClient } from '../../src/client/index.js';
import { dryRunRestore } from '../../src/server/backup/dry-run.js';
import { temporaryDirectory } from '../e2e/processes.js';
import { AbortWait, until } from '../waiting.js';

const prefix = 'expiring/';
const shortTtlMs = 2_000;
const longTtlMs = 86_400_000;

export class ExpiringKeys {
  private readonly oldClient: KvorumClient;
  private readonly newClient: KvorumClient;
  private readonly httpEndpoints: readonly string[];
  private readonly written: { readonly key: string; readonly ttlMs: number; readonly dueMs: number }[] = [];

  constructor(oldClient: KvorumClient, newClient: KvorumClient, httpEndpoints: readonly string[]) {
    this.oldClient = oldClient;
    this.newClient = newClient;
    this.httpEndpoints = httpEndpoints;
  }

  /** Each client writes keys, which both then update. */
  async write(): Promise<void> {
    for (const ttlMs of [shortTtlMs, longTtlMs]) {
      for (const client of [this.oldClient, this.newClient])
        await this.add(ttlMs, (key) => client.put(key, '', { ttlMs }));
    }
    for (const endpoint of this.httpEndpoints) await this.add(longTtlMs, (key) => putOverHttp(endpoint, key));
    await this.checkNoneIsEarly();
  }

  async verify(): Promise<void> {
    await this.write();
    const long = this.written.filter(({ ttlMs }) => ttlMs === longTtlMs);
    await until(async () => (await this.checkNoneIsEarly()) === long.length, 'the short TTLs to end');
    for (const { key, dueMs } of long) {
      const remainingMs = (await this.newClient.getTtl(key))?.remainingMs ?? assert.fail(`${key} has no TTL`);
      assert.ok(performance.now() + remainingMs >= dueMs && remainingMs <= 1.05 * longTtlMs, `${key}: ${remainingMs}`);
      assert.equal((await this.oldClient.get(key))?.text(), '++');
    }
    const { leasedKeyCounts } = await dryRunRestore(
      await this.oldClient.backup({ currentOnly: true }),
      temporaryDirectory(),
    );
    assert.equal(leasedKeyCounts.keptKeys, long.length);
  }

  private async add(ttlMs: number, put: (key: string) => Promise<unknown>): Promise<void> {
    const key = prefix + this.written.length;
    this.written.push({ key, ttlMs, dueMs: performance.now() + ttlMs });
    await put(key);
    for (const client of [this.oldClient, this.newClient])
      await client.update(key, (entry) => entry && `${entry.text()}+`);
  }

  /** Returns the number of keys that exist. */
  private async checkNoneIsEarly(): Promise<number> {
    const found = new Set((await this.newClient.range({ prefix }).all()).map(({ keyText }) => keyText));
    const early = this.written.filter(({ key, dueMs }) => !found.has(key) && performance.now() < dueMs);
    if (early.length > 0) throw new AbortWait(`keys have expired early: ${JSON.stringify(early)}`);
    return found.size;
  }
}

/** A node that has just restarted may close a pooled connection, or know no leader yet. */
async function putOverHttp(endpoint: string, key: string): Promise<void> {
  const response = await until(async () => {
    const url = `http://${endpoint}/v1/kv/${key}?ttlMs=${longTtlMs}`;
    const attempt = await fetch(url, { method: 'PUT', body: '' }).catch(() => undefined);
    return attempt !== undefined && attempt.status < 503 && attempt;
  }, `a put through ${endpoint}`);
  assert.equal(response.status, 200, await response.text());
}
