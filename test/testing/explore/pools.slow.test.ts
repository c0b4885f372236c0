// One run carries several faults. They neither hide each other's bugs nor raise a false alarm together.

import { expect, test } from 'vitest';
import type { Kvorum } from '../../../src/client/index.js';
import type { Scenario } from '../../../src/testing/index.js';
import { failureOf, faultsOf, only, replayOf, search } from './searches.js';

const text = async (kv: Kvorum, key: string) => (await kv.get(key))?.text();
const directories = ['ants', 'bees', 'cats', 'dogs'];

test('a pool tries what a thorough search tries in fewer runs, and a failure keeps only its cause', async () => {
  const scenario =
    (hasBug: boolean): Scenario =>
    async (world) => {
      const call = world.service('zoo', (kv) => kv);
      for (const name of directories) {
        await call((kv) => (hasBug && name === 'cats' ? kv.increment(`${name}/count`) : kv.put(`${name}/count`, '1')));
      }
      expect(await text(world.kv, 'cats/count')).toBe('1');
    };
  const pooled = await search(scenario(false), { ...only('crashAfter'), runs: 2 });
  const thorough = await search(scenario(false), { ...only('crashAfter'), runs: 5, thorough: true });
  expect(pooled.tried).toHaveLength(4);
  expect(thorough).toMatchObject({ tried: pooled.tried, combinations: 0 });
  expect(pooled.summary).toContain('thorough: true');
  const error = await failureOf(scenario(true));
  expect(error.message).toMatch(/^Run 2 fails with 1 fault/);
  expect(replayOf(error).faults).toEqual([{ kind: 'crashAfter', at: 'zoo: increment cats/count', nth: 1 }]);
});

test('a failure that needs three stacked faults is no bug', async () => {
  let stackedCount = 0;
  const scenario: Scenario = async (world) => {
    let attempts = 0;
    const call = world.service('zoo', (kv) => kv);
    for (const name of directories) await call((kv) => (attempts++, kv.put(`${name}/count`, '1')));
    if (attempts >= directories.length + 3) stackedCount++;
    expect(attempts).toBeLessThan(directories.length + 3);
  };
  const { tried } = await search(scenario, only('crashAfter'));
  expect(stackedCount).toBeGreaterThan(0);
  expect(tried).toHaveLength(4);
});

test('a fault that another has kept from firing runs again', async () => {
  const scenario: Scenario = async (world) => {
    const call = world.service('zoo', (kv) => kv);
    const isNew = await call(async (kv) => (await kv.increment('visits')).value === 1);
    if (!isNew) return;
    await call((kv) => kv.increment('gifts'));
    expect(await text(world.kv, 'gifts')).toBe('1');
  };
  expect(replayOf(await failureOf(scenario, only('crashAfter'))).faults).toMatchObject([
    { at: 'zoo: increment gifts' },
  ]);
});

test('a second error in an attempt does not repair a swallowed one', async () => {
  const scenario: Scenario = async (world) => {
    const call = world.service('zoo', (kv) => kv);
    await call(async (kv) => {
      await kv.put('ants/count', '1').catch(() => undefined);
      await kv.put('bees/count', '1');
    });
    expect(await text(world.kv, 'ants/count')).toBe('1');
  };
  expect(faultsOf(await failureOf(scenario, { ...only('cutOff'), runs: 2 }))).toEqual(['cutOff/brief']);
});

test('the write that should overtake a frozen one is not frozen too', async () => {
  const scenario: Scenario = async (world) => {
    const call = world.service('zoo', (kv) => kv);
    for (const state of ['open', 'closed']) await call((kv) => kv.put('gate', state));
    await world.settle();
    expect(await text(world.kv, 'gate')).toBe('closed');
  };
  expect(faultsOf(await failureOf(scenario, { ...only('freeze'), runs: 2 }))).toEqual(['freeze']);
});

test('a call that begins while another is delayed gets no fault', async () => {
  const scenario: Scenario = async (world) => {
    const call = world.service('zoo', (kv) => kv, { instances: 3 });
    await Promise.all([
      call((kv) => kv.put('gate', 'open')),
      world.kv.clock
        .sleep(500)
        .then(() => call((kv) => kv.batch([{ delete: 'sign' }, { put: 'gate', value: 'closed' }]))),
    ]);
    expect(await text(world.kv, 'gate')).toBe('closed');
  };
  expect(faultsOf(await failureOf(scenario, { ...only('cutOff'), runs: 2 }))).toEqual(['cutOff/brief']);
});

test('no concurrent call is delayed until it repairs the crash after the last write of a key', async () => {
  const scenario: Scenario = async (world) => {
    let published: string | undefined;
    const call = world.service('zoo', (kv) => kv, { instances: 3 });
    const open = call(async (kv) => {
      await kv.put('ants/count', '1');
      await kv.put('gate', 'open');
      published = 'open';
    });
    const close = call(async (kv) => {
      await kv.clock.sleep(20);
      if (await kv.get('done')) return;
      await kv.batch([
        { put: 'gate', value: 'closed' },
        { put: 'done', value: '' },
      ]);
      published = 'closed';
    });
    await Promise.all([open, close]);
    expect(published).toBe(await text(world.kv, 'gate'));
  };
  expect(faultsOf(await failureOf(scenario, { ...only('crashAfter'), runs: 4 }))).toEqual(['crashAfter']);
});

test('the faults of partners and slow responses come before the long outages', async () => {
  const scenario: Scenario = async (world) => {
    const feed = world.partner('farm', () => undefined);
    await world.service('zoo', (kv) => kv)((kv) => kv.put('ants/count', '1').then(feed));
  };
  const faults = (await search(scenario, { runs: 6 })).tried.flatMap((kind) => kind.faults);
  expect(faults).toEqual(expect.arrayContaining(['partnerError', 'partnerNoResponse', 'slow']));
  expect(faults).not.toContain('freeze');
});
