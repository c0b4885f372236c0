// A wrapped fake gets faults, and its calls appear in the story.

import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { rateLimiter, task } from '../../../src/kit/index.js';
import type { ExploreFault, FaultKind, PartnerFailure, Scenario } from '../../../src/testing/index.js';
import { failureOf, faultsOf, only, replayOf, runOnce, search } from './searches.js';

type Charge = (key: string, options?: { signal: AbortSignal }) => Promise<unknown>;

const withFault = (fault: Omit<ExploreFault, 'nth'>) => ({
  replay: { seed: 1, nodes: 1, outageMs: 15_000, faults: [{ ...fault, nth: 1 }] },
});

const payment =
  (pay: (charge: Charge) => Promise<unknown>): Scenario =>
  async (world) => {
    const keys = new Set<string>();
    const charge: Charge = async (key) => keys.add(key).size;
    const bank = world.partner('bank', { charges: { create: charge } });
    await world.service('shop', () => undefined)(() => pay(bank.charges.create));
    await world.settle();
    expect(keys.size).toBe(1);
  };

const withFreshKey = (charge: Charge) => charge(crypto.randomUUID());

test.each<[FaultKind, string, (charge: Charge) => Promise<unknown>, RegExp]>([
  ['partnerError', '', (charge) => charge('o1').catch(() => 0), /FAILS before: call bank.charges.create\('o1'\)/],
  ['partnerNoResponse', '', withFreshKey, /LOSES THE RESPONSE to: .* → 1[^]*was reset[^]*call bank.* → 2/],
  ['crashAfter', '', withFreshKey, /CRASHES after: call bank[^]*The partner executed this call/],
  ['partnerDelay', '/long', withFreshKey, /TAKES 15 s to get[^]*retries at shop#2/],
  [
    'partnerDelay',
    '',
    (charge) => charge('o1', { signal: AbortSignal.timeout(500) }).catch(() => charge('o2')),
    /WAITS 1 s for the response to/,
  ],
])('%s%s shows its bug', async (kind, variant, pay, story) => {
  const error = await failureOf(payment(pay), only(kind));
  expect(faultsOf(error)).toEqual([kind + variant]);
  expect(error.message).toMatch(story);
});

test('a call with an idempotency key passes', async () => {
  const { tried, summary } = await search(payment((charge) => charge('o1')));
  const faults = ['crashAfter', 'partnerError', 'partnerNoResponse', 'partnerDelay', 'stickyCaller'];
  expect(tried).toEqual([{ request: 'shop: call bank.charges.create', faults, isRecovery: false }]);
  expect(summary).not.toContain('world.partner');
});

test.each(['partnerError', 'partnerNoResponse'] as const)('the user supplies the result of %s', async (kind) => {
  const scenario: Scenario = async (world) => {
    const seen: unknown[] = [];
    const failure = (call: PartnerFailure) => (seen.push(call), new Response('', { status: 503 }));
    const fetch = world.partner('api', (url: string) => (seen.push(url), new Response('')), { failure });
    const { status } = await world.service('app', () => undefined)(() => fetch('/mail'));
    expect(status).toBe(503);
    expect(seen).toEqual([...(kind === 'partnerError' ? [] : ['/mail']), { kind, method: '', args: ['/mail'] }]);
  };
  await search(scenario, withFault({ kind, at: 'app: call api' }));
});

test('a fake finishes its work after its caller has died', async () => {
  await runOnce(async (world) => {
    let sentCount = 0;
    const send = world.partner('mail', () => sleep(500).then(() => sentCount++));
    const call = world.service('app', () => undefined);
    await call(() => {
      void send().then(() => sentCount++);
      process.kill(process.pid, 'SIGKILL');
    });
    await world.settle();
    expect(sentCount).toBe(1);
  });
});

test('a class keeps its private fields, its data and its errors', async () => {
  class Bank {
    readonly charges: number[] = [];
    #limit = 5;
    charge(cents: number): number {
      if (cents > this.#limit) throw new RangeError('declined');
      return this.charges.push(cents);
    }
  }
  await runOnce(async (world) => {
    const bank = world.partner('bank', Object.freeze(new Bank()));
    const call = world.service('shop', () => undefined);
    expect(await call(() => bank.charge(5))).toBe(1);
    await expect(call(() => bank.charge(6))).rejects.toThrow(RangeError);
    expect([await bank.charge(1), bank.charges, bank instanceof Bank]).toEqual([2, [5, 1], true]);
  });
});

test('an assertion in a fake fails the run, although the service swallows it', async () => {
  const error = await failureOf(async (world) => {
    const check = world.partner('bank', () => expect(1).toBe(2));
    await world.service('shop', () => undefined)(() => check().catch(() => undefined));
  });
  expect(error).toMatchObject({ actual: 1, expected: 2 });
});

test('bad arguments are rejected', async () => {
  await runOnce((world) => {
    expect(() => world.partner('a b', {})).toThrow('the name of a partner must have');
    expect(() => world.partner('bank', new Map())).toThrow('a function or an object with methods');
    expect(() => world.partner('bank', {}, { failure: 503 as never })).toThrow('failure must be a function');
    world.partner('bank', {});
    expect(() => world.partner('bank', {})).toThrow('the name bank is taken');
  });
});

test('a partner gets the arguments as they were at the call', async () => {
  await search(async (world) => {
    const received: unknown[] = [];
    const send = world.partner('mail', (mail: { to: string[] }) => void received.push(...mail.to));
    await world.service(
      'news',
      () => undefined,
    )(async () => {
      const to = ['ada'];
      const sent = send({ to });
      to.length = 0;
      await sent;
    });
    expect(received).toContain('ada');
  }, only('partnerError'));
});

describe('a partner that stays down', () => {
  const down = withFault({ kind: 'partnerError', variant: 'long', at: 'shop: call bank.charges.create' });
  const retrying = (tries: number, pauseMs: (retry: number) => number) => async (charge: Charge) => {
    for (let retry = 0; retry < tries; retry++) {
      if (await charge('o1').catch(() => false)) return;
      await sleep(pauseMs(retry));
    }
  };

  test('is found by the search, and the story counts the failed calls', async () => {
    const error = await failureOf(payment(retrying(5, () => 100)), only('partnerError'));
    expect(faultsOf(error)).toEqual(['partnerError/long']);
    expect(error.message).toMatch(/GOES DOWN before[^]*the partner failed 5 calls/);
  });

  test('outlasts the 11 tries of p-retry, but not a loop that never gives up', async () => {
    const { message } = await failureOf(payment(retrying(11, (retry) => (retry < 10 ? 1_000 * 2 ** retry : 0))), down);
    expect(message).toContain('failed 11 calls in 1023 s');
    await search(payment(retrying(Infinity, () => 1_000)), down);
  });

  test('does not outlast the attempts of a task, and is combined with no fault that would take the last', async () => {
    const scenario: Scenario = async (world) => {
      const bank = world.partner('bank', { charge: () => undefined, confirm: () => undefined });
      const start = (kv: Kvorum) => {
        const charges = task(kv, 'charges/', { input: z.null() });
        const worker = charges.work(async (_input, { tx }) => {
          await bank.charge();
          await bank.confirm();
          tx.put('paid', '');
        });
        worker.on('error', () => undefined);
        return charges;
      };
      await world.service('shop', start, { instances: 1 })((charges) => charges.start(null));
      await world.settle();
      expect(await world.kv.get('paid')).toBeDefined();
    };
    await search(scenario, { ...only('partnerError'), thorough: true });
  });
});

describe('a webhook', () => {
  const subscription =
    (handle: (kv: Kvorum, version: number) => Promise<unknown>, expected: string): Scenario =>
    async (world) => {
      const call = world.service('shop', (kv) => kv);
      const billing = world.partner('billing', { change: (version: number) => void call((kv) => handle(kv, version)) });
      await billing.change(1);
      await sleep(200);
      await call(() => billing.change(2));
      await world.settle();
      expect((await world.kv.get('plan'))?.text()).toBe(expected);
    };
  const overwrite = (kv: Kvorum, version: number) => kv.put('plan', String(version));
  const addUnlessSeen = async (kv: Kvorum, version: number) => {
    if (await kv.get(`seen/${version}`)) return;
    await kv.txn({
      success: [
        { put: `seen/${version}`, value: '' },
        { increment: 'plan', by: version },
      ],
    });
  };

  test.each<[string, Scenario, RegExp]>([
    [
      'webhookDelay',
      subscription(overwrite, '2'),
      /billing +its WEBHOOK IS 1 s LATE[^]*Other calls of the partner arrived before/,
    ],
    ['webhookRepeat', subscription(addUnlessSeen, '3'), /SENT TWICE at once[^]*got this call of the partner twice/],
    ['webhookRepeat/long', subscription(overwrite, '2'), /TWICE, 15 s apart[^]*plan = 2[^]*plan = 1/],
  ])('%s shows its bug, and replays', async (fault, scenario, story) => {
    const error = await failureOf(scenario, only(fault.split('/')[0] as FaultKind));
    expect(faultsOf(error)).toEqual([fault]);
    expect((await failureOf(scenario, { replay: replayOf(error) })).message).toMatch(story);
  });

  test.each([30_000, 120_000])("is repeated after a rate limiter's window of %i ms", async (windowMs) => {
    const addOncePerWindow = async (kv: Kvorum, version: number) => {
      const { allowed } = await rateLimiter(kv, 'seen/', { limit: 1, windowMs }).take(String(version));
      if (allowed) await kv.increment('plan', version);
    };
    const error = await failureOf(subscription(addOncePerWindow, '3'), only('webhookRepeat'));
    expect(faultsOf(error)).toEqual(['webhookRepeat/long']);
    // The margin is 5 s, and up to 5 s by which the TTL of the keys is rounded up.
    expect(replayOf(error).outageMs).toBeGreaterThanOrEqual(windowMs + 5_000);
    expect(replayOf(error).outageMs).toBeLessThanOrEqual(windowMs + 10_000);
  });

  test('that keeps the newest version passes', async () => {
    const keepNewest = (kv: Kvorum, version: number) =>
      kv.update('plan', (entry) => String(Math.max(version, Number(entry?.text() ?? 0))));
    const { tried } = await search(subscription(keepNewest, '2'), {
      ...only('webhookDelay', 'webhookRepeat'),
      runs: 9,
    });
    expect(tried).toMatchObject([{ request: 'billing: call shop', faults: ['webhookDelay', 'webhookRepeat'] }]);
  });
});
