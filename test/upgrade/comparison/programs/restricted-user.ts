// Calls and commands of users that have only the rights that they need, or too few. No extra read may be refused.

import { fieldsOf, outcomesOf, repeat } from '../results.js';
import type { Program, Run } from '../run.js';
import { fillLog, ordersOf, usersOf } from './samples.js';

const readWrite = (...prefixes: string[]): { prefix: string; read: true; write: true }[] =>
  prefixes.map((prefix) => ({ prefix, read: true, write: true }));

async function observeCalls(run: Run): Promise<void> {
  await run.addUser('writer', readWrite('users/', 'users-by/'));
  await run.addUser('narrow', readWrite('users/', 'users-by/email'));
  await run.addUser(
    'reader',
    ['users/', 'users-by/'].map((prefix) => ({ prefix, read: true })),
  );
  for (const user of ['writer', 'narrow', 'reader']) {
    const kv = await run.connect(user);
    const users = usersOf(kv);
    await run.step(`${user}, indexed put`, () => users.put(user, { email: user }));
    await run.step(`${user}, getBy`, async () => (await users.getBy('email', 'writer'))?.id);
    await run.step(`${user}, indexed burst`, () => outcomesOf(repeat(10, () => users.put(user, { email: user }))));
    await run.step(`${user}, forbidden puts`, () => outcomesOf(repeat(30, () => kv.put('secret', ''))));
  }
}

async function observeCommands(run: Run): Promise<void> {
  const { setup } = run;
  await fillLog(run, 'orders/');
  await run.execute('log retention orders/ 1d');
  await run.addUser('app', readWrite('app/', 'orders/'));
  await run.addUser('monitor', [
    { key: 'orders/about', read: true },
    { prefix: 'orders/c/', read: true },
  ]);
  await run.addUser('keeper', [{ key: 'orders/about', read: true, write: true }]);
  const { revision } = await setup.put('app/a', '1');
  await setup.delete({ prefix: 'app/' });
  await setup.lock('app/lock');
  const app = { user: 'app' };
  await run.command('undo', `undo ${revision + 1} --prefix app/`, app);
  await run.command('revert', `revert --prefix app/a --from ${revision - 1} --to ${revision} --yes`, app);
  await run.command('revert of foreign keys', `revert --prefix users/ --from ${revision}`, app);
  await run.command('a busy lock', 'lock app/lock --wait 0 -- true', app);
  await run.command('lock --show', 'lock --show app/lock', { ...app, select: fieldsOf });
  await run.command('task limit', 'task limit app/mails/ --running 3', app);
  await run.command('user put', 'access user put app', app);
  await run.command('top', 'top --interval 100ms', app);
  await run.command('doctor', 'doctor --no-probe', { ...app, select: () => undefined });
  await run.command('overview', 'kit overview orders/', app);
  await run.command('overview of the followers', 'kit overview orders/', { user: 'monitor' });
  await run.command('retention', 'log retention orders/ 2d', { user: 'keeper' });
  const kv = await run.connect('monitor');
  await run.step('a forbidden publish', () => ordersOf(run, kv).publish({ type: 'Placed', data: 1 }));
}

export const restrictedUser: Program = {
  name: 'restricted user',
  async run(run) {
    await observeCalls(run);
    await observeCommands(run);
  },
};
