// The faults of an ordinary day: a slow response, a deployment, an instance that stays broken, and unequal clocks.

import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { task } from '../../../src/kit/index.js';
import type { ExploreFault, Scenario } from '../../../src/testing/index.js';
import { failureOf, faultsOf, only, replayOf, search } from './searches.js';

const text = async (kv: Kvorum, key: string) => (await kv.get(key))?.text();
const withFault = (fault: ExploreFault) => ({ replay: { seed: 1, nodes: 1, outageMs: 15_000, faults: [fault] } });

describe('a slow response', () => {
  const review =
    (readsInTransaction: boolean): Scenario =>
    async (world) => {
      await world.kv.put('post', 'draft');
      const call = world.service('blog', (kv) => {
        const reviews = task(kv, 'reviews/', { input: z.null() });
        reviews.work(async (_input, { tx }) => {
          if ((await (readsInTransaction ? tx : kv).get('post'))?.text() === 'draft') tx.put('post', 'published');
        });
        return { submit: () => reviews.start(null, { id: 'r' }), withdraw: () => kv.put('post', 'withdrawn') };
      });
      await call((blog) => blog.submit());
      await call((blog) => blog.withdraw());
      await world.settle();
      expect(await text(world.kv, 'post')).toBe('withdrawn');
    };

  test('shows the race of a call with a task', async () => {
    const error = await failureOf(review(false), only('slow'));
    expect(faultsOf(error)).toEqual(['slow']);
    expect(error.message).toMatch(/SLOW RESPONSE to: get post → draft[^]*= withdrawn[^]*goes on[^]*= published/);
    await search(review(true), { ...only('slow'), runs: 12 });
  });

  test.each<[string, (kv: Kvorum) => Promise<unknown>, number]>([
    ['a second', (kv) => kv.get('a'), 1_000],
    ['less than its timeout', (kv) => kv.get('a', { timeoutMs: 400 }), 200],
    ['less than a TTL', (kv) => kv.put('b', '', { ttlMs: 2_000 }).then(() => kv.get('a')), 500],
    ['until its signal aborts', (kv) => kv.get('a', { signal: AbortSignal.timeout(100) }), 100],
  ])('takes %s', async (_name, read, expectedMs) => {
    const scenario: Scenario = async (world) => {
      await world.service('app', (kv) => kv)(read);
      expect((performance.now() - 100) / expectedMs).toBeCloseTo(1, 0);
    };
    await search(scenario, withFault({ kind: 'slow', at: 'app: get a', nth: 1 }));
  });
});

describe('a deployment', () => {
  const uploads =
    (onSigterm: (kv: Kvorum, hasWorked: boolean) => Promise<unknown>): Scenario =>
    async (world) => {
      const call = world.service('files', (kv) => {
        let hasWorked = false;
        process.once('SIGTERM', () => void onSigterm(kv, hasWorked).then(() => kv.close()));
        return () => ((hasWorked = true), kv.put('upload', 'bytes'));
      });
      await call((upload) => upload());
      await world.settle();
      expect(await text(world.kv, 'upload')).toBe('bytes');
    };

  test('shows a shutdown that removes finished work, also in an idle instance', async () => {
    const error = await failureOf(
      uploads((kv) => kv.delete('upload')),
      only('deploy'),
    );
    expect(error.message).toMatch(/gets SIGTERM during: put upload[^]*delete upload[^]*exits with code 0/);
    const whenIdle = uploads(async (kv, hasWorked) => hasWorked || sleep(10).then(() => kv.delete('upload')));
    expect(faultsOf(await failureOf(whenIdle, only('deploy')))).toEqual(['deploy/otherInstance']);
    const { tried } = await search(
      uploads(async () => undefined),
      { ...only('deploy'), runs: 6 },
    );
    expect(tried).toMatchObject([{ faults: ['deploy'] }]);
  });

  test('sends no new calls to the instance, and kills it after 30 s', async () => {
    const scenario: Scenario = async (world) => {
      let startCount = 0;
      const start = (kv: Kvorum) => {
        process.on('SIGTERM', () => undefined);
        return { kv, number: ++startCount };
      };
      const call = world.service('app', start, { instances: 1 });
      await call(({ kv }) => kv.put('a', ''));
      expect(await call(({ number }) => number)).toBe(2);
      expect(Math.floor(performance.now() / 1_000)).toBe(30);
    };
    await search(scenario, withFault({ kind: 'deploy', at: 'app: put a', nth: 1 }));
  });

  test('is named as untried if the service has no listener', async () => {
    const { summary } = await search((world) => world.service('app', (kv) => kv)((kv) => kv.put('a', '')), { runs: 1 });
    expect(summary).toMatch(/graceful shutdown of app[^]*world\.partner[^]*unequal clocks/);
  });
});

describe('an instance that stays broken', () => {
  const greeter =
    (keepsRejection: boolean): Scenario =>
    async (world) => {
      const start = (kv: Kvorum) => {
        let greeting: Promise<unknown> | undefined;
        return () => (greeting = (keepsRejection ? greeting : undefined) ?? kv.get('greeting'));
      };
      await world.service('greeter', start, { instances: 10 })((greet) => greet());
    };

  test('is found although others take its calls, and its replay passes after the fix', async () => {
    const error = await failureOf(greeter(true));
    expect(error.message).toMatch(/^Run \d+ fails with 1 fault: greeter#1 stays broken until it is restarted/);
    const replay = replayOf(error);
    expect(replay).toMatchObject({ stickyCaller: true, faults: [{ kind: 'cutOff' }] });
    expect((await failureOf(greeter(true), { replay })).message).toContain('stays broken');
    await search(greeter(false), { replay });
    await search(greeter(true), { ...only('cutOff'), runs: 5 });
  });

  test('is not a former leader that refuses calls, as any standby does', async () => {
    const scenario: Scenario = async (world) => {
      const call = world.service(
        'app',
        (kv) => {
          let isLeader = false;
          void kv.lead('leader', async ({ signal }) => {
            isLeader = true;
            await new Promise((resolve) => signal.addEventListener('abort', resolve));
            isLeader = false;
          });
          return () => (isLeader ? kv.put('a', '') : Promise.reject(new Error('not the leader')));
        },
        { retry: () => true },
      );
      await call((write) => write());
      await world.settle();
      for (let count = 0; count < 2; count++) await call((write) => write());
    };
    const { tried } = await search(scenario, { ...only('freeze', 'stickyCaller'), runs: 45 });
    expect(tried.filter(({ faults }) => faults.includes('stickyCaller'))).toHaveLength(1);
  });
});

test('unequal clocks are tried only on request', async () => {
  const scenario: Scenario = async (world) => {
    const call = world.service('app', (kv) => async () => (await kv.get('a'), [Date.now(), kv.clock.wallMs()]));
    const [first, second] = [await call((read) => read()), await call((read) => read())];
    expect(first[0]).toBe(first[1]);
    expect(first[0]).toBeLessThan(second[0] ?? 0);
  };
  await search(scenario, { ...only('slow', 'clockSkew'), runs: 10 });
  const error = await failureOf(scenario, { ...only('clockSkew'), include: ['clockSkew'] });
  expect(error.message).toMatch(/app#1 +its CLOCK IS 1 s AHEAD/);
  expect(faultsOf(await failureOf(scenario, { replay: replayOf(error) }))).toEqual(['clockSkew/ahead']);
});
