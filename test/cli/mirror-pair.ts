// Two clusters in virtual time, and mirrors between them.

import { expect } from 'vitest';
import { Mirror, type MirrorOptions } from '../../src/mirror/mirror.js';
import type { MirrorEnv } from '../../src/mirror/outages.js';
import { parseRecord, recordKey } from '../../src/mirror/record.js';
import type { Kvorum } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';

export class Pair implements AsyncDisposable {
  readonly from: TestCluster;
  readonly to: TestCluster;
  readonly source: Kvorum;
  readonly target: Kvorum;
  private count = 0;

  private constructor(from: TestCluster, to: TestCluster) {
    this.from = from;
    this.to = to;
    this.source = from.client();
    this.target = to.client();
  }

  static async start(seed = 1): Promise<Pair> {
    return new Pair(await testCluster({ seed: 2 * seed - 1 }), await testCluster({ seed: 2 * seed }));
  }

  /** Starts a mirror, like a separate process, which runs until `end` or until it stops on its own. */
  mirror(given: Partial<MirrorOptions> = {}): Running {
    const controller = new AbortController();
    const mirror = new Mirror({
      source: this.source,
      target: this.target,
      range: undefined,
      overwrite: false,
      switchOver: false,
      writer: `writer ${++this.count}`,
      env: envOf(this.from),
      signal: controller.signal,
      ...given,
    });
    const ended = mirror.run().then(
      () => undefined,
      (error: unknown) => error,
    );
    const end = (): Promise<unknown> => {
      controller.abort();
      return ended;
    };
    return { mirror, ended, end };
  }

  /** Runs a mirror until the target has caught up, without switching over. */
  async bring(given: Partial<MirrorOptions> = {}): Promise<void> {
    const { revision } = await this.source.getWithRevision('any');
    const running = this.mirror(given);
    await this.reached(running, revision);
    expect(await running.end()).toMatchObject({ code: 'ABORTED' });
  }

  async reached({ mirror, ended }: Running, revision: number): Promise<void> {
    const isThere = (): boolean => {
      const progress = mirror.progress();
      return progress?.phase === 'following' && progress.revision >= revision;
    };
    let error: unknown;
    void ended.then((reason) => (error = reason));
    await this.from.waitFor(() => isThere() || error !== undefined, { timeoutMs: 600_000 });
    if (!isThere()) throw error;
  }

  async firstEnded(all: readonly Running[]): Promise<{ readonly one: Running; readonly error: unknown }> {
    let first: { readonly one: Running; readonly error: unknown } | undefined;
    for (const one of all) void one.ended.then((error) => (first ??= { one, error }));
    return this.from.waitFor(() => first, { timeoutMs: 600_000 });
  }

  /** Checks that every target revision after the copy matches the source revision in its record. */
  async compare(): Promise<number> {
    const changes = await this.target.history(recordKey, { limit: 10_000 });
    let compared = 0;
    for (const { revision, entry } of changes) {
      const record = entry && parseRecord(entry.value);
      if (record?.phase !== 'following') continue;
      const wanted = record.revision === 0 ? [] : await stateOf(this.source, record.revision);
      expect(await stateOf(this.target, revision), `source ${record.revision}`).toEqual(wanted);
      compared++;
    }
    return compared;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.from.close();
    await this.to.close();
  }
}

export interface Running {
  readonly mirror: Mirror;
  /** Resolves with the error, if there was one. */
  readonly ended: Promise<unknown>;
  readonly end: () => Promise<unknown>;
}

export function envOf(cluster: TestCluster): MirrorEnv {
  return {
    nowMs: () => cluster.now,
    sleep: (delayMs) => cluster.advance(delayMs),
    setInterval: (intervalMs, poll) => {
      let isOver = false;
      const goOn = async (): Promise<void> => {
        while (!isOver) {
          await cluster.advance(intervalMs);
          if (!isOver) poll();
        }
      };
      goOn().catch(() => undefined);
      return () => void (isOver = true);
    },
  };
}

/** The mirrored keys and values at a revision. */
export async function stateOf(client: Kvorum, revision?: number): Promise<[string, string][]> {
  const entries = await client.range({ revision }).all();
  const kept = entries.filter(({ keyText, leaseId }) => keyText !== recordKey && leaseId === 0);
  return kept.map((entry) => [entry.keyText, entry.text()]);
}

/** Wraps a client so that `failure` handles each `txn`. Calls are numbered from 1. */
export function failing(client: Kvorum, failure: (call: number, txn: () => Promise<unknown>) => unknown): Kvorum {
  let calls = 0;
  return new Proxy(client, {
    get(of, name) {
      const method: unknown = Reflect.get(of, name);
      if (typeof method !== 'function') return method;
      const call = (...parameters: unknown[]): unknown => Reflect.apply(method, of, parameters);
      if (name !== 'txn') return call;
      return async (...parameters: unknown[]) =>
        failure(++calls, async () => call(...parameters)) ?? call(...parameters);
    },
  });
}

export async function fill(source: Kvorum, keys: number): Promise<void> {
  const steps = Array.from({ length: keys }, (_, i) => ({ put: `k${i}`, value: `first ${i}` }));
  while (steps.length > 0) await source.batch(steps.splice(0, 1_000));
}
