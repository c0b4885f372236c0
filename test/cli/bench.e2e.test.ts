// Tests the key distributions, latency accounting and run comparison of `kvorum bench`.

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from 'vitest';
import { Prng } from '../../src/base/prng.js';
import { createKeyChooser, keyDistributions } from '../../src/cli/bench/keys.js';
import { runLoad, type LoadResult, type Workload } from '../../src/cli/bench/load.js';
import { compareReports, setupDifferences, readReport, reportLines } from '../../src/cli/bench/report.js';
import type { BenchReport, BenchResult } from '../../src/cli/bench/report.js';
import type { KvorumClient } from '../../src/client/index.js';
import { cleanUpAll, temporaryDirectory } from '../e2e/processes.js';

afterAll(cleanUpAll);

/** How often each key was chosen, most often first. */
function counts(distribution: (typeof keyDistributions)[number], keys: number, requests: number): number[] {
  const prng = new Prng(7);
  const choose = createKeyChooser(distribution, keys, () => prng.fraction());
  const chosen = new Map<number, number>();
  for (let request = 0; request < requests; request++) {
    const key = choose(request);
    chosen.set(key, (chosen.get(key) ?? 0) + 1);
  }
  expect([...chosen.keys()].filter((key) => !Number.isInteger(key) || key < 0 || key >= keys)).toEqual([]);
  return [...chosen.values()].sort((a, b) => b - a);
}

describe('keys', () => {
  test('sequential chooses every key equally often', () => {
    expect(counts('sequential', 100, 1_000)).toEqual(Array(100).fill(10));
  });

  test('uniform chooses all keys about equally often', () => {
    const found = counts('uniform', 100, 100_000);
    expect(found).toHaveLength(100);
    expect(found[0]).toBeLessThan(1_200);
    expect(found[99]).toBeGreaterThan(800);
  });

  test('zipfian chooses the k-th hottest key 1 / k^0.99 times as often as the hottest', () => {
    const keys = 1_000;
    const requests = 200_000;
    const found = counts('zipfian', keys, requests);
    const weights = Array.from({ length: keys }, (_, index) => (index + 1) ** -0.99);
    const sum = weights.reduce((total, weight) => total + weight, 0);
    for (const rank of [1, 2, 3, 10, 50]) {
      const expected = (requests * (weights[rank - 1] ?? 0)) / sum;
      expect(Math.abs((found[rank - 1] ?? 0) / expected - 1), `rank ${rank}`).toBeLessThan(0.1);
    }
  });

  test('every distribution works for one key and for the maximum number', () => {
    for (const distribution of keyDistributions) {
      expect(counts(distribution, 1, 10)).toEqual([10]);
      expect(counts(distribution, 99_999_999, 100).length).toBeGreaterThan(1);
    }
  });
});

const workload: Workload = { operation: 'get', clients: 1, valueBytes: 1, distribution: 'sequential' };

/** A client that responds immediately, except for a stall of `stallMs` at the first request. */
function stallingClient(stallMs: number): KvorumClient {
  const pause = new Int32Array(new SharedArrayBuffer(4));
  let isFirst = true;
  const get = async (): Promise<undefined> => {
    if (isFirst) Atomics.wait(pause, 0, 0, stallMs);
    isFirst = false;
    return undefined;
  };
  return { get } as unknown as KvorumClient;
}

function load(rate: number | undefined, limits: object): Promise<LoadResult> {
  const options = { keys: 10, operationsMax: Infinity, durationMs: Infinity, timeoutMs: 1_000, ...limits };
  return runLoad([stallingClient(200)], { ...workload, ...(rate === undefined ? {} : { rate }) }, options);
}

describe('a load', () => {
  test('in a closed loop records one slow response once', async () => {
    const result = await load(undefined, { operationsMax: 200 });
    expect(result).toMatchObject({ operations: 200, unsent: 0, failed: 0 });
    expect(result.maxMs).toBeGreaterThan(190);
    expect(result.p50Ms).toBeLessThan(result.maxMs / 2);
  });

  test('in an open loop measures latency from the scheduled time', async () => {
    const result = await load(1_000, { operationsMax: 200 });
    expect(result).toMatchObject({ operations: 200, unsent: 0, failed: 0, rate: 1_000 });
    // One was due each millisecond while the first one took 200.
    expect(result.p50Ms).toBeGreaterThan(90);
    expect(result.p90Ms).toBeGreaterThan(170);
  });

  test('does not send a request before it is due', async () => {
    const result = await load(100, { operationsMax: 50 });
    expect(result.seconds).toBeGreaterThan(0.48);
  });

  test('counts what was due and never sent', async () => {
    const result = await load(1_000, { durationMs: 100 });
    expect(result.operations + result.unsent).toBe(100);
    expect(result.unsent).toBeGreaterThan(90);
    expect(result.p50Ms).toBeGreaterThan(140);
  });

  test('ends when the cluster will never keep up', async () => {
    const result = await load(1e7, { operationsMax: 1e12 });
    expect(Math.abs(result.unsent - 1_000_000)).toBeLessThan(2);
  });
});

function report(results: readonly Partial<BenchResult>[], cores = 2): BenchReport {
  const stats = { operations: 10, failed: 0, unsent: 0, seconds: 1, operationsPerSecond: 1_000 };
  const latencies = { p50Ms: 1, p90Ms: 1, p99Ms: 2, p999Ms: 3, maxMs: 4 };
  const processors = { processorMicroseconds: 10, processorMicrosecondsOf: { bench: 10 } };
  const whole = results.map((result) => ({
    ...workload,
    ...stats,
    ...latencies,
    ...processors,
    ...result,
  }));
  return { machine: { cores }, settings: { keys: 10 }, memory: [], results: whole, failover: [] };
}

describe('a comparison', () => {
  test('matches the workloads of both runs, and lists differences in the setup', () => {
    const before = report([{}, { rate: 500 }, { clients: 64 }]);
    const better = { operationsPerSecond: 2_000, p99Ms: 1, processorMicroseconds: 5 };
    const now = report([better, { clients: 8 }], 4);
    const comparison = compareReports(before, now);
    expect(comparison).toMatchObject([{ clients: 1, rateRatio: 2, p99Ratio: 0.5, processorRatio: 0.5 }]);
    expect(setupDifferences(before, now)).toEqual(['cores: 2 in the earlier run, 4 in this one']);
    expect(reportLines({ ...now, comparison }).at(-1)).toMatch(/^get +1 +1 +2\.00 +0\.50 +0\.50$/);
  });

  test('rejects a file that is not a report, with the reason', () => {
    const path = join(temporaryDirectory(), 'earlier.json');
    expect(() => readReport(path)).toThrow(/earlier\.json cannot be read \(ENOENT/);
    for (const [text, reason] of [
      ['{', 'cannot be read'],
      ['null', 'has no "results"'],
      ['{"results":[]}', 'has no "machine"'],
      ['{"machine":{},"settings":{},"results":[null]}', 'results[0]'],
      ['{"machine":{},"settings":{},"results":[{"operationsPerSecond":1}]}', 'results[0]'],
    ] as const) {
      writeFileSync(path, text);
      expect(() => readReport(path), text).toThrow(reason);
    }
    writeFileSync(path, JSON.stringify(report([{}])));
    expect(readReport(path).results).toHaveLength(1);
  });
});
