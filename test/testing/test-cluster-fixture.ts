// Shared helpers for the test cluster's tests: setup, detection of unhandled rejections, and capturing
// errors.

import { afterEach, beforeEach, expect } from 'vitest';
import type { Kvorum } from '../../src/client/index.js';
import { testCluster, type TestCluster } from '../../src/testing/index.js';

/** The default nodes of a test cluster. */
export const nodes = ['n1', 'n2', 'n3'];

/** Runs a test with its own cluster and client, and requires that no invariant was violated. */
export async function withCluster(run: (kv: Kvorum, cluster: TestCluster) => Promise<void>, seed = 1): Promise<void> {
  await using cluster = await testCluster({ seed });
  await run(cluster.client(), cluster);
  cluster.check();
}

/** Collects unhandled rejections in each test of the file, and requires that there are none. */
export function watchUnhandled(): unknown[] {
  const unhandled: unknown[] = [];
  const onUnhandled = (reason: unknown): void => void unhandled.push(reason);
  beforeEach(() => {
    unhandled.length = 0;
    process.on('unhandledRejection', onUnhandled);
  });
  afterEach(async () => {
    await realTime();
    process.off('unhandledRejection', onUnhandled);
    expect(unhandled).toEqual([]);
  });
  return unhandled;
}

/** Waits for a few ticks of the real event loop. */
export async function realTime(): Promise<void> {
  for (let rounds = 0; rounds < 5; rounds++) await new Promise((resolve) => setImmediate(resolve));
}
