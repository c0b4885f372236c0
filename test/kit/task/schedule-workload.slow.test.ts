// Schedules under leader crashes, paused and cut-off workers, compaction and restores. For a long run, set
// KVORUM_KIT_SEEDS.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { task } from '../../../src/kit/index.js';
import { testCluster } from '../../../src/testing/index.js';
import { iterations } from '../../iterations.js';
import { injectFaults, kitSeeds } from '../faults.js';

const intervalsMs = { fast: 1_000, slow: 3_000 };

test.each(kitSeeds(iterations(1)))('each time fires at most once, and schedules never stop (seed %i)', async (seed) => {
  await using cluster = await testCluster({ seed });
  const kv = cluster.client({ name: 'test', timeoutMs: 60_000 });
  const victims = ['a', 'b', 'c'];
  const earlyRuns: string[] = [];
  for (const name of victims) {
    const client = cluster.client({ name });
    const jobs = task(client, 'jobs/', {
      input: z.string(),
      attempts: 1_000,
      backoffMs: 10,
    });
    for (const [input, everyMs] of Object.entries(intervalsMs)) await jobs.schedule(input, { everyMs, input });
    jobs
      .work(
        (input, { id, tx }) => {
          const timeMs = Date.parse(id.split('@')[1]!);
          if (timeMs > kv.clock.wallMs() + 500) earlyRuns.push(id);
          tx.putStamped(`runs/${input}/`, String(timeMs));
        },
        { parallel: 2, ttlMs: 2_000 },
      )
      .on('error', () => undefined);
  }
  await injectFaults(cluster, { victims, faultMsMax: 6_000 });
  await cluster.advance(12_000);
  const settledMs = kv.clock.wallMs();
  await cluster.advance(10_000);
  for (const [name, everyMs] of Object.entries(intervalsMs)) {
    const timesMs = (await kv.range({ prefix: `runs/${name}/` }).all()).map((entry) => Number(entry.text()));
    expect(timesMs).toEqual([...new Set(timesMs)].sort((a, b) => a - b));
    expect(timesMs.filter((timeMs) => timeMs % everyMs !== 0)).toEqual([]);
    expect(timesMs.filter((timeMs) => timeMs > settledMs && timeMs <= settledMs + 9_000)).toHaveLength(9_000 / everyMs);
  }
  expect(earlyRuns).toEqual([]);
  expect(await kv.count({ prefix: 'jobs/ct/' })).toBe(2);
});
