// Within a scenario, ordinary code gets virtual time and seeded randomness. Other code is not affected.

import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { scheduler, setImmediate as nextTick, setInterval as every, setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { Scenario } from '../../../src/testing/index.js';
import { failureOf, only, runOnce, search } from './searches.js';

const listGlobals = () => [
  ...[Date, Date.now, setTimeout, setInterval, setImmediate, clearTimeout, sleep, AbortSignal.timeout],
  ...[Math.random, randomUUID, crypto.randomUUID, performance.now, process.hrtime, process.hrtime.bigint, process.emit],
  process.exit,
];

const oneWrite: Scenario = async (world) => {
  await world.service('writer', (kv) => kv)((kv) => kv.put('a', ''));
};

test('every kind of timer and clock follows virtual time', async () => {
  const waits: Record<string, () => Promise<unknown>> = {
    setTimeout: () => new Promise((resolve) => setTimeout(resolve, 5_000)),
    setInterval: () => new Promise((resolve) => setInterval(resolve, 5_000).unref()),
    promises: () => sleep(5_000),
    promisify: () => promisify(setTimeout)(5_000),
    scheduler: () => scheduler.wait(5_000),
    signal: () => new Promise((resolve) => AbortSignal.timeout(5_000).addEventListener('abort', resolve)),
    abortedSleep: () => expect(sleep(9_000, 0, { signal: AbortSignal.timeout(5_000) })).rejects.toThrow('aborted'),
    async intervals() {
      let count = 0;
      for await (const step of every(1_000, 1)) {
        count += step;
        if (count === 5) break;
      }
    },
    async refresh() {
      await new Promise((resolve) => {
        const timer = setTimeout(resolve, 3_000);
        setTimeout(() => timer.refresh(), 2_000);
      });
    },
  };
  await runOnce(async (world) => {
    const call = world.service('app', (kv) => kv);
    for (const [name, wait] of Object.entries(waits)) {
      await call(async (kv) => {
        const read = () => [Date.now(), +new Date(), performance.now(), Number(process.hrtime.bigint()) / 1e6];
        const before = read();
        await wait();
        expect(
          read().map((ms, index) => Math.round(ms - (before[index] ?? 0))),
          name,
        ).toEqual([5_000, 5_000, 5_000, 5_000]);
        expect(Date.now()).toBe(kv.clock.wallMs());
      });
    }
    const fired: string[] = [];
    clearTimeout(setTimeout(() => fired.push('cleared'), 1));
    clearTimeout(Number(setTimeout(() => fired.push('cleared by number'), 1)));
    setTimeout((word: string) => fired.push(word), 1, 'argument');
    await nextTick();
    await sleep(5);
    expect(fired).toEqual(['argument']);
    expect([new Date(5).getTime(), new Date() instanceof Date]).toEqual([5, true]);
  });
});

test('timers stop with their instance, also if it waits in a partner that uses the client of the scenario', async () => {
  const scenario: Scenario = async (world) => {
    const ticks: number[] = [];
    const call = world.service('app', (kv) => {
      const index = ticks.push(0) - 1;
      const count = () => (ticks[index] = (ticks[index] ?? 0) + 1);
      setInterval(count, 1_000);
      void world.kv.clock.sleep(1_000).then(count);
      return kv;
    });
    await call((kv) => kv.put('a', ''));
    await sleep(2_200);
    expect(ticks.map((count) => count > 0)).toEqual(ticks.length === 2 ? [true, true] : [false, true, true]);
  };
  expect((await search(scenario, { ...only('crashAfter'), runs: 2 })).tried).toMatchObject([
    { faults: ['crashAfter'] },
  ]);
});

test('random values differ between instances and seeds, and repeat with the seed', async () => {
  async function draw(seed: number) {
    const values: unknown[] = [];
    const scenario: Scenario = async (world) => {
      world.service('app', () => {
        values.push(
          randomUUID(),
          crypto.randomUUID(),
          Math.random(),
          randomInt(2 ** 40),
          randomBytes(8).toString('hex'),
        );
        values.push(crypto.getRandomValues(new Uint32Array(2)).join());
      });
      await sleep(1);
    };
    await search(scenario, { replay: { seed, nodes: 1, outageMs: 15_000, faults: [] } });
    return values;
  }
  const first = await draw(1);
  expect(first[0]).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
  expect(await draw(1)).toEqual(first);
  expect(new Set([...first, ...(await draw(2))]).size).toBe(24);
});

test('concurrent searches leave other code in real time, and the last one restores the globals', async () => {
  const before = listGlobals();
  const startMs = Date.now();
  const alone = await search(oneWrite, only('crashAfter'));
  const searches = Promise.all([
    search(oneWrite, only('crashAfter')),
    failureOf(() => expect.unreachable()),
    search(oneWrite, only('crashAfter', 'freeze')),
  ]);
  expect(listGlobals()).not.toEqual(before);
  expect(Date.now()).toBeGreaterThanOrEqual(startMs);
  await sleep(1);
  expect((await searches)[0]).toEqual(alone);
  for (const [index, value] of listGlobals().entries()) expect(value).toBe(before[index]);
});

test('an unhandled rejection during a fault restarts the instance, and does not reach the test runner', async () => {
  const scenario: Scenario = async (world) => {
    world.service('app', (kv) => setTimeout(() => void kv.put('a', ''), 100), { instances: 1 });
    await world.settle();
    expect(await world.kv.get('a')).toBeDefined();
  };
  const { summary } = await search(scenario, { ...only('cutOff'), runs: 3 });
  expect(summary).toMatch(/An unhandled error made an instance restart: app: (UNAVAILABLE|TIMEOUT)/);
});

test('process.exit during a fault restarts the instance, and does not end the test runner', async () => {
  const scenario: Scenario = async (world) => {
    const call = world.service('app', (kv) => kv, { instances: 1 });
    await call((kv) => kv.put('a', '').catch(() => process.exit(3)));
    expect(await world.kv.get('a')).toBeDefined();
  };
  const { summary } = await search(scenario, { ...only('cutOff'), runs: 3 });
  expect(summary).toContain('made an instance restart: app: UNAVAILABLE: app#1 called process.exit(3)');
});

test('a warning after a fault goes into the story, and only one before it is printed', async () => {
  const printed = vi.spyOn(process, 'emitWarning').mockImplementation(() => undefined);
  onTestFinished(() => printed.mockRestore());
  const scenario: Scenario = async (world) => {
    let attempts = 0;
    const call = world.service('app', (kv) => kv);
    await call((kv) => {
      process.emitWarning(`attempt ${++attempts}`);
      return kv.put('a', '');
    });
    expect(attempts).toBe(1);
  };
  expect((await failureOf(scenario, only('crashAfter'))).message).toMatch(/app#2 +warns: attempt 2/);
  expect(new Set(printed.mock.calls.flat())).toEqual(new Set(['attempt 1']));
});

test.each<[string, (fail: () => never) => unknown]>([
  ['a timer', (fail) => setTimeout(fail, 1)],
  ['a promise', (fail) => void Promise.resolve().then(fail)],
  ['a tick', (fail) => process.nextTick(fail)],
  ['the start', (fail) => fail()],
])('an error in %s without a fault fails the scenario', async (_name, start) => {
  const error = await failureOf(async (world) => {
    world.service('app', () =>
      start(() => {
        throw new TypeError('a typo');
      }),
    );
    await world.settle();
  });
  expect(error.message).toContain('The scenario fails without any fault: TypeError: a typo');
});
