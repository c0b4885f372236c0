// Tasks, `once`, logs and migrations, with usual and unusual arguments and results.

import { z } from 'zod';
import { outcomesOf, repeat } from '../results.js';
import type { Program } from '../run.js';
import { ordersOf } from './samples.js';

export const kit: Program = {
  name: 'kit',
  async run(run) {
    const { task, once, migrate } = run.kit;
    await run.addUser('app', [{ prefix: 'app/', read: true, write: true }]);
    const kv = await run.connectUntracked('app');
    const mails = task(kv, 'app/mails/', { input: z.number(), attempts: 1 });
    const orders = ordersOf(run, kv, 'app/orders/');
    const event = { type: 'Placed', data: 1 } as const;
    const deposit = once(kv, 'app/requests/');

    await run.step('start', async () => (await mails.start(1, { id: 'one' })).id);
    await run.step(
      'start at a date',
      async () => (await mails.start(2, { id: 'two', at: new Date(Date.now() + 86_400_000) })).id,
    );
    await run.step('start at the time 0', async () => (await mails.start(3, { id: 'three', at: 0 })).id);
    await run.step('start with a delay as its time', async () => (await mails.start(6, { id: 'six', at: 5_000 })).id);
    await mails.start(4, { id: 'four' });
    await run.step('start with a foreign option', () => mails.start(5, { delay: 5 } as object));
    await run.step('a cron expression with seconds', () => mails.schedule('often', { cron: '* * * * * *', input: 1 }));
    await run.step('once', async () => [await deposit('a', 1, () => 'first'), await deposit('a', 1, () => 'second')]);
    await run.step('once with a function as its result', () => deposit('b', 1, () => () => 1));
    await run.step('append', async () => (await orders.append('a', [event], { expected: 0 })).version);
    await run.step('append at a wrong version', () => orders.append('a', [event], { expected: 0 }));
    await run.step('publish', () => outcomesOf(repeat(50, () => orders.publish(event))));

    await run.uncountedStep('results', async () => {
      await using worker = mails.work((input) => (input === 4 ? () => input : input));
      worker.on('error', () => undefined);
      const results = await Promise.allSettled(['one', 'three', 'four'].map((id) => mails.handle(id).result()));
      return results.map((result) => (result.status === 'fulfilled' ? String(result.value) : 'dead'));
    });
    await run.uncountedStep('a follower that fails once', async () => {
      await using follower = orders.follow('sum', {
        Placed({ data }, { tx, attempt }) {
          if (attempt === 1 && data === 2) throw new Error('a passing failure');
          tx.increment('app/sum', data);
        },
      });
      follower.on('error', () => undefined);
      await follower.reached((await orders.publish({ type: 'Placed', data: 2 })).position);
      return (await kv.get('app/sum'))?.text();
    });
    await run.uncountedStep('migrate', async () => {
      const { applied } = await migrate(kv, 'app/migrations/', [{ id: 'a', up: ({ tx }) => tx.put('app/a', '') }]);
      return applied.length;
    });
  },
};
