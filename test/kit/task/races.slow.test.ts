// One test for each compare that tasks rely on. Each holds a transaction back, or hides notifications from a
// worker, until another process has changed what the transaction expects.

import { describe, expect, test } from 'vitest';
import { KvorumError, type Kvorum, type TransactionScope } from '../../../src/client/index.js';
import { requireScopeControl, scopeControl, type DetachedCommit } from '../../../src/client/transactions/control.js';
import { Fatal, once, type TaskHandler } from '../../../src/kit/index.js';
import { TaskKeys } from '../../../src/kit/task/stored/layout.js';
import { buildReturnToReady } from '../../../src/kit/task/stored/moves.js';
import { backupOf } from '../faults.js';
import { boom, deaf, Gate, intercepting, never, overriding, setUp, type Fixture } from './fixture.js';

const claims = /"put":"jobs\/run\//;
const unknown = (): KvorumError => new KvorumError('TIMEOUT', 'no response', { outcome: 'unknown' });

async function loseResponse(send: () => Promise<unknown>): Promise<never> {
  await send();
  throw unknown();
}

/** A client that loses the response to the first commit of a handler's or step's `tx`. */
function losingFirstDraft(kv: Kvorum): Kvorum {
  let drafts = 0;
  const wrap = (tx: TransactionScope): TransactionScope => {
    const control = requireScopeControl(tx);
    const detach = (): DetachedCommit => {
      const commit = control.detach();
      return (extra) => (drafts++ === 0 ? loseResponse(() => commit(extra)) : commit(extra));
    };
    return Object.defineProperty(tx, scopeControl, { value: { ...control, detach } });
  };
  return overriding(kv, { transact: (fn, options) => kv.transact((tx) => fn(wrap(tx)), options) });
}

async function reached(f: Fixture, gate: Gate): Promise<void> {
  await f.c.waitFor(() => gate.isReached);
}

async function openAndSettle(f: Fixture, gate: Gate): Promise<void> {
  gate.open();
  await f.c.advance(300);
}

const unfinished = async (f: Fixture): Promise<string[]> => (await f.keys()).filter((key) => !/^[tx]\//.test(key));

describe('a claim', () => {
  test.each([undefined, 'k'])('of an entry that another worker took does nothing (key %s)', async (key) => {
    await using f = await setUp();
    const [claim, run] = [new Gate(), new Gate()];
    const handle = await f.jobs.start('x', { key });
    let runs = 0;
    f.open('slow', intercepting(claims, claim.hold)).work(() => runs++);
    await reached(f, claim);
    f.jobs.work(() => (runs++, run.pass()));
    await reached(f, run);
    await openAndSettle(f, claim);
    await openAndSettle(f, run);
    expect([runs, (await handle.status())?.state, await unfinished(f)]).toEqual([1, 'succeeded', []]);
  });

  test('by a worker that is already dead takes nothing', async () => {
    await using f = await setUp();
    const gate = new Gate();
    const handle = await f.jobs.start('x');
    f.open(
      'slow',
      intercepting(claims, async (send) => (await gate.hold(send), never())),
    ).work(never);
    await reached(f, gate);
    await f.kv.delete({ prefix: 'jobs/w/' });
    await openAndSettle(f, gate);
    expect(await handle.status()).toMatchObject({ state: 'ready', attempts: 0 });
  });

  test('with an unknown outcome is given back without counting the attempt', async () => {
    await using f = await setUp();
    f.open('worker', intercepting(claims, loseResponse)).work((_, { attempt }) => attempt);
    expect(await (await f.jobs.start('x')).result()).toBe(1);
  });

  test('that was requeued cannot commit, even while another worker has the task', async () => {
    await using f = await setUp();
    const [first, second] = [new Gate(), new Gate()];
    f.open(
      'old',
      deaf(() => first.isReached),
    ).work(async (_, { tx }) => (await first.pass(), tx.increment('old')));
    const handle = await f.jobs.start('x');
    await reached(f, first);
    await f.kv.delete({ prefix: 'jobs/w/' });
    f.jobs.work(async (_, { tx }) => (await second.pass(), tx.increment('new')));
    await reached(f, second);
    await openAndSettle(f, first);
    second.open();
    await handle.result();
    expect([await f.text('old'), await f.text('new')]).toEqual([undefined, '1']);
  });

  test('of a dead worker is requeued once, also if two workers try', async () => {
    await using f = await setUp();
    const [requeue, run] = [new Gate(), new Gate()];
    f.open('dead').work(never);
    const handle = await f.jobs.start('x');
    await f.reach(handle, 'running');
    f.c.pause('dead');
    await f.kv.delete({ prefix: 'jobs/w/' });
    f.open('slow', intercepting(/isOrphan/, requeue.hold)).work(run.pass);
    await reached(f, requeue);
    f.jobs.work(run.pass);
    await reached(f, run);
    const claim = await f.kv.get(`jobs/run/${handle.id}`);
    await openAndSettle(f, requeue);
    expect(await f.kv.get(`jobs/run/${handle.id}`)).toMatchObject({ modRevision: claim?.modRevision });
  });
});

test('a task that has left its partition does not join the waiters of its ordering key', async () => {
  await using f = await setUp();
  const gate = new Gate();
  const seen: string[] = [];
  for (const id of 'abcdefghijkl') await f.jobs.start(id, { id, key: 'k' });
  f.open('worker', intercepting(claims, gate.hold)).work((input) => seen.push(input));
  await reached(f, gate);
  await f.jobs.handle('c').cancel();
  gate.open();
  await f.jobs.handle('l').result({ timeoutMs: 60_000 });
  expect([seen.join(''), await unfinished(f), f.errors]).toEqual(['abdefghijkl', [], []]);
  expect(await f.jobs.handle('c').status()).toMatchObject({ state: 'cancelled' });
});

test('a task that has returned to its partition is claimed, although its old entry is still buffered', async () => {
  await using f = await setUp();
  const layout = new TaskKeys('jobs/');
  await f.jobs.start('x', { id: 'a' });
  const [old] = await f.kv.range({ prefix: layout.ready }).all();
  await f.kv.batch(buildReturnToReady(layout, { id: 'a', isResumed: true }, f.kv.clock));
  // Both entries are read, and the old one leaves before the claim arrives.
  const leave = intercepting(claims, (send) => f.kv.delete(old?.keyText ?? '').then(send));
  f.open('worker', leave).work(() => 'done', { parallel: 2 });
  expect([await f.jobs.handle('a').result({ timeoutMs: 1_000 }), f.errors]).toEqual(['done', []]);
});

test('a saga does not continue from steps that a restore has rolled back', async () => {
  await using f = await setUp();
  const [first, second] = [new Gate(), new Gate()];
  const saga: TaskHandler<string, unknown> = async (_, { step }) => {
    await step('a', { run: async ({ tx }) => (await first.pass(), tx.increment('a')) });
    await step('b', { run: async ({ tx }) => (await second.pass(), tx.increment('b')) });
  };
  f.open(
    'worker',
    deaf(() => first.isReached),
  ).work(saga, { ttlMs: 60_000 });
  const handle = await f.jobs.start('x');
  await reached(f, first);
  const backup = await backupOf(f.kv);
  first.open();
  await reached(f, second);
  await f.c.restore(backup);
  await f.c.advance(2_000);
  second.open();
  await f.c.advance(2_000);
  f.jobs.work(saga);
  await handle.result();
  expect([await f.text('a'), await f.text('b')]).toEqual(['1', '1']);
});

describe('a commit whose response is lost', () => {
  test('starts a task once', async () => {
    await using f = await setUp();
    await f.open('client', intercepting(/putStamped/, loseResponse)).start('x');
    expect(await f.jobs.list('ready').all()).toHaveLength(1);
  });

  test.each(['task', 'step'])('applies the writes of a %s once', async (kind) => {
    await using f = await setUp();
    let runs = 0;
    const run = ({ tx }: { tx: TransactionScope }): void => (runs++, tx.increment('count'));
    f.open('worker', losingFirstDraft).work((_, context) =>
      kind === 'task' ? run(context) : context.step('a', { run }),
    );
    await (await f.jobs.start('x')).result();
    await f.c.advance(300);
    expect([await f.text('count'), runs, f.errors]).toEqual(['1', 1, []]);
  });

  test.each(['cancel', 'retry', 'discard'] as const)('is still reported as a successful %s', async (call) => {
    await using f = await setUp({ attempts: 1 });
    const worker = f.jobs.work(call === 'cancel' ? never : () => boom());
    await f.reach(await f.jobs.start('x', { id: 'a' }), call === 'cancel' ? 'running' : 'dead');
    await worker.close();
    expect(
      await f
        .open('client', intercepting(/"delete"/, loseResponse))
        .handle('a')
        [call](),
    ).toBe(true);
  });
});

describe('a cancel', () => {
  test.each(['finish', 'dead letter', 'retry', 'step', 'decision'])(
    'that the worker has not heard of prevents the %s',
    async (next) => {
      await using f = await setUp({ backoffMs: 60_000 });
      const gate = new Gate();
      f.open(
        'worker',
        deaf(() => gate.isReached),
      ).work(async (_, { tx, step }) => {
        if (next === 'decision') await step('a', { run: () => 0, confirm: (context) => context.tx.increment('count') });
        await gate.pass();
        if (next === 'dead letter') throw new Fatal('no');
        if (next === 'retry') boom();
        if (next === 'finish') tx.increment('count');
        if (next === 'step') await step('a', { run: (context) => context.tx.increment('count') });
      });
      const handle = await f.jobs.start('x');
      await reached(f, gate);
      expect(await handle.cancel()).toBe(true);
      await openAndSettle(f, gate);
      expect([(await handle.status())?.state, await f.text('count'), await unfinished(f)]).toEqual([
        'cancelled',
        undefined,
        [],
      ]);
    },
  );

  test('of a ready task that is claimed meanwhile goes through its worker', async () => {
    await using f = await setUp();
    const [cancel, run] = [new Gate(), new Gate()];
    await f.jobs.start('x', { id: 'a' });
    const cancelled = f
      .open('client', intercepting(/"delete"/, cancel.hold))
      .handle('a')
      .cancel();
    await reached(f, cancel);
    f.jobs.work(async (_, { tx }) => (await run.pass(), tx.increment('count')));
    await reached(f, run);
    await openAndSettle(f, cancel);
    await openAndSettle(f, run);
    expect([await cancelled, await f.text('count')]).toEqual([true, undefined]);
  });

  test('of a saga that decides to confirm meanwhile is refused', async () => {
    await using f = await setUp();
    const [cancel, run, confirm] = [new Gate(), new Gate(), new Gate()];
    f.jobs.work((_, { step }) => step('a', { run: run.pass, confirm: confirm.pass }));
    await f.jobs.start('x', { id: 'a' });
    await reached(f, run);
    const cancelled = f
      .open('client', intercepting(/cancel/, cancel.hold))
      .handle('a')
      .cancel();
    await reached(f, cancel);
    await openAndSettle(f, run);
    cancel.open();
    expect([confirm.isReached, await cancelled]).toEqual([true, false]);
  });

  test('of a delayed task is not undone by a late move to its partition', async () => {
    await using f = await setUp();
    const gate = new Gate();
    const handle = await f.jobs.start('x', { at: f.kv.clock.wallMs() + 300 });
    let runs = 0;
    f.open('worker', intercepting(/"delete":"jobs\/at\//, gate.hold)).work(() => runs++);
    await reached(f, gate);
    await handle.cancel();
    await openAndSettle(f, gate);
    expect([runs, (await handle.status())?.state]).toEqual([0, 'cancelled']);
  });
});

describe('the release of an ordering key', () => {
  test.each(['arrives', 'is cancelled'])('is planned again if a waiter %s meanwhile', async (change) => {
    await using f = await setUp({ attempts: 1 });
    const gate = new Gate();
    const seen: string[] = [];
    const wait = async (id: string): Promise<void> => f.reach(await f.jobs.start(id, { id, key: 'k' }), 'waiting');
    f.jobs.work((input) => (input === 'holder' ? boom() : seen.push(input)));
    await f.reach(await f.jobs.start('holder', { id: 'holder', key: 'k' }), 'dead');
    if (change === 'is cancelled') await wait('first');
    const discarded = f
      .open('client', intercepting(/"delete"/, gate.hold))
      .handle('holder')
      .discard();
    await reached(f, gate);
    await wait('second');
    await f.jobs.handle('first').cancel();
    await openAndSettle(f, gate);
    expect([await discarded, seen, await unfinished(f)]).toEqual([true, ['second'], []]);
  });
});

describe('sweeping', () => {
  test('deletes ended tasks after keepMs, and never a dead letter', async () => {
    await using f = await setUp({ attempts: 1, keepMs: 600_000 });
    const worker = f.jobs.work((input) => input === 'dead' && boom());
    await f.jobs.start('ok', { id: 'ok' });
    await f.reach(await f.jobs.start('dead', { id: 'dead' }), 'dead');
    await worker.close();
    await f.c.advance(597_000);
    f.open('later').work(never);
    await f.c.advance(2_000);
    expect(await f.keys()).toContain('t/ok');
    await f.c.advance(2_000);
    expect(await f.keys()).toEqual(['dead/dead', 't/dead']);
  });

  test.each(['start', 'transaction'])('spares a task that took an expired id by a %s', async (how) => {
    await using f = await setUp({ keepMs: 600_000 });
    const gate = new Gate();
    await (await f.jobs.start('old', { id: 'a' })).cancel();
    const hold = intercepting(/"delete":"jobs\/x\//, gate.hold);
    await f.c.advance(601_000);
    f.open('sweeper', hold).work(never);
    await reached(f, gate);
    const later = f.open('client');
    const options = { id: 'a', at: f.kv.clock.wallMs() + 1e7 };
    await (how === 'start' ? later.start('new', options) : f.kv.transact((tx) => later.in(tx).start('new', options)));
    await openAndSettle(f, gate);
    expect((await f.keys()).map((key) => key.split('/')[0])).toEqual(['at', 't']);
  });
});

describe('once', () => {
  test('applies concurrent calls with one id once, and gives each the same result', async () => {
    await using f = await setUp();
    const apply = once(f.kv, 'jobs/');
    const call = (n: number, input: unknown): Promise<number> => apply('a', input, (tx) => (tx.increment('count'), n));
    const results = await Promise.all([call(1, { x: 1, y: 2 }), call(2, { y: 2, x: 1 })]);
    expect([new Set(results).size, await f.text('count')]).toEqual([1, '1']);
    await expect(call(3, { x: 2 })).rejects.toMatchObject({ code: 'CONFLICT' });
  });

  test('records nothing if the function throws, and survives a lost response', async () => {
    await using f = await setUp();
    await expect(once(f.kv, 'jobs/')('a', 1, () => boom())).rejects.toThrow('boom');
    let calls = 0;
    const lossy = overriding(f.kv, {
      transact: (fn) => (calls++ === 0 ? loseResponse(() => f.kv.transact(fn)) : f.kv.transact(fn)),
    });
    expect(await once(lossy, 'jobs/')('a', 2, (tx) => (tx.increment('count'), 7n))).toBe(7n);
    expect([await f.text('count'), calls]).toEqual(['1', 2]);
  });

  test('forgets an id after keepMs, and later calls delete the expired records', async () => {
    await using f = await setUp();
    const on = (kv: Kvorum): ReturnType<typeof once> => once(kv, 'jobs/', { keepMs: 600_000 });
    for (const id of 'ab') await on(f.kv)(id, 'old', () => 'old');
    await f.c.advance(590_000);
    expect(await on(f.kv)('a', 'old', () => 'new')).toBe('old');
    await f.c.advance(11_000);
    expect(await on(f.kv)('a', 'new', () => 'new')).toBe('new');
    await f.c.advance(100);
    expect(await f.keys()).toEqual(['t/a', expect.stringMatching(/^x\/.{12}a$/)]);
  });
});
