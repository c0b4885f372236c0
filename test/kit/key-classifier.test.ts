// The classifier of the kit's keys, against what real use of every feature writes.

import { expect, test } from 'vitest';
import { z } from 'zod';
import { log, migrate, once, service, task } from '../../src/kit/index.js';
import { findServicePrefix, KeyClassifier, namesByKind } from '../../src/kit/overview/key-classifier.js';
import { boom, never, setUp, type Fixture } from './task/fixture.js';

async function useQueue(f: Fixture): Promise<void> {
  const { jobs, kv } = f;
  const parts = task(kv, 'parts:', { input: z.string() });
  await jobs.limit({ running: 10 });
  await jobs.schedule('nightly', { cron: '0 2 * * *', input: 'plain' });
  jobs.work(
    async (input, { step, receive, children }) => {
      if (input === 'dead') await step('a', { run: () => 1 }).then(() => boom());
      if (input === 'waits') await receive('go', { timeoutMs: 60_000 });
      if (input === 'parent') await children('parts', parts, ['a']);
      if (input === 'overdue') await never();
    },
    { parallel: 4 },
  );
  for (const id of ['plain', 'dead', 'waits', 'parent', 'overdue']) await jobs.start(id, { id, key: id });
  await jobs.start('plain', { key: 'dead' });
  await f.c.advance(1_000);
  await jobs.handle('waits').send('other', 1);
  await jobs.handle('waits').cancel();
  await jobs.handle('parent').discard({ force: true });
  await jobs.start('plain', { id: 'later', at: kv.clock.wallMs() + 60_000 });
  await f.c.advance(200);
  await jobs.limit({ perGroup: { starts: 5, perMs: 60_000 } });
  await jobs.limit({ running: 2 }, { group: 'acme' });
  await jobs.pause();
  await jobs.start('plain');
  await jobs.start('plain', { group: 'acme', priority: 1 });
  await f.c.advance(200);
  await kv.undo((await kv.delete({ prefix: 'jobs/q/' })).revision);
  await f.c.advance(2_000);
}

test('every key of a queue, a log and once is attributed to its prefix, and no other key is', async () => {
  await using f = await setUp({ attempts: 1, timeoutMs: 300 });
  const { kv } = f;
  const orders = log(kv, 'orders/', { Placed: z.number() });
  orders.follow('sold', { Placed: () => undefined });
  orders.on('mail', { Placed: () => undefined });
  await orders.publish({ type: 'Placed', data: 1 });
  await orders.append('a', [{ type: 'Placed', data: 1 }], { expected: 0 });
  await orders.finish('a', { expected: 1 });
  await once(kv, 'requests/')('a', 1, () => 1);
  await service(kv, 'api/').register({ address: 'localhost:1' });
  await migrate(kv, 'migrations/', [{ id: 'a', up: () => undefined }]);
  await useQueue(f);
  const own = ['jobs/total', 'jobs/limits2', 'other/t/1', 'pages/about', 'faq/1/', 'new/7', 'orders/summary'];
  const last = await kv.batch(own.map((put) => ({ put, value: '{}' })));

  const [classifier, values] = [new KeyClassifier(), new Map<string, string>()];
  for await (const { events, revision } of kv.watch({ prefix: '', startAfter: 0 })) {
    for (const { keyText, entry } of events) if (entry) values.set(keyText, Buffer.from(entry.value).toString());
    if (revision >= last.revision) break;
  }
  for (const [key, value] of values) classifier.learn(key, value);
  const seen = { queue: new Set<string>(), log: new Set<string>() };
  for (const [key, value] of values) {
    const found = classifier.classify(key);
    const owner = /^(orders\/c\/mail\/(?!cursor|lock\/)|jobs\/|parts:|requests\/|orders\/)/.exec(key)?.[0];
    expect(found?.prefix, key).toBe(own.includes(key) ? undefined : owner);
    expect(findServicePrefix(key, value), key).toBe(key.startsWith('api/') ? 'api/' : undefined);
    if (found) seen[found.kind].add(/^[a-z]+\/?/.exec(found.rest)![0]);
  }
  expect(seen).toEqual({ queue: new Set(namesByKind.queue), log: new Set(namesByKind.log) });
});

test('a start with a group reveals its queue, before and after it has its stamp', () => {
  for (const stamp of ['', '0'.repeat(20)]) {
    const classifier = new KeyClassifier();
    classifier.learn(`hooks/q/g/acme\0f4240${stamp}`);
    expect(classifier.classify('hooks/g/acme\0a')).toMatchObject({ kind: 'queue', prefix: 'hooks/' });
  }
});
