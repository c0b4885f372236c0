// Many calls at once from one client: on one key, on one indexed record, and beyond the client's limits.

import { outcomesOf, repeat } from '../results.js';
import type { Program } from '../run.js';
import { usersOf } from './samples.js';

export const bursts: Program = {
  name: 'bursts',
  async run(run) {
    const kv = await run.connect();
    const users = usersOf(kv);
    await run.step('the first indexed put', () => users.put('ada', { email: 'ada' }));
    await run.step('puts', () => outcomesOf(repeat(1_000, (n) => kv.put(`plain/${n}`, 'x'))));
    await run.step('indexed puts of many ids', () =>
      outcomesOf(repeat(200, (n) => users.put(`${n}`, { email: `${n}` }))),
    );
    await run.step('indexed puts of one id', async () => [
      await outcomesOf(repeat(100, (visits) => users.put('ada', { email: 'ada', visits }))),
      (await users.get('ada'))?.value,
    ]);
    await run.step('indexed updates of one id', async () => {
      const visit = (): Promise<unknown> =>
        users.update('ada', (user) => ({ email: 'ada', visits: (user?.value.visits ?? 0) + 1 }));
      return [await outcomesOf(repeat(100, visit)), (await users.get('ada'))?.value];
    });
    await run.step('indexed updates that change nothing', async () => {
      let callCount = 0;
      return [await outcomesOf(repeat(100, () => users.update('ada', () => void callCount++))), callCount];
    });
    await run.step('duplicates', () => outcomesOf(repeat(100, () => users.put('eve', { email: 'ada' }))));
    await run.step('creations of one id', () =>
      outcomesOf(repeat(100, () => users.put('grace', { email: 'grace' }, { ifAbsent: true }))),
    );
    await run.step('deletes of one id', () => outcomesOf(repeat(100, () => users.delete('grace'))));
    await run.step('puts and deletes in turn', async () => {
      const write = (n: number): Promise<unknown> =>
        n % 3 === 2 ? users.put('eve', { email: `e${n}` }) : users.delete('eve');
      return [await outcomesOf(repeat(60, write)), (await users.get('eve'))?.value];
    });
    await run.uncountedStep('updates of one key', async () => [
      await outcomesOf(repeat(300, () => kv.update('counter', (entry) => String(Number(entry?.text() ?? 0) + 1)))),
      (await kv.get('counter'))?.text(),
    ]);
    await run.uncountedStep('conflicting transactions', async () => {
      const add = (): Promise<void> =>
        kv.transact(async (tx) => tx.put('total', String(Number((await tx.get('total'))?.text() ?? 0) + 1)));
      return [await outcomesOf(repeat(50, add)), (await kv.get('total'))?.text()];
    });

    const abortBurst = (call: (signal: AbortSignal) => Promise<unknown>): Promise<string> => {
      const controller = new AbortController();
      const calls = repeat(10_100, () => call(controller.signal));
      queueMicrotask(() => controller.abort());
      return outcomesOf(calls);
    };
    await run.uncountedStep('10,100 indexed puts', () =>
      abortBurst((signal) => users.put('ada', { email: 'ada' }, { signal })),
    );
    await run.uncountedStep('10,100 updates', () =>
      abortBurst((signal) => kv.update('counter', () => '0', { signal })),
    );
    const limited = await run.connect('operator', { limits: { requestsMax: 20 } });
    await run.uncountedStep('puts beyond a low limit', () =>
      outcomesOf(repeat(50, (n) => limited.put(`plain/${n}`, 'y'))),
    );
    await run.uncountedStep('duplicates beyond a low limit', () =>
      outcomesOf(repeat(200, () => usersOf(limited).put('bob', { email: 'ada' }))),
    );
  },
};
