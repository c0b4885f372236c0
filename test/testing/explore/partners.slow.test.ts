// A wrapped fake gets faults, and its calls appear in the story.

import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { ExploreFault, FaultKind, PartnerFailure, Scenario } from '../../../src/testing/index.js';
import { failureOf, faultsOf, only, runOnce, search } from './searches.js';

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
