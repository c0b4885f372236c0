// A task that may have crashed its workers waits for an idle worker. The rest of the queue must not wait with it.

import { expect, test } from 'vitest';
import type { QueueLimits } from '../../../src/kit/index.js';
import { Gate, never, setUp } from './fixture.js';

test.each<QueueLimits>([{}, { running: 10 }])(
  'only one busy worker stops claiming for a task that must run alone, with the limits %o',
  async (limits) => {
    await using f = await setUp({ attempts: 2 });
    await f.jobs.limit(limits);
    f.open('victim').work(never, { parallel: 1 });
    const suspect = await f.jobs.start('suspect');
    await f.reach(suspect, 'running');
    const [longTasks, fillers] = [new Gate(), new Gate()];
    const handler = async (input: string): Promise<string> => {
      if (input === 'long') await longTasks.pass();
      if (input === 'filler') await fillers.pass();
      return input;
    };
    for (const name of 'abc') {
      f.open(name).work(handler, { parallel: 2 });
      for (const input of ['long', 'filler']) await f.reach(await f.jobs.start(input), 'running');
    }
    fillers.open();
    f.c.pause('victim');
    await f.reach(suspect, 'ready');
    for (const input of 'uvwxyz') expect(await (await f.jobs.start(input)).result({ timeoutMs: 2_000 })).toBe(input);
    expect((await suspect.status())?.state).toBe('ready');
    longTasks.open();
    expect(await suspect.result({ timeoutMs: 2_000 })).toBe('suspect');
  },
);
