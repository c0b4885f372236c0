// Everyday calls and commands without options, whose results must not change unnoticed.

import { join } from 'node:path';
import { z } from 'zod';
import { temporaryDirectory } from '../../../e2e/processes.js';
import { fieldsOf, repeat } from '../results.js';
import type { Program, Run } from '../run.js';

async function observeKeys(run: Run): Promise<void> {
  const kv = await run.connect();
  for (let n = 0; n < 120; n++) await run.setup.put('often', String(n));
  for (const n of repeat(30, String)) await run.setup.put(`pages/${n}`, n);
  await run.setup.delete({ prefix: 'pages/1' });
  await run.setup.put('people/ada', '{"name":"Ada","age":36}');
  await run.setup.put('large', '9007199254740993');

  await run.step('history', async () => (await kv.history('often')).length);
  await run.step('count', () => kv.count({ prefix: 'pages/' }));
  await run.step('a range backwards', async () =>
    (await kv.range({ prefix: 'pages/', reverse: true, limit: 12 }).all()).map(({ keyText }) => keyText).join(),
  );
  await run.step('a keys-only value', async () =>
    (await kv.range({ prefix: 'people/ada', keysOnly: true }).all())[0]?.text(),
  );
  await run.step('a large integer', async () => (await kv.get('large'))?.json());
  await run.step('a negative increment', async () => (await kv.increment('stock', -3)).value);
  await run.step('an increment of text', () => kv.increment('people/ada'));
  await run.uncountedStep(
    'a TTL of 30 days',
    async () => (await kv.put('month', '', { ttlMs: 2_592_000_000 })).revision > 0,
  );
  await run.uncountedStep('an update with a narrow schema', async () => {
    await kv
      .collection('people/', z.object({ name: z.string() }))
      .update('ada', (person) => ({ ...person, name: 'Eve' }));
    return (await kv.get('people/ada'))?.text();
  });
}

async function observeTasks(run: Run): Promise<void> {
  const mails = run.kit.task(await run.connectUntracked(), 'mails/', { input: z.number() });
  for (const id of ['a', 'b', 'c']) await mails.start(1, { id });
  await mails.schedule('nightly', { cron: '0 3 1 1 *', input: 1 });
  await run.uncountedStep('cancel', () => mails.handle('b').cancel());
  await run.uncountedStep('counts', () => mails.counts());
  await run.uncountedStep('the status of a task', async () => fieldsOf(await mails.handle('a').status()));
  await run.uncountedStep('task list', () => run.execute('task list mails/', { select: fieldsOf }));
  await run.uncountedStep('task schedules', () => run.execute('task schedules mails/', { select: fieldsOf }));
}

async function observeCopies(run: Run): Promise<void> {
  const file = join(temporaryDirectory(), 'keys.jsonl');
  const readKeys = async (): Promise<string> =>
    (await run.setup.range({ prefix: 'copy/' }).all()).map((entry) => `${entry.keyText}=${entry.text()}`).join();
  await run.setup.put('copy/changed', 'old');
  await run.setup.put('copy/expiring', 'old', { ttlMs: 3_600_000 });
  await run.uncountedStep('export', () => run.execute(`export ${file} --prefix copy/`));
  await run.setup.put('copy/changed', 'new');
  await run.setup.delete('copy/expiring');
  await run.uncountedStep('import', () => run.execute(`import ${file}`, { select: () => undefined }));
  await run.step('the keys after import', readKeys);
  await run.uncountedStep('a prefix without its separator', () =>
    run.execute('delete --prefix cop', { select: () => undefined }),
  );
}

export const defaults: Program = {
  name: 'defaults',
  async run(run) {
    await observeKeys(run);
    await observeTasks(run);
    await observeCopies(run);
  },
};
