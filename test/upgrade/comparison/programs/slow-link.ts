// Calls and commands over a link with a round trip of 50 ms, on which each extra request in a row costs time.

import { z } from 'zod';
import { outcomesOf, repeat } from '../results.js';
import type { Program } from '../run.js';
import { fillLog, usersOf } from './samples.js';

const roundTripMs = 50;
/** A burst ends in time unless they take a round trip each. */
const burst = { count: 250, options: { timeoutMs: 200 * roundTripMs } };

export const slowLink: Program = {
  name: 'slow link',
  async run(run) {
    const { setup } = run;
    await fillLog(run, 'orders/');
    await usersOf(setup).put('ada', { email: 'ada' });
    await run.addUser('reader', [{ prefix: 'users/', read: true }]);
    await run.kit.task(setup, 'mails/', { input: z.number() }).limit({ running: 5 });
    const { revision } = await setup.put('config/a', '1');
    await setup.delete('config/a');
    run.link.setDistance({ roundTripMs });

    await run.command('user put', 'access user put reader');
    await run.command('task limit', 'task limit mails/ --starts 1 --per-ms 1000');
    await run.command('log retention', 'log retention orders/ 1d');
    await run.command(
      'revert',
      `revert --prefix config/ --prefix confg/ --from ${revision} --to ${revision + 1} --yes`,
    );

    const kv = await run.connectUntracked();
    const users = usersOf(kv);
    const { count, options } = burst;
    const bursts: Record<string, (n: number) => Promise<unknown>> = {
      puts: (n) => kv.put(`plain/${n}`, 'x', options),
      'creations of an existing id': () => users.put('ada', { email: 'ada' }, { ...options, ifAbsent: true }),
      duplicates: () => users.put('eve', { email: 'ada' }, options),
      'deletes of a missing id': () => users.delete('nobody', options),
      'changes of a TTL': () => users.setTtl('ada', 3_600_000, options),
    };
    for (const [name, call] of Object.entries(bursts)) {
      await run.uncountedStep(name, async () => {
        const outcomes = await outcomesOf(repeat(count, call));
        return outcomes.includes('TIMEOUT') ? 'some time out' : outcomes;
      });
    }
  },
};
