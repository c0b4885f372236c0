// The story keeps the requests and the parts of values that show the cause.

import assert from 'node:assert/strict';
import { expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import { log, once, task } from '../../../src/kit/index.js';
import { LogKeys } from '../../../src/kit/log/layout.js';
import { sealValue } from '../../../src/kit/log/trim-streams.js';
import type { FaultKind, Scenario } from '../../../src/testing/index.js';
import { failureOf, only, replayOf } from './searches.js';

const staleCache: Scenario = async (world) => {
  await world.kv.put('prices/tea', '4');
  const call = world.service('shop', (kv) => {
    const mails = task(kv, 'mails/', { input: z.string() });
    mails.work(async (to, { tx }) => tx.put(`sent/${to}`, ''));
    return {
      async label() {
        if (!(await kv.get('labels/1'))) await kv.put('labels/1', `${(await kv.get('prices/tea'))?.text()} euros`);
        return (await kv.get('labels/1'))?.text();
      },
      reprice: () => kv.batch([{ put: 'prices/tea', value: '5' }, { delete: 'labels/1' }]),
      mail: (to: string) => kv.withLock(`locks/${to}`, () => mails.start(to)),
    };
  });
  await Promise.all([
    call((shop) => shop.label()),
    world.kv.clock.sleep(50).then(() => call((shop) => shop.reprice())),
  ]);
  for (const to of ['ada', 'bob', 'cyd', 'dan', 'eve', 'fay']) await call((shop) => shop.mail(to));
  await world.settle();
  assert.ok((await call((shop) => shop.label())) === '5 euros', 'the lock on the task is in the queue');
};

test("the keys of a race come before the kit's work, and an option shows all of it", async () => {
  const error = await failureOf(staleCache, only('slow'));
  expect(error.message).toMatch(/get prices\/tea → 4[^]*put prices\/tea = 5[^]*put labels\/1 = 4[^]*get labels\/1 → 4/);
  expect(error.message).toContain('less related lines are left out; the option fullStory: true shows them');
  const { message } = await failureOf(staleCache, { replay: replayOf(error), fullStory: true });
  expect(message.match(/release the lock/g)).toHaveLength(6);
  expect(message).not.toContain('left out');
});

test('equal reads of two source lines are both shown, and those of a loop once', async () => {
  const { message } = await failureOf(async ({ kv }) => {
    for (let count = 0; count < 3; count++) await kv.get('k');
    assert.ok(await kv.get('k'));
  });
  expect(message.match(/get k → nothing/g)).toHaveLength(2);
});

test('a transaction whose nested conditions fail is not called ok', async () => {
  const { message } = await failureOf(async ({ kv }) => {
    const claim = { compare: [{ key: 'k', exists: false }], success: [{ put: 'k', value: 'mine' }] };
    for (let count = 0; count < 2; count++) await kv.txn({ success: [{ transaction: claim }] });
    assert.fail('the end');
  });
  expect(message).toMatch(/put k = mine → ok[^]*put k = mine → condition failed/);
});

test('a worker that closes is not said to register, and the full story has whole responses', async () => {
  const text = 'x'.repeat(300);
  const scenario: Scenario = async (world) => {
    const call = world.service(
      'mail',
      (kv) => {
        const mails = task(kv, 'mails/', { input: z.string() });
        const worker = mails.work(() => kv.clock.sleep(100));
        return {
          async send() {
            await mails.start('ada');
            await kv.clock.sleep(50);
            await worker.close();
            return { text };
          },
        };
      },
      { instances: 1 },
    );
    await call((mail) => mail.send());
    await world.settle();
    assert.fail('the end');
  };
  const { message } = await failureOf(scenario, { fullStory: true });
  expect(message).toContain('stop taking tasks in mails/');
  expect(message).toContain(`responds with { text: '${text}' }`);
});

test('a dead letter is shown, however many writes the run has', async () => {
  const { message } = await failureOf(async (world) => {
    const call = world.service('mail', (kv) => {
      const mails = task(kv, 'mails/', { input: z.string(), attempts: 1 });
      mails.work(() => assert.fail('no such address')).on('error', () => undefined);
      return { send: () => mails.start('ada', { id: 'welcome' }) };
    });
    await call((mail) => mail.send());
    await world.settle();
    for (let count = 1; count <= 40; count++) await world.kv.put('k', 'x'.repeat(count));
    assert.ok(!(await world.kv.get('k')));
  });
  expect(message).toMatch(/give up task welcome as a dead letter[^]*less related lines are left out/);
});

const kitOf = (kv: Kvorum) => ({
  mails: task(kv, 'mails/', { input: z.null() }),
  requests: once(kv, 'requests/'),
  events: log(kv, 'events/', { Joined: z.null() }),
});

test.each<[string, (kit: ReturnType<typeof kitOf>) => Promise<unknown>]>([
  ['record welcome as cancelled in mails/', ({ mails }) => mails.purge({ group: 'acme' })],
  ['remove schedule digest in mails/', ({ mails }) => mails.unschedule('digest')],
  ['set group acme to paused in mails/', ({ mails }) => mails.pause({ group: 'acme' })],
  ['remove the record of acme/r1 in requests/', ({ requests }) => requests.purge('acme/')],
  ['erase events of stream acme in events/', ({ events }) => events.erase('acme')],
])("the kit's write that says %j is shown, however many writes the run has", async (line, remove) => {
  const { message } = await failureOf(async (world) => {
    const call = world.service('mail', kitOf);
    await call(async ({ mails, requests, events }) => {
      await mails.start(null, { id: 'welcome', group: 'acme' });
      await mails.schedule('digest', { cron: '0 1 * * *', input: null });
      await requests('acme/r1', null, () => null);
      await events.append('acme', [{ type: 'Joined', data: null }], { expected: 0 });
    });
    await call(remove);
    for (let count = 1; count <= 40; count++) await world.kv.put('k', 'x'.repeat(count));
    assert.ok(!(await world.kv.get('k')));
  });
  expect(message).toContain(line);
  expect(message).toContain('less related lines are left out');
});

/** The story of a short run, with every step. */
async function storyOf(act: (kit: ReturnType<typeof kitOf>) => Promise<unknown>): Promise<string> {
  const scenario: Scenario = async (world) => {
    await world.service('mail', kitOf)(act);
    assert.fail('the end');
  };
  return (await failureOf(scenario, { fullStory: true })).message;
}

test('equal events of one append are all shown, and their erasure once', async () => {
  const story = await storyOf(async ({ events }) => {
    const joined = { type: 'Joined', data: null } as const;
    await events.append('acme', [joined, joined], { expected: 0 });
    await events.erase('acme');
  });
  expect(story.match(/\w+ event[^,\n]* stream acme/g)).toEqual([
    'append event "Joined" to stream acme',
    'append event "Joined" to stream acme',
    'erase events of stream acme',
  ]);
});

test('a change of limits is shown by the state that it leaves', async () => {
  const story = await storyOf(async ({ mails }) => {
    await mails.start(null);
    await mails.pause();
    await mails.limit({ running: 5 });
    await mails.resume();
  });
  expect(story.match(/(?<=set the queue to ).*?(?= in mails)/g)).toEqual([
    'paused',
    'paused with limits',
    'unpaused with limits',
  ]);
});

test("the retention's seal of a stream is no erasure", async () => {
  const scenario: Scenario = async (world) => {
    const call = world.service('mail', kitOf);
    await call(({ events }) => events.append('acme', [{ type: 'Joined', data: null }], { expected: 0 }));
    await world.kv.put(new LogKeys('events/').streamSealKey('acme'), sealValue);
    assert.fail('the end');
  };
  const { message } = await failureOf(scenario, { fullStory: true });
  expect(message.match(/\w+ event[^,\n]* stream acme/g)).toEqual(['append event "Joined" to stream acme']);
});

test('of many removals, the story shows the one whose record was missed later, and keeps other lines', async () => {
  const names = ['ada', 'bob', 'cyd', 'dan', 'eve', 'fay', 'gus', 'hal'];
  const { message } = await failureOf(async (world) => {
    const call = world.service('bank', (kv) => once(kv, 'requests/'));
    const pay = (name: string) => call((requests) => requests(`${name}/pay`, null, (tx) => tx.increment('paid')));
    for (const name of names) await pay(name);
    for (const name of names) await call((requests) => requests.purge(`${name}/`));
    await pay('bob');
    for (let count = 1; count <= 40; count++) await world.kv.put('k', 'x'.repeat(count));
    assert.ok(!(await world.kv.get('k')));
  });
  const removed = [...message.matchAll(/remove the record of (\w+)/g)].map(([, name]) => name);
  expect(removed).toEqual(['bob', 'gus', 'hal']);
});

/** The story's lines about a key that gets these values in turn. */
async function linesAbout(values: readonly (string | Uint8Array)[], fullStory = false): Promise<string[]> {
  const scenario: Scenario = async ({ kv }) => {
    for (const value of values) await kv.put('k', value);
    expect(await kv.get('k')).toBeUndefined();
  };
  const { message } = await failureOf(scenario, { fullStory });
  return [...message.matchAll(/scenario {2}(?:put k = (.*) → ok|get k → (.*?)) {2}\(/g)].map(
    ([, put, got]) => put ?? got ?? '',
  );
}

const padding = 'x'.repeat(5_000);

test('a long JSON value shows the fields that change', async () => {
  const user = (fields: object) => JSON.stringify({ before: padding, ...fields, after: padding });
  const values = [{ address: { city: 'Rome' } }, { address: { city: 'Oslo' }, tags: ['new'] }].map(user);
  expect(await linesAbout(values)).toEqual([
    '{address.city: "Rome", tags[0]: none, …}',
    '{address.city: "Rome" → "Oslo", tags[0]: none → "new", …}',
    '{address.city: "Oslo", tags[0]: "new", …}',
  ]);
});

test('other long values show where they differ, and never look the same', async () => {
  const texts = ['paid', 'void'].map((state) => `${'x'.repeat(60)} ${state} ${'x'.repeat(60)}`);
  expect((await linesAbout(texts)).map((line) => /paid|void/.exec(line)?.[0])).toEqual(['paid', 'void', 'void']);
  expect((await linesAbout(texts, true)).slice(0, 2)).toEqual(texts);
  const binary = await linesAbout([Uint8Array.of(0xff, 1), Uint8Array.of(0xff, 2)]);
  expect(binary).toEqual(['(2 bytes)', '(2 bytes) [variant 2]', '(2 bytes) [variant 2]']);
});

const replaying = (kind: FaultKind, at: string, variant?: 'brief') => ({
  replay: { seed: 1, nodes: 1, outageMs: 15_000, faults: [{ kind, at, nth: 1, ...(variant && { variant }) }] },
});

test('the calls to a partner, the retry and the response outrank many writes, and name their call', async () => {
  const scenario: Scenario = async (world) => {
    let count = 0;
    const cloud = world.partner('cloud', { create: (_options: object) => `vm-${++count}` });
    const call = world.service('labs', (kv) => kv);
    await call(async (kv) => {
      const machine = await cloud.create({ before: padding, key: `key-${count}`, after: padding });
      await kv.put('lab', machine);
      return 'opened';
    });
    for (let size = 1; size <= 30; size++) await call((kv) => kv.put('lab', 'x'.repeat(size)));
    assert.fail('the end');
  };
  const { message } = await failureOf(scenario, replaying('crashBefore', 'labs: put lab'));
  expect(message).toMatch(
    /call 1 +labs#1 +call cloud.create\(.*key-0.*'vm-1'[^]*call 1 +scenario +retries at[^]*key-1.*'vm-2'[^]*call 1 +labs#2 +responds with 'opened'/,
  );
  expect(message).toMatch(/call 2 +labs#\d +put lab = x /);
});

test('the line of a fault shows the value of its moment, and the closing words do not blame a refused write', async () => {
  const parcel = (state: string) => JSON.stringify({ padding, state });
  const scenario =
    (isGuarded: boolean): Scenario =>
    async (world) => {
      await world.kv.put('parcel', parcel('new'));
      const call = world.service('post', (kv) => kv);
      await call(async (kv) => {
        const compare = isGuarded ? [{ key: 'parcel', version: 1 }] : [];
        await kv.txn({ compare, success: [{ put: 'parcel', value: parcel('sent') }] });
      });
      await world.kv.put('parcel', parcel('lost'));
      await world.settle();
      assert.fail('the end');
    };
  const freeze = replaying('freeze', 'post: put parcel');
  const { message } = await failureOf(scenario(false), freeze);
  expect(message).toMatch(/FREEZES.*"new" → "sent"[^]*wakes up[^]*"lost" → "sent"[^]*Then it sent the request/);
  expect(message).not.toContain('lock');
  expect((await failureOf(scenario(true), freeze)).message).toMatch(
    /retried the call\. Its own request then changed nothing/,
  );
});

test('the closing words do not say of a write that the cluster refused that it never arrived', async () => {
  const scenario: Scenario = async (world) => {
    await world.kv.put('parcel', 'new');
    const call = world.service('post', (kv) => kv);
    await call((kv) => kv.put('parcel', 'sent', { lease: 12_345 }).catch(() => undefined));
    assert.fail('the end');
  };
  const { replay } = replaying('cutOff', 'post: put parcel', 'brief');
  const { message } = await failureOf(scenario, { replay: { ...replay, outageMs: 1_000 } });
  expect(message).toContain('The request had to wait.');
});

test('ids that begin with the same time do not look the same', async () => {
  const ids = ['1', '2'].map((last) => `018bcfe5-6800-7000-8000-00000000000${last}`);
  expect((await linesAbout(ids)).slice(0, 2)).toEqual(['018bcfe5…0001', '018bcfe5…0002']);
});

test('a call and its retry at one instance are told apart, and the closing words name no others', async () => {
  const scenario: Scenario = async (world) => {
    let charges = 0;
    const psp = world.partner('psp', {
      find: () => Promise.resolve(charges > 0 ? 'paid' : undefined),
      charge: () => Promise.resolve(++charges),
    });
    const start = (kv: Kvorum) => async () => {
      await kv.put('orders/1', 'reserved');
      if ((await psp.find()) === undefined) await psp.charge();
    };
    await world.service('shop', start, { instances: 1 })((pay) => pay());
    await world.settle();
    assert.equal(charges, 1);
  };
  const { message } = await failureOf(scenario, only('freeze'));
  expect(message.match(/call 1, try \d +shop#1 +call psp.find\(\) → \w+/g)?.sort()).toEqual([
    'call 1, try 1  shop#1    call psp.find() → undefined',
    'call 1, try 2  shop#1    call psp.find() → undefined',
  ]);
  expect(message).toMatch(
    /^While shop#1 was frozen, no other request was executed\. .* Its caller also retried the call\.$/m,
  );
});
