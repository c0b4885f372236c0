// Which changes count as the work of the user's programs, and the startup that the chaos guide recommends.

import { runInThisContext } from 'node:vm';
import { expect, test } from 'vitest';
import { z } from 'zod';
import { ProgramActivity } from '../../src/chaos/program-activity.js';
import { KvorumError, type LiveView } from '../../src/client/index.js';
import { log, service, task } from '../../src/kit/index.js';
import { blocksOf, readPage, sectionOf } from '../e2e/doc-examples.js';
import { withCluster } from '../testing/test-cluster-fixture.js';

test('an idle service that uses the kit makes no change, but its own keys count even if they look alike', () =>
  withCluster(async (kv, cluster) => {
    const idle = cluster.client({ name: 'idle' });
    const orders = log(idle, 'orders/', { Placed: z.number() });
    const parts = [
      task(idle, 'tickets/', { input: z.number() }).work(() => undefined),
      orders.follow('sold', { Placed: () => undefined }),
      orders.on('mail', { Placed: () => undefined }),
      await service(idle, 'services/seats/').register({ address: 'localhost:1' }),
      await idle.lock('leader'),
    ];
    await cluster.advance(500);
    for (const part of parts) await part[Symbol.asyncDispose]();
    await kv.put('row/7', 'held', { ttlMs: 5_000 });
    await kv.delete('row/7');
    const last = await kv.put('pages/about', '{}');

    const activity = new ProgramActivity();
    const [counted, ignored]: [string[], string[]] = [[], []];
    for await (const { events, revision } of kv.watch({ prefix: '', startAfter: 0 })) {
      for (const { keyText, entry } of events) {
        activity.onKeyChanged(keyText, entry, 0);
        (activity.changeCount > counted.length ? counted : ignored).push(keyText);
      }
      if (revision >= last.revision) break;
    }
    expect(counted).toEqual(['row/7', 'row/7', 'pages/about']);
    expect(ignored.length).toBeGreaterThan(10);
  }));

test('changes before and after the faults are left out', () => {
  const activity = new ProgramActivity();
  for (const second of [1, 2, 2, 3, 4]) activity.onKeyChanged('a', undefined, second * 1e9);
  expect(activity.countBetween(2e9, 3e9)).toBe(3);
});

test("the guide's startup survives an outage in which a plain call times out", () =>
  withCluster(async (kv, cluster) => {
    await kv.put('seats/1', 'free');
    for (const node of cluster.nodes) cluster.kill(node);
    const [example = ''] = blocksOf(sectionOf(readPage('guides/client.md'), 'Errors'), 'js');
    const source = `async (connect, KvorumError) => { ${example.replace(/^import .*/, '')} return seats; }`;
    const start = runInThisContext(source) as (...imports: unknown[]) => Promise<LiveView>;
    const started = start(() => cluster.client({ timeoutMs: 1_000 }), KvorumError);
    await expect(cluster.client({ timeoutMs: 3_000 }).live()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    for (const node of cluster.nodes) cluster.restart(node);
    expect((await started).get('seats/1')?.text()).toBe('free');
  }));
