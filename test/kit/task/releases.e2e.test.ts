// Workers and handles of 0.2.0, built from git, on the same queues as the current ones.

import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { z } from 'zod';
import type { Kvorum } from '../../../src/client/index.js';
import * as kit from '../../../src/kit/index.js';
import { cleanUpAll, onCleanup, startCluster } from '../../e2e/processes.js';
import { buildOf, connectOf, releases } from '../../upgrade/builds.js';
import { until, waitTimeoutMs } from '../../waiting.js';
import { boom, never } from './fixture.js';

type Handler = kit.TaskHandler<string, unknown>;
type Options = Partial<kit.TaskOptions>;

let kv: Kvorum;
let oldKv: Kvorum;
let oldKit: typeof kit;

beforeAll(async () => {
  const build = await buildOf(releases['0.2.0']);
  const { cluster, client } = await startCluster({}, 1);
  kv = client;
  oldKit = (await import(pathToFileURL(join(build, 'dist/kit/index.js')).href)) as typeof kit;
  oldKv = await (await connectOf(build))({ endpoints: [...cluster.endpoints], timeoutMs: waitTimeoutMs });
  onCleanup(() => oldKv.close());
});
afterAll(cleanUpAll);

const settings = { input: z.string(), backoffMs: 1, timeoutMs: waitTimeoutMs };
const current = (prefix: string, options?: Options): kit.Task<string> =>
  kit.task(kv, prefix, { ...settings, ...options }) as unknown as kit.Task<string>;
const old = (prefix: string, options?: Options): kit.Task<string> =>
  oldKit.task(oldKv, prefix, { ...settings, ...options }) as unknown as kit.Task<string>;
const work = (queue: kit.Task<string>, handler: Handler): kit.Running<kit.WorkerStatus> =>
  queue.work(handler, { parallel: 4, ttlMs: waitTimeoutMs }).on('error', () => undefined);
const reach = (handle: kit.Handle, state: kit.TaskState): Promise<unknown> =>
  until(async () => (await handle.status())?.state === state, `task ${handle.id} to be ${state}`);

test('sagas that pass between both releases run each step under one id and commit it once', async () => {
  const [ids, workers] = [new Set<string>(), new Set<string>()];
  const handler =
    (release: string): Handler =>
    async (input, { step }) => {
      for (const name of 'abc') {
        const run = ({ id, tx, attempt }: kit.HandlerContext): void => {
          ids.add(id);
          workers.add(release);
          tx.increment(`counts/${input}${name}`);
          if (attempt === 1) boom();
        };
        await step(name, { run, undo: name === 'b' ? () => boom() : undefined });
      }
    };
  const handles = [];
  for (let n = 0; n < 20; n++) handles.push(await (n % 2 === 0 ? old : current)('mixed/').start(`${n}`));
  // Each release begins steps that the other must finish, and at the end both run.
  for (const [release, open, count] of [
    ['new', current, 10],
    ['old', old, 30],
  ] as const) {
    const worker = work(open('mixed/'), handler(release));
    await until(() => ids.size >= count && (workers.has(release) || ids.size === 60), 'steps to begin');
    await worker.close();
  }
  work(old('mixed/'), handler('old'));
  work(current('mixed/'), handler('new'));
  await Promise.all(handles.map((handle) => handle.result()));
  const counts = (await kv.range({ prefix: 'counts/' }).all()).map((entry) => entry.text());
  expect([ids.size, counts]).toEqual([60, Array(60).fill('1')]);
});

test('after a rollback, a retry by 0.2.0 repeats no kept step, and what its discard leaves behind is swept', async () => {
  const calls: string[] = [];
  let isDown = true;
  const handler: Handler = async (_, { step }) => {
    await step('charge', { run: ({ id }) => void calls.push(id) });
    await step('receipt', { run: () => isDown && boom() });
  };
  const [queue, oldQueue] = [current('dead/', { attempts: 1 }), old('dead/', { attempts: 1 })];
  const first = work(queue, handler);
  for (const id of 'ab') await reach(await queue.start(id, { id }), 'dead');
  await first.close();
  isDown = false;
  work(oldQueue, handler);
  expect([await oldQueue.handle('a').retry(), await oldQueue.handle('b').discard()]).toEqual([true, true]);
  await reach(oldQueue.handle('a'), 'delayed');
  work(queue, handler);
  await oldQueue.handle('a').result();
  expect(calls).toEqual(['dead/a#0.0.charge', 'dead/b#0.0.charge']);
  await until(async () => (await kv.count({ prefix: 'dead/h/' })) === 0, 'the histories to be swept');
});

test.each(['code', 'generated id'])('a task that has used a %s waits for a current worker', async (feature) => {
  const prefix = `${feature}/`;
  const queue = current(prefix, { code: feature === 'code' ? 2 : 1 });
  const seen = new Set<unknown>();
  const use: Handler = async (_, { tx, code }) =>
    seen.add(feature === 'code' ? code : (await current('children/').in(tx).start('x')).id).size;
  const first = work(queue, async (input, context) => (await use(input, context), never()));
  const handle = await queue.start('x', { id: 'a' });
  await until(() => seen.size > 0, 'the first run');
  await first.close({ graceMs: 0 });
  work(old(prefix), () => seen.add('old'));
  await reach(handle, 'delayed');
  work(queue, use);
  expect(await handle.result()).toBe(1);
});

test('a task that first ran under 0.2.0 keeps code 1 and its generated ids', async () => {
  const ids: string[] = [];
  const first = work(old('kept/'), async (_, { tx }) => {
    ids.push((await old('children/').in(tx).start('x')).id);
    return never();
  });
  const handle = await current('kept/').start('x', { id: 'a' });
  await until(() => ids.length > 0, 'the first run');
  await first.close();
  work(current('kept/', { code: 2 }), async (_, { tx, code }) => [
    (await current('children/').in(tx).start('x')).id,
    code,
  ]);
  expect(await handle.result()).toEqual([ids[0], 1]);
});

test('newer input reaches the current worker beside two of 0.2.0, and gets its code', async () => {
  const queue = current('newer/', { version: 2, upgrade: (value) => value, code: 2 });
  work(old('newer/'), () => 'old');
  work(old('newer/'), () => 'old');
  work(queue, (_, { code }) => code);
  await until(async () => (await kv.count({ prefix: 'newer/w/' })) === 3, 'the workers');
  const results = [];
  for (let n = 0; n < 12; n++) results.push(await (await queue.start('x')).result());
  expect(results).toEqual(Array(12).fill(2));
});

test('a worker of 0.2.0 leaves a due schedule alone, and runs the task that a current worker starts for it', async () => {
  const queue = current('scheduled/');
  await queue.schedule('tick', { everyMs: 1_000, input: 'x' });
  const before = await queue.schedules();
  const ran: string[] = [];
  work(old('scheduled/'), (input) => void ran.push(input));
  await (await queue.start('later', { at: before.schedules[0]!.nextMs + 1 })).result();
  expect([await queue.schedules(), ran]).toEqual([before, ['later']]);
  // This worker fires the schedule, but never finishes a task.
  const { schedules } = before;
  const holder = current('scheduled/')
    .work(never, { ttlMs: waitTimeoutMs })
    .on('error', () => undefined);
  await until(async () => (await queue.schedules()).schedules[0]?.lastTaskId !== undefined, 'the schedule to fire');
  await holder.close({ graceMs: 0 });
  await queue.handle(`tick@${new Date(schedules[0]!.nextMs).toISOString()}`).result();
  expect(ran).toContain('x');
  await queue.unschedule('tick');
});

test('0.2.0 leaves a waiting task, its messages and its children intact, and its cancel reaches the parent', async () => {
  const [queue, parts] = [current('waits/'), current('waits-parts/')];
  const handler: Handler = async (_, { receive, children }) => {
    const received = [await receive('go', { timeoutMs: 3_600_000 }), await receive('go', { timeoutMs: 3_600_000 })];
    return [received, (await children('parts', parts, ['a', 'b'])).map(({ state }) => state)];
  };
  const calls: string[] = [];
  /** Runs a worker of 0.2.0 until it has claimed a task and put it back. */
  const offerToOld = async (prefix: string, handle: kit.Handle): Promise<void> => {
    const worker = work(old(prefix), (input) => calls.push(input));
    await until(async () => (await handle.status())?.error !== undefined, 'the old worker to put the task back');
    await worker.close();
  };
  /** Makes a delayed task ready, as its timer would. */
  const wake = async (prefix: string): Promise<void> => {
    for (const { key, value } of await kv.range({ prefix: `${prefix}at/` }).all()) {
      await kv.batch([{ delete: key }, { putStamped: `${prefix}q/0/`, value }]);
    }
  };
  const first = work(queue, handler);
  const handle = await queue.start('x', { id: 'a' });
  await reach(handle, 'delayed');
  await first.close();
  await handle.send('go', 1);
  await offerToOld('waits/', handle);
  await handle.send('go', 2);
  work(queue, handler);
  await until(async () => (await handle.status())?.waitingFor?.kind === 'children', 'the children to start');
  const idPrefix = (await handle.status())?.waitingFor?.children?.idPrefix;
  expect(await old('waits-parts/').handle(`${idPrefix}1`).cancel()).toBe(true);
  await offerToOld('waits-parts/', parts.handle(`${idPrefix}0`));
  await wake('waits-parts/');
  work(parts, () => undefined);
  await parts.handle(`${idPrefix}0`).result();
  await wake('waits/');
  expect([await handle.result(), calls]).toEqual([
    [
      [1, 2],
      ['succeeded', 'cancelled'],
    ],
    [],
  ]);
});
