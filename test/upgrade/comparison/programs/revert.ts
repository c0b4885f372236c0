// Taking back a delete and a deployment with `undo` and `revert`, also with TTLs, later writes and a full store.

import type { Program } from '../run.js';

const quotaBytes = 1_048_576;

export const revert: Program = {
  name: 'revert',
  settings: { store: { quotaBytes } },
  async run(run) {
    const { setup } = run;
    const readKeys = async (): Promise<string> =>
      (await setup.range({ prefix: 'users/' }).all()).map((entry) => `${entry.keyText}=${entry.text()}`).join();
    for (const id of [1, 2, 3]) await setup.put(`users/${id}`, 'old');
    const { revision: good } = await setup.put('users/4', 'old', { ttlMs: 3_600_000 });

    const { revision: deleted } = await setup.delete({ prefix: 'users/' });
    await run.command('undo', `undo ${deleted} --prefix users/`);
    await run.command('a second undo', `undo ${deleted} --prefix users/`);
    await run.step('the keys after undo', readKeys);

    await setup.delete({ prefix: 'users/' });
    await setup.put('users/1', 'wrong');
    const { revision: end } = await setup.put('users/5', 'wrong');
    await setup.put('users/2', 'later');
    const period = `revert --prefix users/ --from ${good} --to ${end}`;
    await run.command('the plan', period);
    await run.command('revert', `${period} --yes`);
    await run.step('the keys after revert', readKeys);
    await run.command('a second revert', `${period} --yes`);
    await run.command('a future revision', 'revert --prefix users/ --from 1000');
    await run.command('an empty period', `revert --prefix users/ --from ${end} --to ${end} --yes`);
    await run.command('a time before the first write', 'revert --prefix users/ --from 1d');

    const { revision: beforeFull } = await setup.put('full/a', '');
    await setup.put('full/b', 'x'.repeat(quotaBytes - 1_000));
    await setup.put('full/c', 'x'.repeat(2_000)).catch(() => undefined);
    await run.command('a put at the quota', `put full/d ${'x'.repeat(2_000)}`);
    const { revision: full } = await setup.getWithRevision('full/a');
    await run.command('revert at the quota', `revert --prefix full/ --from ${beforeFull} --to ${full} --yes`);

    await setup.compact(end);
    // The checks of the arguments run beside the plan, until it fails.
    await run.uncountedStep('revert after a compaction', () => run.execute(`${period} --yes`));
  },
};
