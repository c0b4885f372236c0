// Workers and handles of 0.3.0, built from git, on the same queues as the current ones.

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import * as kit from '../../../src/kit/index.js';
import { cleanUpAll, onCleanup, startSingleNode } from '../../e2e/processes.js';
import { buildOf, connectOf, releases } from '../../upgrade/builds.js';
import { until, waitTimeoutMs } from '../../waiting.js';
import { boom, Gate, overriding } from './fixture.js';

type Handler = kit.TaskHandler<string, unknown>;

let kv: Kvorum;
let oldKv: Kvorum;
let oldKit: typeof kit;

beforeAll(async () => {
  const build = await buildOf(releases['0.3.0']);
  const { cluster, client } = await startSingleNode();
  kv = client;
  oldKit = (await import(pathToFileURL(join(build, 'dist/kit/index.js')).href)) as typeof kit;
  oldKv = await (await connectOf(build))({ endpoints: [...cluster.endpoints], timeoutMs: waitTimeoutMs });
  onCleanup(() => oldKv.close());
});
afterAll(cleanUpAll);

const settings = { input: z.string(), attempts: 1, timeoutMs: waitTimeoutMs };
const current = (prefix: string): kit.Task<string> => kit.task(kv, prefix, settings);
const old = (prefix: string): kit.Task<string> => oldKit.task(oldKv, prefix, settings);
const work = (queue: kit.Task<string>, handler: Handler): kit.Running<kit.WorkerStatus> =>
  queue.work(handler, { parallel: 4, ttlMs: waitTimeoutMs }).on('error', () => undefined);
const reach = (handle: kit.Handle, state: kit.TaskState): Promise<unknown> =>
  until(async () => (await handle.status())?.state === state, `task ${handle.id} to be ${state}`);
const nothing = (): void => undefined;

// This comes first, because it counts the revisions of the whole store.
test.each(['plain', 'saga'])('a %s task takes as many commits and reads as with 0.3.0', async (kind) => {
  const countRequests = async (release: typeof kit, client: Kvorum, prefix: string): Promise<unknown> => {
    let reads = 0;
    const get: Kvorum['get'] = (key, options) => (reads++, client.get(key, options));
    const handler: Handler = async (_, { step }) => {
      for (const name of kind === 'saga' ? 'abc' : '') await step(name, { run: nothing, undo: nothing });
    };
    await using _ = work(release.task(overriding(client, { get }), prefix, settings), handler);
    const run = async (): Promise<unknown> => (await current(prefix).start('x', { key: 'k' })).result();
    await run();
    const [{ revision }, readsBefore] = [await kv.getWithRevision(prefix), reads];
    for (let count = 0; count < 20; count++) await run();
    return { commits: (await kv.getWithRevision(prefix)).revision - revision, reads: reads - readsBefore };
  };
  expect(await countRequests(kit, kv, `new-${kind}/`)).toEqual(await countRequests(oldKit, oldKv, `old-${kind}/`));
});

test('a task passes between both releases with the messages and children of both', async () => {
  const handlerOn =
    (queue: kit.Task<string>): Handler =>
    async (input, { receive, children }) => {
      if (input !== 'parent') return receive('go', { timeoutMs: waitTimeoutMs });
      const first = await receive('go', { timeoutMs: waitTimeoutMs });
      const second = await receive('go', { timeoutMs: waitTimeoutMs });
      const [outcome] = await children('one', queue, ['child'], { key: () => 'child' });
      return [first, second, outcome?.state];
    };
  const handle = await current('mixed/').start('parent', { key: 'parent' });
  await handle.send('go', 'new');
  const earlier = work(old('mixed/'), handlerOn(old('mixed/')));
  await reach(handle, 'delayed');
  await earlier.close();
  await old('mixed/').handle(handle.id).send('go', 'old');
  const later = work(current('mixed/'), handlerOn(current('mixed/')));
  await until(async () => (await current('mixed/').counts()).delayed === 2, 'the child to wait');
  await later.close();
  work(old('mixed/'), handlerOn(old('mixed/')));
  await current('mixed/')
    .handle(`${(await handle.status())?.waitingFor?.children?.idPrefix}0`)
    .send('go');
  expect(await handle.result({ timeoutMs: waitTimeoutMs })).toEqual(['new', 'old', 'succeeded']);
});

test('a forced discard fences a worker of 0.3.0, which then runs the next task of the key', async () => {
  const gate = new Gate();
  const worker = work(old('fenced/'), (input, { step }) =>
    step('pay', { run: ({ tx }) => (tx.put(`paid/${input}`, ''), input === 'first' ? gate.pass() : undefined) }),
  );
  const first = await current('fenced/').start('first', { key: 'k' });
  const next = await current('fenced/').start('next', { key: 'k' });
  await until(() => gate.isReached, 'the step to begin');
  expect(await first.discard({ force: true })).toBe(true);
  await reach(next, 'succeeded');
  gate.open();
  await worker.close();
  expect((await kv.range({ prefix: 'paid/' }).all()).map(({ keyText }) => keyText)).toEqual(['paid/next']);
  expect(await first.status()).toMatchObject({ state: 'discarded', skipped: { steps: [{ name: 'pay' }] } });
});

test('the dead letters and stuck sagas of 0.3.0 are counted, and named by the tasks that they block', async () => {
  work(old('trouble/'), async (input, { step }) => {
    if (input === 'stuck') await step('charge', { run: nothing, undo: () => boom('no refund') });
    boom('frozen');
  });
  const queue = current('trouble/');
  for (const state of ['dead', 'stuck'] as const) {
    await reach(await queue.start(state, { id: state, key: state }), state);
    const next = await queue.start('next', { key: state });
    await until(async () => (await next.status())?.blockedBy?.cause === state, `a task to be blocked as ${state}`);
  }
  expect([await queue.counts(), await queue.handle('stuck').inspect()]).toMatchObject([
    { dead: 1, stuck: 1 },
    { undoCause: { message: 'frozen' } },
  ]);
});
