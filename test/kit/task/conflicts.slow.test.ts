// Conflicts neither run a handler without bound, nor make dead letters of correct tasks.

import { expect, test } from 'vitest';
import type { HandlerContext } from '../../../src/kit/index.js';
import { boom, setUp, type Fixture } from './fixture.js';

/** Each run reads a key that changes before its commit. */
function createLoser(f: Fixture): { runs: number; run: (context: HandlerContext) => Promise<void> } {
  const loser = {
    runs: 0,
    async run({ tx }: HandlerContext) {
      loser.runs++;
      await tx.get('busy');
      await f.kv.increment('busy');
    },
  };
  return loser;
}

async function passMinutes(f: Fixture, count: number): Promise<void> {
  for (let minute = 0; minute < count; minute++) await f.c.skip(80_000).then(() => f.c.advance(400));
}

test.each(['handler', 'step', 'undo'])('a %s that always conflicts runs a bounded number of times', async (place) => {
  await using f = await setUp({ attempts: 2, timeoutMs: 86_400_000 });
  const loser = createLoser(f);
  f.jobs.work(async (_, context) => {
    if (place === 'handler') return loser.run(context);
    await context.step('a', place === 'step' ? { run: loser.run } : { run: () => 1, undo: loser.run });
    boom();
  });
  const handle = await f.jobs.start('x');
  await f.c.advance(400);
  await passMinutes(f, place === 'undo' ? 9 : 12);
  const { state, error } = (await handle.status())!;
  expect([state, error?.code]).toEqual([place === 'undo' ? 'stuck' : 'dead', 'CONFLICT']);
  expect(error?.message).toContain('use tx.increment');
  if (place !== 'undo') expect([loser.runs, f.errors.length]).toEqual([5 * (6 + 2), 2]);
});

test('the runs after a few conflicts count towards the starts of the queue', async () => {
  await using f = await setUp();
  await f.jobs.limit({ starts: 2, perMs: 60_000 });
  const loser = createLoser(f);
  f.jobs.work((_, context) => loser.run(context));
  const handle = await f.jobs.start('x');
  await f.c.advance(5_000);
  expect([loser.runs, (await handle.status())?.attempts, f.errors]).toEqual([10, 0, []]);
});

test('a task that keeps losing uses no attempt while others of its queue succeed', async () => {
  await using f = await setUp({ attempts: 1, timeoutMs: 86_400_000 });
  const loser = createLoser(f);
  f.jobs.work((input, context) => (input === 'loser' && loser.runs < 50 ? loser.run(context) : undefined));
  const handle = await f.jobs.start('loser');
  for (let round = 0; round < 12; round++) {
    await f.c.skip(50_000);
    await (await f.jobs.start('other')).result();
    await f.c.advance(400);
  }
  await passMinutes(f, 1);
  expect(await handle.status()).toMatchObject({ state: 'succeeded', attempts: 1 });
});

test('many tasks with one attempt each update one key', async () => {
  await using f = await setUp({ attempts: 1, timeoutMs: 86_400_000 });
  for (const name of ['a', 'b']) {
    f.open(name).work(
      async (_, { tx }) => {
        const count = Number((await tx.get('hot'))?.text() ?? 0);
        await f.kv.clock.sleep(20);
        tx.put('hot', `${count + 1}`);
      },
      { parallel: 10 },
    );
  }
  const handles = await Promise.all(Array.from({ length: 40 }, () => f.jobs.start('x')));
  await Promise.all(handles.map((handle) => handle.result()));
  expect(await f.text('hot')).toBe('40');
});
