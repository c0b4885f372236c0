// What `explore` says about a failure, a pass and a bad scenario.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { log, rateLimiter, task } from '../../../src/kit/index.js';
import { explore, type ExploreOptions, type ExploreWorld, type Scenario } from '../../../src/testing/index.js';
import { failureOf, only, replayOf, runOnce, search } from './searches.js';

const sourceLines = readFileSync(new URL(import.meta.url), 'utf8').split('\n');
const lineOf = (marker: string) =>
  `reports.slow.test.ts:${sourceLines.findIndex((line) => line.endsWith(`// ${marker}`)) + 1}`;

const orders =
  (order: (kv: Kvorum, id: string) => Promise<unknown>, ids = ['ada']): Scenario =>
  async (world) => {
    const call = world.service('shop', (kv) => kv);
    for (const id of ids) await call((kv) => order(kv, id));
    await world.settle();
    expect({ sold: (await world.kv.get('sold'))?.json() }).toEqual({ sold: ids.length });
  };

const orderTwice = (kv: Kvorum, id: string) =>
  kv.transact(async (tx) => {
    tx.put(`orders/${id}`, 'new');
    tx.increment('sold');
    await tx.get('stock');
  });

const orderOnce = (kv: Kvorum, id: string) =>
  kv.transact(async (tx) => {
    if (await tx.get(`orders/${id}`)) return;
    tx.put(`orders/${id}`, 'new');
    tx.increment('sold');
  });

describe('a failure', () => {
  test('tells its story with source lines, and keeps the diff of the assertion', async () => {
    const sell = (kv: Kvorum) => kv.transact(async (tx) => tx.increment('sold', (await tx.get('price')) ? 2 : 1)); // sell
    const error = await failureOf(orders(sell));
    expect(error).toMatchObject({ name: 'AssertionError', actual: { sold: 2 }, expected: { sold: 1 }, showDiff: true });
    const lines = error.message.split('\n').map((line) => line.replace(/ +[\d.]+ s +/, ' ').replace(/ +/g, ' '));
    expect(lines[0]).toBe('Run 2 fails with 1 fault: expected { sold: 2 } to deeply equal { sold: 1 }');
    expect(lines).toContain(`! shop#1 CRASHES after: increment sold by 1 → 1 (${lineOf('sell')})`);
    expect(lines).toContain(` shop#2 increment sold by 1 → 2 (${lineOf('sell')})`);
    expect(error.stack).toContain('CRASHES after');
  });

  test('of a long run fits on one screen, and shows the order that the fault hit', async () => {
    const ids = Array.from({ length: 30 }, (_, index) => `o${index + 10}`);
    const scenario = orders((kv, id) => (id === 'o39' ? orderTwice(kv, id) : orderOnce(kv, id)), ids);
    const { message } = await failureOf(scenario, only('crashAfter'));
    expect(message.split('\n').length).toBeLessThanOrEqual(30);
    expect(message.match(/put orders\/o39/g)).toHaveLength(2);
  });

  test("puts the kit's keys into words, and escapes the user's text", async () => {
    const { message } = await failureOf(async (world) => {
      let charges = 0;
      const call = world.service('shop', (kv) => {
        const checkouts = task(kv, 'checkouts/', { input: z.null() });
        checkouts.work(async (_input, { step }) => {
          await step('pay', { run: () => world.note(`charge\n\x1b[2J ${++charges}`) });
        });
        return { checkouts, events: log(kv, 'events/', { Placed: z.null() }) };
      });
      const placed = { type: 'Placed', data: null } as const;
      await call(async ({ events }) => await events.append('o1', [placed], { expected: 0 })); // append
      await call(({ checkouts }) => checkouts.start(null, { id: 'o1' }));
      await world.settle();
      expect(charges).toBe(1);
    }, only('crashBefore'));
    expect(message).toContain(`append event "Placed" to stream o1 in events/ → ok  (${lineOf('append')})`);
    expect(message).toContain('queue task o1 in checkouts/');
    expect(message).toContain('claim task o1 in checkouts/');
    expect(message).toContain('CRASHES before: saga o1 finishes step "pay" in checkouts/');
    expect(message).toContain('charge\\n\\x1b[2J 2');
  });

  test('is the same for the same seed, and its line replays it until the bug is fixed or the write is gone', async () => {
    const error = await failureOf(orders(orderTwice), { seed: 7 });
    expect((await failureOf(orders(orderTwice), { seed: 7 })).message).toBe(error.message);
    const replay = replayOf(error);
    const replayed = await failureOf(orders(orderTwice), { replay });
    expect(replayed.message).toBe(error.message.replace(/^Run \d+/, 'The replay'));
    expect(await search(orders(orderOnce), { replay })).toMatchObject({ runs: 1 });
    const stale = await failureOf(
      orders((kv) => kv.put('sold', '1')),
      { replay },
    );
    expect(stale.message).toMatch(/^the replay is out of date: its fault crashAfter no longer fires/);
  });

  test.each([
    [5_000, 5_200],
    [5_150, 5_300],
    [5_300, 5_500],
  ])('that 0.9.0 has saved sees a TTL of %i ms expire when it did in that release', async (ttlMs, takenOverMs) => {
    const faults = [{ kind: 'crashAfter', at: 'shop: lock till/*', nth: 1 }] as const;
    const scenario: Scenario = async (world) => {
      const startMs = Date.now();
      await world.service('shop', (kv) => kv)((kv) => kv.withLock('till', () => kv.put('sold', '1'), { ttlMs }));
      expect(Date.now() - startMs).toBeCloseTo(takenOverMs, -2);
    };
    await search(scenario, { replay: { seed: 1, nodes: 1, outageMs: 15_000, faults } });
  });

  test.each<[string, (kv: Kvorum) => unknown]>([
    ['TTL', (kv) => kv.lock('sweeper', { ttlMs: 300_000 })],
    ['timer', (kv) => kv.clock.setTimer(300_000, () => undefined)],
  ])('names a %s that is longer than the wait for a recovery', async (name, start) => {
    const scenario: Scenario = async (world) => {
      world.service('sweeper', start, { instances: 1 });
      await world.service('shop', (kv) => kv)((kv) => kv.increment('sold'));
      expect((await world.kv.get('sold'))?.text()).toBe('1');
    };
    const { message } = await failureOf(scenario, only('crashAfter'));
    expect(message).toContain(`A ${name} of 300 s is in use, but explore waits only two minutes`);
  });

  test('that hangs after a fault says what it waits for', async () => {
    const { message } = await failureOf(async (world) => {
      const call = world.service('shop', (kv) => async () => {
        while (await kv.get('busy')) await kv.clock.sleep(30_000);
        await kv.put('busy', '');
        await kv.delete('busy');
      });
      await call((work) => work()); // hang
    });
    expect(message).toMatch(/^Run 2 hangs with 1 fault/);
    expect(message).toContain(`it waits for a call to shop (${lineOf('hang')})`);
  });
});

describe('the caller', () => {
  test.each([
    ['Vitest', () => expect(1).toBe(2)],
    ['node:assert', () => assert.equal(1, 2)],
  ])('never retries a failed assertion of %s, even if the scenario catches it', async (_name, check) => {
    let attempts = 0;
    const scenario: Scenario = async (world) => {
      attempts = 0;
      const call = world.service('shop', () => undefined, { retry: () => true });
      await call(() => (attempts++, check())).catch(() => undefined);
    };
    expect(await failureOf(scenario)).toMatchObject({ name: 'AssertionError', actual: 1, expected: 2 });
    expect(attempts).toBe(1);
  });

  test('retries the errors that the user chooses, at the other instance', async () => {
    await runOnce(async (world) => {
      const retry = (error: unknown) => (error as Error).message === 'busy';
      let started = 0;
      const call = world.service('shop', () => ++started, { retry });
      const seen: number[] = [];
      const request = (instance: number) => Promise.reject(new Error(seen.push(instance) < 3 ? 'busy' : 'sold out'));
      await expect(call(request)).rejects.toThrow('sold out');
      expect(seen).toEqual([1, 2, 1]);
    });
  });

  test('waits for a slow instance that has no fault, and passes on its error', async () => {
    await runOnce(async (world) => {
      let attempts = 0;
      const call = world.service('shop', (kv) => kv);
      const request = (kv: Kvorum) => kv.clock.sleep(30_000).then(() => Promise.reject(new Error(`no ${++attempts}`)));
      await expect(call(request)).rejects.toThrow('no 1');
    });
  });
});

describe('a pass', () => {
  test('says what was tried and what was not, and names count as ids', async () => {
    const lines: string[] = [];
    const scenario = orders(
      async (kv, id) => {
        await orderOnce(kv, id);
        await kv.put(`seen/${id}`, '', { ttlMs: 3_600_000 });
      },
      ['ada', 'bob'],
    );
    const result = await explore(scenario, {
      exclude: ['lag'],
      runs: 3,
      thorough: true,
      log: (line) => lines.push(line),
    });
    expect(result).toMatchObject({ runs: 3, combinations: 0, outageMs: 15_000 });
    expect(result.tried).toEqual([
      { request: 'shop: put orders/ada, increment sold', faults: ['crashAfter'], isRecovery: false },
      { request: 'shop: put seen/ada', faults: ['crashAfter'], isRecovery: false },
    ]);
    expect(result.untried.join('\n')).toMatch(
      /^lag, which.*\n\d+ planned faults beyond the option runs[^]*a TTL of 3\d\d\d s/,
    );
    expect(result.summary).not.toContain('settle');
    expect(lines.at(-1)).toBe(result.summary);
  });

  test("aims faults at the user's reads under the name of a lock, but not at the lock's search of its queue", async () => {
    const reads = new Set<string>();
    const scenario: Scenario = async (world) => {
      const call = world.service('app', (kv) => kv);
      const contend = (kv: Kvorum) => kv.withLock('orders', () => kv.clock.sleep(100));
      const holding = call((kv) => kv.withLock('orders', () => kv.clock.sleep(2_000)));
      await world.kv.clock.sleep(500);
      // Without history, a contender that has not read the whole queue must search its keys.
      await world.kv.compact((await world.kv.put('other', '')).revision);
      const observe = (kv: Kvorum): Kvorum => {
        const [txn, changesSince] = [kv.txn.bind(kv), kv.changesSince.bind(kv)];
        kv.txn = (request, options) => (request.success?.length === 17 && reads.add('keys'), txn(request, options));
        kv.changesSince = (position, options) => (reads.add('history'), changesSince(position, options));
        return kv;
      };
      await Promise.all([holding, ...Array.from({ length: 8 }, () => call((kv) => contend(observe(kv))))]);
      await call(async (kv) => {
        const { revision } = await kv.put('other', '');
        await kv.get('orders/42');
        await kv.range({ prefix: 'orders/' }).all();
        await kv.changesSince({ revision }, { prefix: 'orders/' });
      });
    };
    const { tried } = await search(scenario, only('slow'));
    expect([...reads].sort()).toEqual(['history', 'keys']);
    const hitReads = tried.filter(({ request }) => /orders\/|check who/.test(request));
    expect(hitReads.map(({ request, faults }) => `${faults.join()} at ${request}`).sort()).toEqual([
      'slow at app: changes orders/',
      'slow at app: get orders/*',
      'slow at app: range orders/',
    ]);
  });

  test.each([false, true])('with thorough: %s, says whether it left out a fault of the same tick', async (thorough) => {
    const scenario: Scenario = (world) =>
      world.service('app', (kv) => kv)((kv) => kv.withLock('till', () => undefined));
    const { tried, summary } = await search(scenario, { ...only('crashBefore'), runs: 3, thorough });
    const second = thorough ? 'app: request the lock *' : 'app: revoke a lease';
    expect(tried.slice(0, 2).map(({ request }) => request)).toEqual(['app: take a lease', second]);
    expect(summary.includes('Not tried: some kinds of fault at the writes of locks and of the kit')).toBe(!thorough);
  });

  test('names the faults during recovery that it has dropped', async () => {
    let hasRepaired = false;
    const scenario: Scenario = async (world) => {
      let attempts = 0;
      const call = world.service('app', (kv) => kv);
      await call(async (kv) => {
        // Only the first run with a fault makes this write.
        if (++attempts > 1 && !hasRepaired) hasRepaired = Boolean(await kv.put('repairs/first', ''));
        await kv.put('a', '');
      });
    };
    const { summary } = await search(scenario, only('crashAfter', 'crashBefore', 'noResponse'));
    expect(summary).toMatch(
      /Not tried: \d+ faults whose request did not recur: crashAfter at "app: put repairs\/first" during recovery, crashBefore at/,
    );
  });

  test.each([
    ["the user's own keys", false, false, false],
    ['a lock', true, false, true],
    ['a lock, in a thorough search', true, true, false],
  ])('says whether the writes of %s got fewer faults', async (_name, hasLock, thorough, isReduced) => {
    const scenario: Scenario = async (world) => {
      const call = world.service('app', (kv) => kv);
      for (const key of ['a', 'b'])
        await call(async (kv) => await (hasLock ? kv.withLock('lock', () => kv.put(key, '')) : kv.put(key, '')));
    };
    const { summary } = await search(scenario, { runs: 2, thorough });
    expect(summary.includes('Not tried: some kinds of fault at the writes of locks and of the kit')).toBe(isReduced);
  });

  test("has outages that outlast the user's TTLs, even on a lease of the rate limiter, but not the limiter's keys", async () => {
    const outageMsWith = async (write: (kv: Kvorum) => unknown): Promise<number> => {
      const scenario: Scenario = (world) =>
        world.service(
          'app',
          (kv) => kv,
        )(async (kv) => {
          await rateLimiter(kv, 'rates/', { limit: 5, windowMs: 1_000 }).take('ada');
          await write(kv);
        });
      return (await search(scenario, { runs: 1 })).outageMs;
    };
    expect(await outageMsWith((kv) => kv.put('a', ''))).toBe(15_000);
    expect(await outageMsWith((kv) => kv.put('a', '', { ttlMs: 61_000 }))).toBeGreaterThan(61_000);
    expect(await outageMsWith((kv) => kv.increment('a', 1, { ttlMs: 61_000 }))).toBeGreaterThan(61_000);
  });

  test("names a rate limiter's window that no outage outlasts, and does not call it a TTL", async () => {
    const scenario: Scenario = (world) =>
      world.service('app', (kv) => rateLimiter(kv, 'rates/', { limit: 5, windowMs: 600_000 }))((rates) =>
        rates.take('ada'),
      );
    const { summary } = await search(scenario, { runs: 1 });
    expect(summary.match(/although .*/g)).toEqual(['although a rate limiter has a longer window.']);
  });

  test.each([
    ['never', false, 'Not tried: what an instance does after an outage'],
    ['only before its call', true, 'Not tried: any fault at 1 write after the last world.settle()'],
  ])('of a scenario that settles %s says what that leaves out', async (_name, settles, sentence) => {
    const scenario: Scenario = async (world) => {
      const call = world.service('app', (kv) => kv.put('started', '').then(() => kv));
      if (settles) await world.settle();
      await call((kv) => kv.put('a', ''));
    };
    expect((await search(scenario, { runs: 2 })).summary).toContain(sentence);
  });
});

describe('a bad scenario', () => {
  const causes = /module state.*real I\/O/;
  const write = (world: ExploreWorld, key: string) => world.service('app', (kv) => kv)((kv) => kv.put(key, ''));

  test('that fails without a fault says so', async () => {
    const error = await failureOf(orders((kv) => kv.put('sold', '7')));
    expect(error.message).toMatch(/^The scenario fails without any fault/);
    expect(error.message).toMatch(causes);
    expect(error).toMatchObject({ actual: { sold: 7 } });
  });

  test('that hangs says so', async () => {
    const { message } = await failureOf((world) => world.service('app', () => new Promise(() => undefined))(() => 1));
    expect(message).toMatch(/^The scenario hangs without any fault.*the start function of app has not returned/);
    expect(message).toMatch(causes);
  });

  test('that waits for the clock in a loop says so', async () => {
    const spin = () => {
      const endMs = Date.now() + 5;
      while (Date.now() < endMs) continue; // spin
    };
    const { message } = await failureOf((world) => world.service('app', (kv) => kv)(spin));
    expect(message).toContain(`hangs without any fault: app#1 waits for the clock in a loop (${lineOf('spin')})`);
  });

  test.each<[string, (world: ExploreWorld, run: number) => Promise<unknown>, RegExp]>([
    [
      'in a key',
      (world, run) => write(world, `k/${run}`),
      /the first has an extra put k\/1, and the second has an extra put k\/2/,
    ],
    ['in its result', (world, run) => write(world, 'k').then(() => expect(run).toBe(1)), /only the second run/],
    ['only once', (world, run) => write(world, 'k').then(() => expect(run).not.toBe(4)), /its repetition did not/],
  ])('that differs between runs %s says so', async (_name, scenario, difference) => {
    let runs = 0;
    const { message } = await failureOf((world) => scenario(world, ++runs));
    expect(message).toMatch(/^The scenario differs between two runs/);
    expect(message).toMatch(difference);
    expect(message).toMatch(causes);
  });

  test('without a request does not pass', async () => {
    await expect(search((world) => world.kv.put('a', ''))).rejects.toThrow('no request that a fault could hit');
  });

  test('can be aborted in the middle of a run', async () => {
    const controller = new AbortController();
    const scenario: Scenario = async (world) => {
      controller.abort('enough');
      await write(world, 'k');
      expect.unreachable();
    };
    await expect(search(scenario, { signal: controller.signal })).rejects.toMatchObject({
      code: 'ABORTED',
      cause: 'enough',
    });
  });

  const replay = { seed: 1, nodes: 1, outageMs: 15_000, faults: [] };
  test.each<[unknown, string]>([
    [{ run: 5 }, 'run is not an option of explore'],
    [{ thorough: 'yes' }, 'thorough must be'],
    [{ runs: 0 }, 'runs must be an integer 1 .. 100000'],
    [{ exclude: ['crash'] }, 'is not a kind of fault; the kinds are crashAfter'],
    [{ include: 'clockSkew' }, 'include must be an array'],
    [only(), 'leaves nothing to try'],
    [{ replay: 'seed 1' }, 'replay takes an object'],
    [{ replay: { ...replay, seed: undefined } }, 'replay.seed must be an integer'],
    [{ replay: { ...replay, faults: [{ kind: 'lag', at: 'a', nth: 1 }] } }, 'replay.nodes must be 3'],
    [
      { replay: { ...replay, faults: [{ kind: 'freeze', variant: 'brief', at: 'a', nth: 1 }] } },
      'not a variant of freeze',
    ],
  ])('with the options %j is rejected', async (options, message) => {
    await expect(search(() => undefined, options as ExploreOptions)).rejects.toThrow(message);
  });
});
