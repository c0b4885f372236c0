// What an operator can rely on: a cancellation stops a whole tree, a forced discard ends any task, and a task that
// needs a person says so.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import type { Entry, Kvorum, Step } from '../../../src/client/index.js';
import { Fatal, task, type Handle, type Task, type TaskHandler } from '../../../src/kit/index.js';
import { TaskAdmin } from '../../../src/kit/task/admin/admin.js';
import { TaskKeys } from '../../../src/kit/task/stored/layout.js';
import { boom, Gate, intercepting, never, overriding, restrictTo, setUp, type Fixture } from './fixture.js';

type Handler = TaskHandler<string, unknown>;

const dayMs = 86_400_000;
const soon = { timeoutMs: 5_000 };
const nothing = (): void => undefined;

function queue(kv: Kvorum, prefix: string, code = 1): Task<string> {
  const opened = task(kv, prefix, { input: z.string(), attempts: 1, code });
  const work = opened.work.bind(opened);
  opened.work = (handler, options) => work(handler, options).on('error', nothing);
  return opened;
}

const leftovers = async (f: Fixture): Promise<string[]> => (await f.keys()).filter((key) => !/^[tx]\//.test(key));

async function start(
  f: Fixture,
  input: string,
  state: 'delayed' | 'dead' | 'stuck' | 'running' | 'waiting',
  key?: string,
): Promise<Handle> {
  const handle = await f.jobs.start(input, { id: input, key });
  await f.reach(handle, state);
  return handle;
}

describe('a cancellation', () => {
  test('reaches all descendants before it returns, without any worker', async () => {
    await using f = await setUp();
    const [parts, leaves] = [queue(f.kv, 'parts/'), queue(f.kv, 'leaves/')];
    const workers = [
      f.jobs.work((_, { children }) => children('parts', parts, ['a', 'b'])),
      parts.work((input, { children }) => children('leaves', leaves, ['x', 'y', 'z'], { key: () => input })),
    ];
    const root = await start(f, 'root', 'delayed');
    await f.c.advance(500);
    for (const worker of workers) await worker.close();
    expect(await leaves.counts()).toMatchObject({ ready: 6 });
    expect([await root.cancel(), await root.cancel()]).toEqual([true, true]);
    expect(await leaves.counts()).toMatchObject({ ready: 0, delayed: 0, ended: 6 });
    expect([await root.status(), ...(await parts.list('ready').all())]).toMatchObject(
      Array(3).fill({ isCancelling: true }),
    );
  });

  test('stops children that share the paused queue and an ordering key', async () => {
    await using f = await setUp();
    const begun: string[] = [];
    f.jobs.work(
      (input, { children, signal }) => {
        if (input === 'root') return children('all', f.jobs, [...'abcdef'], { key: (_, at) => `${at % 2}` });
        begun.push(input);
        return f.kv.clock.sleep(dayMs, { signal });
      },
      { parallel: 4 },
    );
    const root = await start(f, 'root', 'delayed');
    await f.c.waitFor(() => begun.length === 2);
    await f.jobs.pause();
    await root.cancel();
    await f.jobs.resume();
    await f.reach(root, 'cancelled');
    expect([begun.sort(), await leftovers(f)]).toEqual([['a', 'b'], []]);
  });

  test('that is interrupted after its first commit still keeps a child from beginning', async () => {
    await using f = await setUp();
    const begun: string[] = [];
    const handler: Handler = (input, { children }) =>
      input === 'root' ? children('all', f.jobs, ['child']) : begun.push(input);
    await f.jobs.limit({ starts: 1, perMs: 3_000 });
    const worker = f.jobs.work(handler);
    const root = await start(f, 'root', 'delayed');
    await worker.close();
    const [{ id } = { id: '' }] = await f.jobs.list('ready').all();
    const crashing = f.open(
      'operator',
      intercepting(/cancelled/, () => boom('crash')),
    );
    await expect(crashing.handle(id).cancel()).rejects.toThrow('crash');
    const status = await f.jobs.handle(id).status();
    f.jobs.work(handler);
    await f.reach(root, 'succeeded');
    expect([begun, status?.isCancelling, await root.result()]).toMatchObject([[], true, [{ state: 'cancelled' }]]);
  });

  test.each(['cancel', 'discard'] as const)(
    'by %s names a queue that it is denied, and leaves it to a worker',
    async (call) => {
      await using f = await setUp();
      const { root, limited } = await restrictTo(f, 'jobs/');
      const [jobs, parts] = [queue(root, 'jobs/'), queue(root, 'parts/')];
      const handler: Handler = (_, { children }) => children('parts', parts, ['a']);
      const worker = jobs.work(handler);
      await f.reach(await jobs.start('x', { id: 'x' }), 'delayed');
      await worker.close();
      const handle = queue(limited, 'jobs/').handle('x');
      expect(await (call === 'cancel' ? handle.cancel() : handle.discard({ force: true }))).toBe(true);
      expect(await handle.status()).toMatchObject({ uncancelledQueues: ['parts/'] });
      jobs.work(handler);
      await f.c.advance(1_000);
      expect([await parts.counts(), (await handle.status())?.uncancelledQueues]).toMatchObject([
        { ready: 0, ended: 1 },
        undefined,
      ]);
    },
  );
});

describe.each(['cancel', 'discard'] as const)('%s reaches a retried dead letter', (call) => {
  const end = (handle: Handle): Promise<boolean> =>
    call === 'cancel' ? handle.cancel() : handle.discard({ force: true });

  /** Leaves a root whose first step had a dead descendant, which is ready again. No worker runs. */
  async function retryDescendant(f: Fixture, kv: Kvorum, input: string): Promise<{ root: Handle; leaf: Handle }> {
    const [jobs, leaves] = [queue(kv, 'jobs/'), queue(kv, 'leaves/')];
    const workers = [
      leaves.work(() => boom()),
      jobs.work(async (input, { children, sleep }) => {
        await (input === 'deep' ? children('first', jobs, ['dies']) : children('first', leaves, ['leaf']));
        await (input === 'dies' ? boom() : sleep('nap', dayMs));
      }),
    ];
    const root = await jobs.start(input, { id: 'root' });
    await f.c.advance(1_000);
    for (const worker of workers) await worker.close();
    const [{ id } = { id: '' }] = await leaves.list('dead').all();
    expect(await leaves.handle(id).retry()).toBe(true);
    return { root, leaf: leaves.handle(id) };
  }

  test.each([
    ['of an earlier step', 'sleeps'],
    ['below a dead child', 'deep'],
    ['of an earlier round', 'dies'],
  ])('%s', async (_, input) => {
    await using f = await setUp();
    const { root, leaf } = await retryDescendant(f, f.kv, input);
    if (input === 'dies' && call === 'cancel') await root.retry();
    expect([await end(root), (await leaf.status())?.state]).toEqual([true, 'cancelled']);
    if (input === 'dies') expect(await leftovers(f)).toEqual([]);
  });

  test('through a worker, if the caller is denied', async () => {
    await using f = await setUp();
    const { root, limited } = await restrictTo(f, 'jobs/');
    const { leaf } = await retryDescendant(f, root, 'sleeps');
    const handle = queue(limited, 'jobs/').handle('root');
    expect([await end(handle), (await handle.status())?.uncancelledQueues]).toEqual([true, ['leaves/']]);
    queue(root, 'jobs/').work(nothing);
    await f.reach(leaf, 'cancelled');
  });
});

describe('a forced discard', () => {
  test('ends a task in every state, and frees its ordering key', async () => {
    await using f = await setUp({ attempts: 1 });
    const worker = f.jobs.work((input, { sleep }) => (input === 'dead' ? boom() : sleep('nap', dayMs)));
    const handles = [await start(f, 'dead', 'dead', 'a'), await start(f, 'delayed', 'delayed', 'b')];
    handles.push(await start(f, 'second', 'waiting', 'b'));
    handles.unshift(await start(f, 'third', 'waiting', 'b'));
    await worker.close();
    handles.push(await f.jobs.start('ready'));
    for (const handle of handles) {
      expect(await handle.discard({ force: true })).toBe(true);
      expect([(await handle.status())?.state, await handle.discard({ force: true })]).toEqual(['discarded', false]);
    }
    expect(await leftovers(f)).toEqual([]);
    await expect(f.jobs.handle('x').discard({ force: 1 as never })).rejects.toThrow('force must be a boolean');
  });

  test('fences a running step, frees its slot, and lists the undos that it leaves out', async () => {
    await using f = await setUp();
    const gate = new Gate();
    let reason: unknown;
    f.jobs.work(async (input, { step }) => {
      if (input === 'next') return;
      await step('hold', { run: nothing, undo: nothing });
      await step('log', { run: nothing });
      await step('pay', {
        async run({ tx, signal }) {
          tx.put('paid', 'yes');
          signal.addEventListener('abort', () => (reason = signal.reason));
          await gate.pass();
        },
        undo: nothing,
      });
    });
    const handle = await start(f, 'a', 'running', 'k');
    await f.c.waitFor(() => gate.isReached);
    const next = await f.jobs.start('next', { key: 'k' });
    expect([await handle.discard(), await handle.discard({ force: true })]).toEqual([false, true]);
    await next.result(soon);
    expect(reason).toMatchObject({ message: 'the task was discarded' });
    gate.open();
    await f.c.advance(500);
    const steps = [
      { name: 'hold', id: 'jobs/a#0.0.hold' },
      { name: 'pay', id: 'jobs/a#0.2.pay' },
    ];
    expect([(await handle.status())?.skipped, await f.text('paid'), await leftovers(f)]).toEqual([
      { kind: 'undo', count: 2, steps },
      undefined,
      [],
    ]);
  });

  test('lists the confirms that it leaves out', async () => {
    await using f = await setUp();
    const gate = new Gate();
    f.jobs.work(async (_, { step }) => {
      await step('a', { run: nothing, confirm: nothing });
      await step('b', { run: nothing, confirm: gate.pass });
      await step('c', { run: nothing, undo: nothing });
    });
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => gate.isReached);
    await handle.discard({ force: true });
    expect((await handle.status())?.skipped).toMatchObject({ kind: 'confirm', steps: [{ name: 'b' }] });
  });

  test('notices a first step that is recorded while it plans', async () => {
    await using f = await setUp();
    const [beforeStep, inStep, commit] = [new Gate(), new Gate(), new Gate()];
    f.jobs.work((_, { step }) => beforeStep.pass().then(() => step('a', { run: inStep.pass, undo: nothing })));
    const handle = await start(f, 'x', 'running');
    const discarded = f
      .open('operator', intercepting(/discarded/, commit.hold))
      .handle('x')
      .discard({ force: true });
    await f.c.waitFor(() => commit.isReached);
    beforeStep.open();
    await f.c.waitFor(() => inStep.isReached);
    commit.open();
    expect([await discarded, (await handle.status())?.skipped?.count]).toEqual([true, 1]);
  });

  test('cancels the descendants, whose undos run', async () => {
    await using f = await setUp();
    const calls: string[] = [];
    f.jobs.work(async (input, { step, children, sleep }) => {
      await step('hold', { run: nothing, undo: () => calls.push(`undo ${input}`) });
      await (input === 'leaf' ? sleep('nap', dayMs) : children('below', f.jobs, [input === 'root' ? 'child' : 'leaf']));
      await step('continue', { run: () => calls.push(`continue ${input}`) });
    });
    const root = await start(f, 'root', 'delayed');
    await f.c.advance(1_000);
    await root.discard({ force: true });
    await f.c.advance(1_000);
    expect([calls, await leftovers(f)]).toEqual([['undo leaf', 'undo child'], []]);
  });
});

describe('the status', () => {
  const failingUndo: Handler = async (_, { step }) => {
    await step('charge', { run: nothing, undo: () => boom('no refund') });
    await step('credit', { run: () => Promise.reject(new Fatal('frozen')) });
  };

  test('of a parent names the dead letter that holds the key of its other children', async () => {
    await using f = await setUp();
    const parts = queue(f.kv, 'parts/');
    parts.work((input) => (input === 'a' ? boom() : input));
    f.jobs.work((input, { children }) => input === 'next' || children('parts', parts, [...'abc'], { key: () => 'k' }));
    const parent = await start(f, 'parent', 'delayed', 'p');
    const next = await start(f, 'next', 'waiting', 'p');
    await f.c.advance(500);
    const [{ id } = { id: '' }] = (await parts.deadLetters()).tasks;
    const blocker = { cause: 'dead', prefix: 'parts/', id };
    const blocked = { state: 'delayed', blockedBy: { ...blocker, via: 'child' }, error: { name: 'Blocked' } };
    expect([await parent.status(), await f.jobs.list('delayed').all()]).toMatchObject([blocked, [blocked]]);
    expect((await next.inspect())?.blockedBy).toMatchObject({ ...blocker, via: 'key' });
    const admin = new TaskAdmin(f.kv, 'jobs/');
    expect([await admin.countBlocked(10), (await admin.countBlocked(2)).isTruncated]).toEqual([
      { count: 2, isTruncated: false },
      true,
    ]);
    // Workers of 0.3.0 leave no hint of the holder.
    for (const prefix of ['parts/kh/', 'jobs/kh/']) await f.kv.batch([{ delete: { prefix } }]);
    expect((await next.status())?.blockedBy).toMatchObject(blocker);
    await parts.handle(id).discard();
    await next.result(soon);
  });

  test('finds the holder of a key among more dead letters than it scans', async () => {
    await using f = await setUp({ attempts: 1 });
    f.jobs.work(() => boom());
    await start(f, 'z', 'dead', 'k');
    await f.kv.batch(Array.from({ length: 2_000 }, (_, at) => ({ put: `jobs/dead/${at}`, value: `{"id":"${at}"}` })));
    expect((await (await start(f, 'next', 'waiting', 'k')).status())?.blockedBy).toMatchObject({ id: 'z' });
  });

  test.each([
    ['wait for its key', 'k'],
    ['are ready', undefined],
  ])('is counted with a bounded scan if many tasks %s before the holder of a key', async (_, key) => {
    await using f = await setUp();
    const worker = f.jobs.work((_, { sleep }) => sleep('nap', dayMs));
    const holder = await start(f, 'holder', 'delayed', 'k');
    await start(f, 'next', 'waiting', 'k');
    await worker.close();
    const layout = new TaskKeys('jobs/');
    const index = key ? layout.orderingKeyWaitersPrefix(key) : layout.partitionPrefixFor({ id: '', key: 'k' });
    const toQueueEntry = (_: unknown, at: number): Step => ({
      putStamped: index,
      value: JSON.stringify({ id: `${at}`, key }),
    });
    await f.kv.txn({ success: Array.from({ length: 300 }, toQueueEntry) });
    // The request makes the holder ready.
    await holder.cancel();
    let scanned = 0;
    const range: Kvorum['range'] = (options) => {
      const entries = f.kv.range(options);
      async function* count(): AsyncGenerator<Entry> {
        for await (const entry of entries) {
          scanned++;
          yield entry;
        }
      }
      return Object.assign(count(), { all: () => entries.all() }) as unknown as typeof entries;
    };
    const blocked = await new TaskAdmin(overriding(f.kv, { range }), 'jobs/').countBlocked(5);
    expect(blocked).toEqual({ count: 0, isTruncated: true });
    expect(scanned).toBeLessThan(100);
  });

  test('of healthy waits names no cause', async () => {
    await using f = await setUp({ attempts: 1 });
    f.jobs.work((input, { children, sleep }) => {
      if (input === 'parent')
        return children('all', f.jobs, ['dies', 'a', 'b'], { key: (name) => (name === 'dies' ? 'd' : 'k') });
      return input === 'dies' ? boom() : sleep('nap', dayMs);
    });
    await start(f, 'parent', 'delayed');
    await f.c.advance(1_000);
    const open = [...(await f.jobs.list('delayed').all()), ...(await f.jobs.list('waiting').all())];
    expect(open.map(({ blockedBy, error }) => blockedBy ?? error)).toEqual([undefined, undefined, undefined]);
  });

  test('of a stuck saga keeps the failure that began its undo, and blocks its parent', async () => {
    await using f = await setUp({ attempts: 1, backoffMs: 60_000 });
    f.jobs.work((input, context) =>
      input === 'parent' ? context.children('one', f.jobs, ['saga']) : failingUndo(input, context),
    );
    const parent = await start(f, 'parent', 'delayed');
    await f.c.advance(1_000);
    const [saga] = await f.jobs.list('stuck').all();
    const causes = { error: { message: 'no refund' }, undoCause: { message: 'frozen', step: 'credit' } };
    expect([saga, await f.jobs.counts()]).toMatchObject([causes, { stuck: 1, delayed: 2 }]);
    expect((await parent.status())?.blockedBy).toMatchObject({ cause: 'stuck', via: 'child', id: saga?.id });
    const handle = f.jobs.handle(saga?.id ?? '');
    await handle.discard();
    expect(await handle.inspect()).toMatchObject({ ...causes, skipped: { steps: [{ name: 'charge' }] } });
    expect((await f.jobs.counts()).stuck).toBe(0);
  });

  test('names a task whose code no worker has', async () => {
    await using f = await setUp();
    const newer = queue(f.kv, 'jobs/', 2).work((_, { sleep }) => sleep('nap', 3_000));
    const saga = await start(f, 'saga', 'delayed', 'k');
    await newer.close();
    f.jobs.work(nothing);
    const next = await start(f, 'next', 'waiting', 'k');
    await f.reach(saga, 'ready');
    const blockedBy = { cause: 'code', id: 'saga' };
    expect([await saga.status(), await next.status()]).toMatchObject([{ blockedBy }, { blockedBy }]);
    await saga.discard({ force: true });
    await next.result(soon);
  });

  test('names a deadlock that no start could foresee', async () => {
    await using f = await setUp();
    const gate = new Gate();
    f.jobs.work(
      (input, { children }) =>
        gate.pass().then(() => children('c', f.jobs, [''], { key: () => (input === 'a' ? 'b' : 'a') })),
      { parallel: 2 },
    );
    const handles = [await start(f, 'a', 'running', 'a'), await start(f, 'b', 'running', 'b')];
    await f.jobs.pause();
    gate.open();
    for (const handle of handles) await f.reach(handle, 'delayed');
    expect((await handles[0]?.status())?.blockedBy).toMatchObject({ cause: 'deadlock', id: 'a' });
  });
});

describe('a child is refused if its key is held by', () => {
  test('an ancestor in another queue', async () => {
    await using f = await setUp();
    const parts = queue(f.kv, 'parts/');
    f.jobs.work(async (_, { children }) => (await children('parts', parts, ['a']))[0]);
    parts.work((_, { children }) => children('jobs', f.jobs, ['leaf'], { key: () => 'k' }));
    const message = expect.stringContaining('task jobs/root holds that key') as string;
    const root = await f.jobs.start('root', { id: 'root', key: 'k' });
    expect(await root.result(soon)).toMatchObject({ state: 'dead', error: { message } });
  });

  test('a task whose child waits for the key of the parent', async () => {
    await using f = await setUp();
    const gate = new Gate();
    const handler: Handler = async (input, { children }) => {
      if (input === 'a') await gate.pass();
      return input === 'child' ? never() : children('c', f.jobs, ['child'], { key: () => (input === 'a' ? 'b' : 'a') });
    };
    f.jobs.work(handler, { parallel: 2 });
    const first = await start(f, 'a', 'running', 'a');
    await start(f, 'b', 'delayed', 'b');
    await f.c.advance(500);
    gate.open();
    await expect(first.result(soon)).rejects.toThrow('task jobs/b holds that key');
  });
});
