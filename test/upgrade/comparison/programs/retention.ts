// A wrong retention of a log: setting it, trimming, and taking it back. Also automatic clean-up, and corrupt records.

import { z } from 'zod';
import type * as Testing from '../../../../src/testing/index.js';
import { until } from '../../../waiting.js';
import { repeat } from '../results.js';
import type { Program, Run } from '../run.js';
import { fillLog, ordersOf } from './samples.js';

const dayMs = 86_400_000;

/** Counts the events, the events of streams and the finished tasks, half a day before and after they expire. */
async function countInVirtualTime(run: Run): Promise<number[][]> {
  await using cluster = await (run.load('testing') as typeof Testing).testCluster({
    nodes: 1,
    seed: 1,
    startDate: 0,
    history: 'short',
  });
  const kv = cluster.client();
  const orders = ordersOf(run, kv);
  const mails = run.kit.task(kv, 'mails/', { input: z.number(), keepMs: dayMs });
  await using _worker = mails.work(() => undefined, { parallel: 8 });
  await orders.setRetention(dayMs);
  await Promise.all(repeat(1_200, (data) => orders.publish({ type: 'Placed', data })));
  for (const stream of ['finished', 'open'])
    await orders.append(stream, [{ type: 'Placed', data: 1 }], { expected: 0 });
  await orders.finish('finished', { expected: 1 });
  const handles = await Promise.all(repeat(50, (n) => mails.start(n)));
  await Promise.all(handles.map((handle) => handle.result()));
  const counts = [];
  for (const days of [0.5, 1]) {
    await cluster.skip(days * dayMs);
    await cluster.advance(180_000);
    const statuses = await Promise.all(handles.map((handle) => handle.status()));
    const eventCounts = await Promise.all(['orders/e/', 'orders/s/'].map((prefix) => kv.count({ prefix })));
    counts.push([...eventCounts, statuses.filter((status) => status !== undefined).length]);
  }
  return counts;
}

export const retention: Program = {
  name: 'retention',
  async run(run) {
    const { setup } = run;
    const countKeys = async (): Promise<number[]> =>
      Promise.all(['e/', 's/', 'f/'].map((part) => setup.count({ prefix: `orders/${part}` })));
    await run.uncountedStep('automatic clean-up', () => countInVirtualTime(run));
    await fillLog(run, 'orders/');
    const { revision } = await setup.put('other', '');
    await run.command('the retention', 'log retention orders/');
    await run.command('trim without a retention', 'log trim orders/');
    // The commands accept no retention below ten minutes.
    await setup.update('orders/about', (entry) =>
      JSON.stringify({ ...(JSON.parse(entry?.text() ?? '') as object), retentionMs: 1 }),
    );
    await run.uncountedStep('trim', () =>
      until(async () => {
        await run.execute('log trim orders/');
        const counts = await countKeys();
        return counts.every((count) => count === 0) && counts;
      }, 'the log to be trimmed'),
    );
    await run.command('a longer retention', 'log retention orders/ 1d');
    await run.command('untrim', `log untrim orders/ --from ${revision}`);
    await run.step('the restored keys', countKeys);
    await run.command('a second untrim', `log untrim orders/ --from ${revision}`);
    await run.step('a restored stream', async () => {
      const data = [];
      for await (const event of ordersOf(run, setup).read('a')) data.push(event.data);
      return data;
    });
    await run.command('overview', 'kit overview');
    await run.command('overview of a mistyped prefix', 'kit overview ordres/');
    await run.command('untrim of a mistyped prefix', `log untrim ordres/ --from ${revision}`);
    await setup.compact((await setup.put('other', '')).revision);
    await run.command('untrim after a compaction', `log untrim orders/ --from ${revision}`);

    for await (const { key } of setup.range({ prefix: 'orders/e/', limit: 1 })) await setup.put(key, 'corrupt');
    await run.command('overview with a corrupt event', 'kit overview orders/');
    await setup.put('orders/about', 'corrupt');
    await run.command('overview with corrupt settings', 'kit overview orders/');
  },
};
