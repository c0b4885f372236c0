// Deletion by age while the leader's clock is wrong.

import { afterEach, expect, test, vi } from 'vitest';
import { z } from 'zod';
import { platform } from '../../src/client/internal.js';
import { log, once, task } from '../../src/kit/index.js';
import { added, dayMs, fresh, schemas, skipUntil, withNode } from './log-fixture.js';

afterEach(() => vi.restoreAllMocks());

test.for([
  ['ahead', 365 * dayMs],
  ['behind', -365 * dayMs],
] as const)("a leader's clock that is a year %s deletes nothing early", ([direction, offsetMs]) =>
  withNode(async (kv, cluster) => {
    const warn = vi.spyOn(platform, 'warn').mockImplementation(() => undefined);
    const passMinutes = async (count: number): Promise<void> => {
      for (let minute = 0; minute < count; minute++) await cluster.skip(61_000).then(() => cluster.advance(200));
    };
    await cluster.skip(1_000 * dayMs);
    const events = log(kv, 'log/', schemas);
    await events.setRetention(30 * dayMs);
    await events.publish(added(1));
    await events.append('a', [added(2)], fresh);
    await events.finish('a', { expected: 1 });
    let runs = 0;
    const request = once(kv, 'once/');
    const jobs = task(kv, 'jobs/', { input: z.number() });
    jobs.work(() => void runs++);
    const repeatBoth = async (): Promise<void> => {
      await request('id', 1, () => void runs++);
      await jobs.start(1, { id: 'id' });
    };
    await repeatBoth();
    await cluster.waitFor(async () => (await jobs.handle('id').status())?.state === 'succeeded');
    await cluster.skip(3_600_000);

    const leader = cluster.machines[0] ?? expect.unreachable();
    leader.jumpWallClock(offsetMs);
    await passMinutes(4);
    await repeatBoth();
    await passMinutes(1);
    leader.jumpWallClock(-offsetMs);
    await passMinutes(4);
    await repeatBoth();
    await passMinutes(1);
    expect([runs, await kv.count({ prefix: 'log/e/' })]).toEqual([2, 2]);
    expect(warn.mock.calls).toEqual([[expect.stringMatching(`leader is 3153\\d{4} s ${direction}`)]]);

    await cluster.skip(31 * dayMs);
    await skipUntil(cluster, async () => (await kv.count({ prefix: 'log/e/' })) === 0);
    await skipUntil(cluster, async () => (await jobs.handle('id').status()) === undefined);
  }),
);
