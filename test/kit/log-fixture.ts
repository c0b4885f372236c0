// Schemas and helpers for the tests of logs, services and migrations.

import { z } from 'zod';
import type { Kvorum } from '../../src/client/index.js';
import type { Log } from '../../src/kit/index.js';
import { EventFormats } from '../../src/kit/log/formats.js';
import { LogKeys } from '../../src/kit/log/layout.js';
import { createLog } from '../../src/kit/log/log.js';
import { LogStore } from '../../src/kit/log/store.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';

export const schemas = { Added: z.object({ n: z.number() }), Noted: z.string() };

export const added = (n: number): { type: 'Added'; data: { n: number } } => ({ type: 'Added', data: { n } });

export const fresh = { expected: 0 };

/** The log `bus/`, with a `keepMs` below the public minimum so that it is trimmed within seconds. */
export function shortLivedBus(kv: Kvorum): Log<typeof schemas> {
  return createLog(new LogStore(kv, new LogKeys('bus/'), new EventFormats('bus/', schemas, undefined), 2_000));
}

/** Runs a test on a cluster of one node, which is the cheapest to simulate. */
export async function withNode(run: (kv: Kvorum, cluster: TestCluster) => Promise<void>): Promise<void> {
  await using cluster = await testCluster({ nodes: 1, seed: 1 });
  await run(cluster.client({ name: 'main' }), cluster);
  cluster.check();
}

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

export async function valuesBelow(kv: Kvorum, prefix: string): Promise<string[]> {
  return (await kv.range({ prefix }).all()).map((entry) => entry.text());
}

export async function textOf(kv: Kvorum, key: string): Promise<string | undefined> {
  return (await kv.get(key))?.text();
}

/** Collects the errors that a follower reports, which would otherwise be process warnings. */
export function errorsOf(running: { on(event: 'error', listener: (error: Error) => void): unknown }): string[] {
  const messages: string[] = [];
  running.on('error', ({ message }) => void messages.push(message));
  return messages;
}

/** A promise that the test resolves, and whether anything has begun to wait for it. */
export class Gate {
  isAwaited = false;
  open: () => void = () => undefined;
  readonly #opened = new Promise<void>((resolve) => (this.open = resolve));

  wait(): Promise<void> {
    this.isAwaited = true;
    return this.#opened;
  }
}

/** Runs `call` while its client's requests arrive but the responses are lost, for longer than its timeout. */
export async function withLostResponses<T>(cluster: TestCluster, client: string, call: () => Promise<T>): Promise<T> {
  for (const node of cluster.nodes) cluster.cut(node, client);
  const result = call();
  result.catch(() => undefined);
  await cluster.advance(1_500);
  cluster.heal();
  return result;
}

export const dayMs = 86_400_000;

export async function keysBelow(kv: Kvorum, prefix: string): Promise<string[]> {
  return (await kv.range({ prefix, keysOnly: true }).all()).map(({ keyText }) => keyText);
}

/** Skips a minute at a time, which runs the kit's background work, until `condition` holds. */
export async function skipUntil(cluster: TestCluster, condition: () => Promise<boolean> | boolean): Promise<void> {
  await cluster.waitFor(async () => (await condition()) || cluster.skip(61_000), { timeoutMs: 30_000 });
}
