// Each fault of `explore` finds a bug that only it can show, and the corrected service passes.

import { describe, expect, test } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import { withVirtualGlobals } from '../../../src/testing/explore/globals/install.js';
import { checkExploreOptions } from '../../../src/testing/explore/options.js';
import { faultKinds } from '../../../src/testing/explore/plan.js';
import { Runner } from '../../../src/testing/explore/search/runner.js';
import { shrink } from '../../../src/testing/explore/search/shrink.js';
import type { Scenario } from '../../../src/testing/index.js';
import { failureOf, faultsOf, only, replayOf, search } from './searches.js';

const text = async (kv: Kvorum, key: string) => (await kv.get(key))?.text();

const deposits =
  (deposit: (kv: Kvorum) => Promise<unknown>): Scenario =>
  async (world) => {
    const call = world.service('bank', (kv) => kv);
    await call(deposit);
    await world.settle();
    expect(await text(world.kv, 'balance')).toBe('5');
  };

const depositOnce = (kv: Kvorum) =>
  kv.transact(async (tx) => {
    if (await tx.get('requests/first')) return;
    tx.put('requests/first', '');
    tx.increment('balance', 5);
  });

describe('a fault of the instance that writes', () => {
  test('crashAfter shows a request that is not idempotent', async () => {
    const error = await failureOf(deposits((kv) => kv.increment('balance', 5)));
    expect(faultsOf(error)).toEqual(['crashAfter']);
  });

  test('a fault finds its write although a library draws another id in each run', async () => {
    let runs = 0;
    const scenario: Scenario = async (world) => {
      const key = `balances/VxStGXR_ZjdHi-myT${'Q'.repeat(runs++)}`;
      await world.service('bank', (kv) => kv)((kv) => kv.increment(key, 5));
      expect(await text(world.kv, key)).toBe('5');
    };
    expect(faultsOf(await failureOf(scenario, only('crashAfter')))).toEqual(['crashAfter']);
  });

  test('crashBefore shows a response that precedes its write', async () => {
    const scenario = deposits(async (kv) => void kv.put('balance', '5').catch(() => undefined));
    expect(faultsOf(await failureOf(scenario, only('crashAfter', 'crashBefore')))).toEqual(['crashBefore']);
  });

  test('each line that writes through a shared helper gets its own faults', async () => {
    const scenario: Scenario = async (world) => {
      let charges = 0;
      const call = world.service('shop', (kv) => kv);
      await call(async (kv) => {
        const save = (step: number) => kv.put('order', 'x'.repeat(step));
        const done = (await text(kv, 'order'))?.length ?? 0;
        if (done < 1) await save(1);
        if (done < 2) await save(2);
        if (done < 3) await save(3);
        if (done < 4) await save(4);
        if (done < 5) await save(5);
        if (done < 6) await save(6);
        if (done < 7) charges++;
        if (done < 7) await save(7);
        if (done < 8) await save(8);
      });
      expect(charges).toBe(1);
    };
    const error = await failureOf(scenario, { ...only('crashBefore'), runs: 9 });
    expect(replayOf(error).faults).toMatchObject([{ nth: 7 }]);
  });

  test('noResponse shows a retry after an unknown outcome, even for the first write of a client', async () => {
    const scenario = deposits((kv) => kv.increment('balance', 5).catch(() => kv.increment('balance', 5)));
    expect(faultsOf(await failureOf(scenario, only('noResponse')))).toEqual(['noResponse/brief']);
  });

  test('cutOff shows a swallowed error, which a retry by the caller would have repaired', async () => {
    const scenario = deposits((kv) => kv.put('balance', '5').catch(() => undefined));
    expect(faultsOf(await failureOf(scenario))).toEqual(['cutOff/brief']);
  });

  test('cutOff shows a failed read that is taken for a missing key', async () => {
    const error = await failureOf(async (world) => {
      await world.kv.put('banned/eve', '');
      const call = world.service('door', (kv) => kv);
      expect(await call((kv) => kv.get('banned/eve').catch(() => undefined))).toBeDefined();
    });
    expect(replayOf(error).faults).toMatchObject([{ kind: 'cutOff', at: 'door: get banned/eve' }]);
  });

  const lockedWrites =
    (isGuarded: boolean, ttlMs: number): Scenario =>
    async (world) => {
      const call = world.service('list', (kv) => (item: string) => {
        const add = async (guard: Parameters<Parameters<Kvorum['withLock']>[1]>[0]) => {
          const items = new Set((await kv.get('list'))?.json() as string[] | undefined).add(item);
          await kv.put('list', JSON.stringify([...items]), { guard: isGuarded ? guard : null });
        };
        return kv.withLock('locks/list', add, { ttlMs });
      });
      await call((add) => add('tea'));
      await call((add) => add('milk'));
      await world.settle();
      expect(await text(world.kv, 'list')).toBe('["tea","milk"]');
    };

  test.each([15_000, 120_000])('freeze outlasts a lock with a TTL of %i ms', async (ttlMs) => {
    const error = await failureOf(lockedWrites(false, ttlMs), only('freeze'));
    expect(faultsOf(error)).toEqual(['freeze']);
    expect(replayOf(error).outageMs).toBe(ttlMs + 5_000);
    expect(error.message).toContain('request the lock locks/list');
  });

  test('the correct services pass all kinds of fault', async () => {
    const { tried } = await search(deposits(depositOnce), { runs: 30 });
    expect(tried.find(({ request }) => request.includes('increment'))?.faults).toEqual(
      expect.arrayContaining([...faultKinds.slice(0, 8)]),
    );
    await search(lockedWrites(true, 15_000), { ...only('freeze', 'cutOff'), runs: 10 });
  });
});

describe('a fault of the watchers or the nodes', () => {
  const cache =
    (handlesResync: boolean): Scenario =>
    async (world) => {
      await world.kv.put('users/ada', '');
      const call = world.service('cache', (kv) => {
        const users = new Set<string>();
        void (async () => {
          for await (const batch of kv.watch({ prefix: 'users/', current: true })) {
            if (handlesResync && batch.kind === 'resync' && batch.isFirst) users.clear();
            for (const { keyText, entry } of batch.events) users[entry === undefined ? 'delete' : 'add'](keyText);
          }
        })();
        return users;
      });
      expect(await call((users) => users.size)).toBe(1);
      await world.kv.delete('users/ada');
      await world.settle();
      expect(await call((users) => users.size)).toBe(0);
    };

  test('compaction shows a watcher that ignores a resync, although it never writes', async () => {
    const error = await failureOf(cache(false));
    expect(faultsOf(error)).toEqual(['compaction/watchers']);
    expect(error.message).toContain('its watch gets a "resync" batch');
    await search(cache(true));
    const { untried } = await search(cache(false), { exclude: ['compaction'] });
    expect(untried).toContain('compaction, which the option exclude names.');
  });

  test.each([1, 2, 3, 4])(
    'lag reaches the live view and the weak reads of either instance, with seed %i',
    async (seed) => {
      const readers = [
        async (kv: Kvorum) => {
          const view = await kv.live({ prefix: 'flags/' });
          return () => view.get('flags/beta');
        },
        (kv: Kvorum) => () => kv.get('flags/beta', { consistency: 'serializable', readFrom: 'nearest' }),
      ];
      for (const reader of readers) {
        const scenario: Scenario = async (world) => {
          const call = world.service('flags', async (kv) => ({ kv, read: await reader(kv) }));
          if (seed % 2 === 0) await call(({ read }) => read());
          await call(({ kv }) => kv.put('flags/beta', 'on'));
          expect(await call(({ read }) => read())).toBeDefined();
        };
        expect(replayOf(await failureOf(scenario, { ...only('lag'), seed })).faults).toMatchObject([{ kind: 'lag' }]);
      }
    },
  );

  test('failover shows a timeout that is shorter than an election', async () => {
    const scenario = deposits((kv) => kv.put('balance', '5', { timeoutMs: 20 }).catch(() => undefined));
    expect(faultsOf(await failureOf(scenario, only('failover')))).toEqual(['failover']);
  });
});

describe('several faults', () => {
  test('a write that occurs only during recovery gets its own faults', async () => {
    const scenario: Scenario = async (world) => {
      const call = world.service('jobs', (kv) => async () => {
        if (await kv.get('started')) await kv.increment('recoveries');
        await kv.put('started', '');
      });
      await call((run) => run());
      await world.settle();
      expect(Number((await text(world.kv, 'recoveries')) ?? 0)).toBeLessThan(2);
    };
    // Two single faults, and the first fault during recovery: no pair is sampled.
    const error = await failureOf(scenario, { ...only('crashAfter'), runs: 4 });
    expect(replayOf(error).faults.map(({ at }) => at)).toEqual(['jobs: put started', 'jobs: increment recoveries']);
  });

  test('pairs show a bug that needs the same fault twice', async () => {
    const scenario: Scenario = async (world) => {
      const call = world.service('jobs', (kv) => kv);
      await call((kv) => kv.increment('attempts'));
      expect(Number(await text(world.kv, 'attempts'))).toBeLessThan(3);
    };
    expect(faultsOf(await failureOf(scenario, only('crashAfter', 'crashBefore')))).toEqual([
      'crashAfter',
      'crashAfter',
    ]);
  });

  test('a fault is weakened to the mildest one that fails the same assertion', async () => {
    const weaken = (scenario: Scenario, at: string) =>
      withVirtualGlobals(async () => {
        const runner = new Runner(scenario, checkExploreOptions({ log: () => undefined }));
        const plan = { seed: 1, nodes: 1, outageMs: 15_000, faults: [{ kind: 'noResponse', at, nth: 1 }] } as const;
        const limits = { usualOutageMs: plan.outageMs, excludedKinds: [] };
        return (await shrink(runner, await runner.run(plan), limits)).firedFaults;
      });
    const swallows = deposits((kv) => kv.put('balance', '5').catch(() => kv.put('balance', 'unknown')));
    expect(await weaken(swallows, 'bank: put balance')).toMatchObject([{ kind: 'cutOff', variant: 'brief' }]);
    // The milder cutOff fails too, but at the other assertion.
    const twoAssertions: Scenario = async (world) => {
      const call = world.service('bank', (kv) => kv, { retry: () => false });
      const response = await call((kv) => kv.put('a', '')).catch(() => undefined);
      expect(await world.kv.get('a')).toBeDefined();
      expect(response).toBeDefined();
    };
    expect(await weaken(twoAssertions, 'bank: put a')).toMatchObject([{ kind: 'noResponse', variant: 'brief' }]);
  });

  test('a recovery that takes a minute is no failure', async () => {
    const scenario: Scenario = async (world) => {
      const call = world.service(
        'mailer',
        (kv) => {
          void (async () => {
            for (;;) {
              await kv.clock.sleep(1_000);
              const claimedMs = Number(await text(kv, 'claim'));
              if (Date.now() > claimedMs + 60_000) await kv.batch([{ put: 'sent', value: '' }, { delete: 'claim' }]);
            }
          })();
          return async () => {
            if (await kv.get('claim')) return;
            await kv.put('claim', String(Date.now()));
            await kv.batch([{ put: 'sent', value: '' }, { delete: 'claim' }]);
          };
        },
        { instances: 1 },
      );
      await call((send) => send());
      await world.settle();
      expect(await world.kv.get('sent')).toBeDefined();
    };
    const { tried } = await search(scenario, { ...only('crashAfter'), runs: 6 });
    expect(tried.filter(({ isRecovery }) => isRecovery)).toMatchObject([{ faults: ['crashAfter'] }]);
  });
});
