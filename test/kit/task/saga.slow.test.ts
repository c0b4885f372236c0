// Sagas as a user sees them: steps, undo and confirm, crashes in each phase, and code that breaks the rules.

import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { Fatal, task, type TaskContext, type TaskHandler } from '../../../src/kit/index.js';
import { TaskKeys } from '../../../src/kit/task/stored/layout.js';
import { buildReturnToReady } from '../../../src/kit/task/stored/moves.js';
import { boom, never, setUp } from './fixture.js';

/** A saga of the steps a, b and c. `act` is called in each function, with a line such as `undo b`. */
function saga(
  calls: string[],
  act: (call: string) => unknown = () => undefined,
  names = 'abc',
): TaskHandler<string, unknown> {
  return async (_, { step }) => {
    let results = '';
    for (const name of names) {
      const call = async (line: string, { tx }: Pick<TaskContext, 'tx'>): Promise<string> => {
        calls.push(line);
        tx.increment(`effects/${line}`);
        await act(line);
        return name.toUpperCase();
      };
      results += await step(name, {
        run: (context) => call(`run ${name}`, context),
        undo: (context) => call(context.done ? `undo ${context.result}` : `undo ${name}?`, context),
        confirm: (context) => call(`confirm ${context.result}`, context),
      });
    }
    return results;
  };
}

async function effects({ kv }: Awaited<ReturnType<typeof setUp>>): Promise<string> {
  const entries = await kv.range({ prefix: 'effects/' }).all();
  return entries.map((entry) => `${entry.keyText.slice(8)}=${entry.text()}`).join();
}

describe('a saga', () => {
  test('gives each step its own attempts and timeout, and confirms in order', async () => {
    await using f = await setUp({ attempts: 2, timeoutMs: 500 });
    const calls: string[] = [];
    f.jobs.work(
      saga(calls, (call) => (calls.at(-2) === call ? f.kv.clock.sleep(400) : call.startsWith('run') && boom())),
    );
    const handle = await f.jobs.start('x', { id: 's' });
    expect(await handle.result()).toBe('ABC');
    expect(calls.join()).toBe('run a,run a,run b,run b,run c,run c,confirm A,confirm B,confirm C');
    expect(await effects(f)).toBe('confirm A=1,confirm B=1,confirm C=1,run a=1,run b=1,run c=1');
    expect((await f.keys()).map((key) => key.slice(0, 2))).toEqual(['t/', 'x/']);
  });

  test('undoes in reverse, including the step that failed, whose writes are dropped', async () => {
    await using f = await setUp({ attempts: 1, timeoutMs: 500 });
    const calls: string[] = [];
    f.jobs.work(saga(calls, (call) => call === 'run c' && never()));
    const handle = await f.jobs.start('x');
    await expect(handle.result()).rejects.toThrow('step "c" did not finish within timeoutMs (500 ms)');
    expect(calls.join()).toBe('run a,run b,run c,undo c?,undo B,undo A');
    expect(await effects(f)).toBe('run a=1,run b=1,undo A=1,undo B=1');
    expect(await handle.status()).toMatchObject({ state: 'dead', decision: 'undo' });
  });

  test('fails even if the error of a step is caught, and a retry begins a new round', async () => {
    await using f = await setUp();
    const ids: string[] = [];
    f.jobs.work(async (_, { step }) => {
      const run = ({ id }: { id: string }): void => {
        if (ids.push(id) === 1) throw new Fatal('declined');
      };
      await step('pay', { run, undo: ({ id, signal }) => ids.push(`${id} ${signal.aborted}`) }).catch(() => 0);
      return 'paid';
    });
    const handle = await f.jobs.start('x', { id: 's' });
    await expect(handle.result()).rejects.toThrow('declined');
    await handle.retry();
    expect(await handle.result()).toBe('paid');
    expect(ids).toEqual(['jobs/s#0.0.pay', 'jobs/s#0.0.pay false', 'jobs/s#1.0.pay']);
  });

  test.each([
    ['run b', 'none', 2, 'run b,run c,confirm A,confirm B,confirm C'],
    ['confirm B', 'none', 1, 'confirm B,confirm C'],
    ['undo B', 'run c', 1, 'undo B,undo A'],
    ['run a', 'none', 1, 'undo a?'],
  ])('is continued by another worker after a crash in %s', async (crashAt, failAt, attempts, rest) => {
    await using f = await setUp({ attempts });
    const [before, after]: [string[], string[]] = [[], []];
    f.open('first').work(saga(before, (call) => (call === crashAt ? never() : call === failAt && boom())));
    const handle = await f.jobs.start('x');
    await f.c.waitFor(() => before.includes(crashAt));
    f.c.pause('first');
    f.jobs.work(saga(after));
    await f.reach(handle, rest.startsWith('undo') ? 'dead' : 'succeeded');
    expect(after.join()).toBe(rest);
  });

  test('is undone when it is cancelled while it runs or waits, but not once it confirms', async () => {
    await using f = await setUp({ backoffMs: 60_000 });
    let [calls, act]: [string[], (call: string) => unknown] = [[], never];
    f.jobs.work((input, context) => saga(calls, act)(input, context), { parallel: 4 });
    for (const [at, how, isCancelled, rest] of [
      ['run b', never, true, 'undo b?,undo A'],
      ['run b', boom, true, 'undo b?,undo A'],
      ['confirm A', () => f.kv.clock.sleep(500), false, 'confirm B,confirm C'],
    ] as const) {
      [calls, act] = [[], (call) => call === at && how()];
      const handle = await f.jobs.start('x');
      await f.c.waitFor(() => calls.includes(at));
      await f.c.advance(100);
      expect(await handle.cancel()).toBe(isCancelled);
      await f.reach(handle, isCancelled ? 'cancelled' : 'succeeded');
      expect(calls.slice(calls.indexOf(at) + 1).join()).toBe(rest);
    }
    // The step that never returns is overdue.
    const left = (await f.keys()).filter((key) => !/^[tx]\//.test(key));
    expect(left).toEqual([expect.stringMatching(/^overdue\//)]);
  });

  test('is stuck while an undo keeps failing, and then ends with the error that caused the undo', async () => {
    await using f = await setUp({ attempts: 2 });
    let isDown = true;
    f.jobs.work(saga([], (call) => (call === 'run b' || (call === 'undo A' && isDown)) && boom(call)));
    const handle = await f.jobs.start('x', { id: 's' });
    await f.reach(handle, 'stuck');
    await f.c.advance(2_000);
    expect(await f.jobs.list('stuck').all()).toMatchObject([
      { id: 's', decision: 'undo', error: { message: 'undo A' } },
    ]);
    isDown = false;
    await expect(handle.result()).rejects.toThrow('failed: run b');
  });

  test.each(['axc', 'a', ''])('is stuck if its steps change to "%s", until the earlier code returns', async (names) => {
    await using f = await setUp();
    const [before, changed, after]: [string[], string[], string[]] = [[], [], []];
    const first = f.jobs.work(
      saga(before, (call) => call === 'run c' && never()),
      { parallel: 2 },
    );
    const [kept, dropped] = [await f.jobs.start('x'), await f.jobs.start('x')];
    await f.c.waitFor(() => before.length === 6);
    await first.close();
    const second = f.jobs.work(saga(changed, undefined, names));
    for (const handle of [kept, dropped]) await f.reach(handle, 'stuck');
    expect([(await kept.status())?.error?.message, changed]).toEqual([expect.stringContaining('in the journal'), []]);
    await second.close();
    expect([await dropped.discard(), await kept.retry()]).toEqual([true, true]);
    f.jobs.work(saga(after));
    expect([await kept.result({ timeoutMs: 1_000 }), after[0]]).toEqual(['ABC', 'run c']);
    expect((await f.keys()).filter((key) => !/^[tx]\//.test(key))).toEqual([]);
  });

  test('ends although the keys of its journal exceed the size of a transaction', async () => {
    await using f = await setUp();
    const id = 'x'.repeat(1_024);
    const layout = new TaskKeys(`${id.slice(1)}/`);
    const steps = 520;
    const entries = Array.from({ length: 2 * steps + 1 }, (_, at) => {
      const step = at % (steps + 1);
      const kind = at === steps ? 'decision' : at < steps ? 'run' : 'confirm';
      return {
        put: layout.journalEntryKey(id, at),
        value: JSON.stringify({ kind, step, name: 'a', attempt: 1 }),
      };
    });
    // The state after the last confirm, which would take long to reach step by step.
    for (const part of [entries.slice(0, steps), entries.slice(steps)]) await f.kv.batch(part);
    await f.kv.batch([
      { put: layout.recordPrefix + id, value: '{"hash":"","createdMs":0,"decision":"confirm"}\n"x"' },
      ...buildReturnToReady(layout, { id, isResumed: true }, f.kv.clock),
    ]);
    const jobs = task(f.kv, layout.prefix, { input: z.string() });
    jobs.work(async (_, { step }) => {
      for (let n = 0; n < steps; n++) await step('a', { run: () => boom(), confirm: () => boom() });
    });
    await jobs.handle(id).result({ timeoutMs: 1_000 });
    expect(await f.kv.count({ prefix: layout.journalPrefix(id) })).toBe(0);
  });

  const run = (): void => undefined;
  test.each<[string, (context: TaskContext) => unknown]>([
    ['only inside them', ({ tx, step }) => (tx.put('a', ''), step('a', { run }))],
    ['only inside them', ({ tx, step }) => step('a', { run: () => tx.put('a', '') })],
    ['one at a time', ({ step }) => Promise.all([step('a', { run }), step('b', { run })])],
    ['one at a time', ({ step }) => step('a', { run: () => step('b', { run }) })],
    ['await every step', ({ step }) => void step('a', { run: never })],
    ['compensate is not an option', ({ step }) => step('a', { run, compensate: run } as never)],
    ['cannot hold a function', ({ step }) => step('a', { run: () => run })],
  ])('that breaks a rule fails at once with "%s"', async (message, handler) => {
    await using f = await setUp();
    f.jobs.work((_, context) => handler(context));
    const handle = await f.jobs.start('x');
    await expect(handle.result()).rejects.toThrow(message);
    expect([(await handle.status())?.attempts, await f.text('a')]).toEqual([1, undefined]);
  });
});
